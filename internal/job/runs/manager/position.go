package manager

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
)

// positionPause is the shortest time between two writes of the position. A crash may lose the changes of that time.
const positionPause = time.Second

// A positionKeeper remembers the latest commit that has given runs to this node or its predecessors, by which a
// dispatcher notices that its store has gone back in time. No run waits for its writes. It is safe for concurrent use.
type positionKeeper struct {
	notes   *notes.File
	latest  atomic.Pointer[queue.Positions] // Never nil.
	changed chan struct{}                   // Signals that latest is not saved.
}

func newPositionKeeper(f *notes.File) *positionKeeper {
	k := &positionKeeper{notes: f, changed: make(chan struct{}, 1)}
	k.latest.Store(new(f.LoadPosition()))
	return k
}

// advance remembers p, unless it is nil. Only one goroutine may call it.
func (k *positionKeeper) advance(p *queue.Position) {
	if p != nil {
		k.latest.Store(new(k.latest.Load().With(*p)))
		chans.Signal(k.changed)
	}
}

// saveAll writes the position after it has changed, and a last time when ctx is done. It repeats a write that fails.
func (k *positionKeeper) saveAll(ctx context.Context, log *slog.Logger) {
	hasFailed := false
	for {
		select {
		case <-k.changed:
		case <-ctx.Done():
			if len(k.changed) == 0 {
				return
			}
		}
		isLast := ctx.Err() != nil
		err := k.notes.SavePosition(*k.latest.Load())
		if err != nil && !hasFailed {
			// Log: The disk of the state directory is full or fails, and the node tries again each second. After a
			// restart, it might not notice that the store has [gone back](history.md#snapshots).
			log.Warn("position of the store cannot be saved", slog.Any("error", err))
		}
		if hasFailed = err != nil; hasFailed {
			chans.Signal(k.changed)
		}
		if isLast {
			return
		}
		_ = sleep.For(ctx, positionPause) // The next turn notices the stop.
	}
}
