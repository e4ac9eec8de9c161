package membership

import (
	"context"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// This file looks for servers while the first node of a machine connects. If none ran at its start, the next ones may all
// have new addresses, behind the one that the user has named.

// firstSeekPause is how long a node gets to connect before the servers are asked again. The pause then doubles.
const firstSeekPause = 2 * time.Second

// A seeker owns the goroutine of [Joiner.seek].
type seeker struct {
	cancel  context.CancelFunc // nil before the first seek
	running sync.WaitGroup
}

func (s *seeker) stop() {
	if s.cancel != nil {
		s.cancel()
		s.running.Wait()
	}
}

// seek keeps the addresses for the connections up to date, until [Joiner.Stay] takes over or the joiner is closed.
func (j *Joiner) seek(ctx context.Context) {
	j.seeker.stop()
	ctx, j.seeker.cancel = context.WithCancel(context.WithoutCancel(ctx))
	m := j.member.Copy()
	j.seeker.running.Go(func() {
		for pause := firstSeekPause; sleep.For(ctx, pause) == nil; pause = min(2*pause, refreshInterval) {
			if m.Refresh(ctx) == nil { // The node reports that it cannot connect.
				j.advise(m)
			}
		}
	})
}
