package runs

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// window is how many messages may be on their way from the work to its keeper, or from there to a reader.
const window = 8

// attach sends the output of a run until its reader leaves. A reader leaves by ending its direction
// of the stream, so that a reload of a page is not recorded as a cancel.
func (k *Keeper) attach(ctx context.Context, c *cluster.Child[journal.Run, cluster.None, news], a attachment) (none cluster.None, err error) {
	r, err := k.find(a.ID)
	if err != nil {
		return none, err
	}
	k.countReader(r, a.View, +1)
	defer k.countReader(r, a.View, -1)
	at, to := k.span(r, a.View)
	if err := c.Started(ctx, k.state(r)); err != nil {
		return none, err
	}
	reading, left := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer left()
	wg.Go(func() {
		for range c.All(reading) {
		}
		left()
	})
	for reading.Err() == nil {
		next, changed := k.next(r, &at, to)
		if changed == nil {
			if next.End != nil && len(next.End.Result) > largeResult && k.takeTurn(reading) {
				wg.Go(func() { k.endTurn(reading) })
			}
			if err := c.Send(reading, next); err != nil && reading.Err() == nil {
				return none, err
			}
			if next.End == nil {
				continue
			}
		}
		select {
		case <-changed:
		case <-reading.Done():
		}
	}
	return none, context.Cause(ctx)
}

// Readers of a large result take turns, because the result is copied several times on its way to each of them.
const (
	largeResult = 256 << 10
	turnTime    = 2 * time.Second // How long a slow reader may hold up the others.
)

// takeTurn waits until a large result may be sent. It reports false if ctx is done before.
func (k *Keeper) takeTurn(ctx context.Context) bool {
	select {
	case k.turn <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// endTurn lets the next reader have its turn when ctx is done, or after turnTime.
func (k *Keeper) endTurn(ctx context.Context) {
	select {
	case <-time.After(turnTime):
	case <-ctx.Done():
	}
	<-k.turn
}

// countReader adds n to the readers of r.
func (k *Keeper) countReader(r *run, v View, n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !v.OnlyEnd {
		r.Run.Attached += n
		k.watch(r)
	}
	if k.readers += n; k.readers == 0 {
		select {
		case k.unread <- struct{}{}:
		default: // Nobody waits for that.
		}
	}
}

// span returns the number after which the frames of v begin, and that of the last one.
func (k *Keeper) span(r *run, v View) (after, to uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	last := r.output.last
	after, to = min(v.After, math.MaxUint64-1), math.MaxUint64
	if v.Tail != nil {
		after = max(after, last-min(last, *v.Tail))
	}
	if v.OnlyEnd {
		after = to - 1
	}
	if v.NoFollow {
		to = last
	}
	return after, to
}

// next returns the next message for a reader that has the frames up to *at, and wants those up to
// number to. If there is none yet, changed is closed when there may be one.
func (k *Keeper) next(r *run, at *uint64, to uint64) (next news, changed <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case *at < r.output.last && (*at < to || r.Run.IsOver()):
		before := *at
		next.Frames, *at = r.output.read(before)
		next.Dropped = next.Frames.First - before - 1
	case *at >= to || r.Run.IsOver():
		next.End = new(r.End)
		next.End.Result = r.output.result
		next.End.Run.Kept = !r.hadResult || r.output.result != nil // A result is dropped last.
	case r.changed == nil:
		r.changed = make(chan struct{})
		fallthrough
	default:
		changed = r.changed
	}
	return next, changed
}

// announce wakes the readers of r. The keeper's lock is held.
func (r *run) announce() {
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// Output implements [journal.RunKeeper].
func (k *Keeper) Output(id identity.UUID, size int) []byte {
	r, err := k.find(id)
	if err != nil {
		return nil
	}
	k.mu.Lock()
	blocks, result := slices.Clone(r.output.blocks), r.output.result
	k.mu.Unlock()
	text := Frame{Kind: Value, Data: result}.Text()
	for i := len(blocks) - 1; i >= 0 && len(text) < size; i-- {
		var before []byte
		for f := range blocks[i].frames() {
			before = append(before, f.Text()...)
		}
		text = append(before, text...)
	}
	return text[max(0, len(text)-size):]
}
