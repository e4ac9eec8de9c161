package remote

import (
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// turnTime is how long a turn lasts. Others who wait for the pool are held up no more than by one job of that length.
const turnTime = 100 * time.Millisecond

// A turn is a place at a pool that a job has waited for. For a short job, standing in line costs as much as running it,
// so it hands the rest of its turn to the next job of its batch.
type turn struct {
	actor *cluster.Portal
	until time.Time
}

// turns holds the turns that no job uses. It has at most one for each job that was under way at the same time.
type turns struct {
	mu   sync.Mutex
	free []turn
}

// put offers the rest of one to the next job.
func (t *turns) put(one turn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.free = append(t.free, one)
}

// take returns a turn that has not ended, and forgets those that it finds ended.
func (t *turns) take() (one turn, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for now := time.Now(); len(t.free) > 0 && !ok; {
		one, t.free = t.free[len(t.free)-1], t.free[:len(t.free)-1]
		ok = now.Before(one.until)
	}
	return one, ok
}
