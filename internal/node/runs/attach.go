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

// window is how many messages may be on their way from the work to its manager, or from there to a reader.
const window = 8

// attach sends the output of a run until its reader leaves. A reader leaves by ending its direction
// of the stream, so that a reload of a page is not recorded as a cancel.
func (m *Manager) attach(ctx context.Context, c *cluster.Child[journal.Run, cluster.None, update], a attachment) (none cluster.None, err error) {
	r, err := m.find(a.ID)
	if err != nil {
		return none, err
	}
	m.countReader(r, a.View, +1)
	defer m.countReader(r, a.View, -1)
	at, to := m.span(r, a.View)
	if err := c.Started(ctx, m.state(r)); err != nil {
		return none, err
	}
	reading, left := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer left()
	wg.Go(func() {
		// The reader sends no messages, so this loop ends when it leaves.
		for range c.All(reading) {
		}
		left()
	})
	for reading.Err() == nil {
		next, changed := m.next(r, &at, to)
		if changed == nil { // There is a message to send.
			if next.End != nil && len(next.End.Result) > largeResult && m.takeTurn(reading) {
				wg.Go(func() { m.endTurn(reading) })
			}
			if err := c.Send(reading, next); err != nil && reading.Err() == nil {
				return none, err
			}
			if next.End == nil {
				continue
			}
		}
		// After the End, changed is nil, so this waits until the reader has left.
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
	turnTimeout = 2 * time.Second // How long a slow reader may hold up the others.
)

// takeTurn waits until a large result may be sent. It reports false if ctx is done before.
func (m *Manager) takeTurn(ctx context.Context) bool {
	select {
	case m.turn <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// endTurn lets the next reader have its turn when ctx is done, or after turnTimeout.
func (m *Manager) endTurn(ctx context.Context) {
	select {
	case <-time.After(turnTimeout):
	case <-ctx.Done():
	}
	<-m.turn
}

// countReader adds n to the number of readers of r, and wakes Stop when the node's last reader has left. n is +1 or -1.
// A reader that wants only the end does not count as attached, so it does not keep an unattended run going.
func (m *Manager) countReader(r *run, v View, n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !v.OnlyEnd {
		r.Run.Attached += n
		m.resetUnattended(r)
	}
	if m.readers += n; m.readers == 0 {
		select {
		case m.noReaders <- struct{}{}:
		default: // Stop is not waiting, or has been woken already.
		}
	}
}

// span returns the range of frames that v selects: those numbered above after, up to and including to.
func (m *Manager) span(r *run, v View) (after, to uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := r.output.last
	// Keep after below the maximum. Otherwise next would send the End at once to a reader that follows the run.
	after, to = min(v.After, math.MaxUint64-1), math.MaxUint64
	if v.Tail != nil {
		after = max(after, last-min(last, *v.Tail))
	}
	if v.OnlyEnd {
		after = to - 1 // No frame has such a number, so the reader waits for the end.
	}
	if v.NoFollow {
		to = last
	}
	return after, to
}

// next returns the next message for a reader that has the frames up to *at and wants those up to number to, and
// advances *at. If there is no message yet, it returns a channel that is closed when there may be one.
func (m *Manager) next(r *run, at *uint64, to uint64) (next update, changed <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	// Once the run is over, frames beyond to are sent as well, so that its End never comes with output missing.
	case *at < r.output.last && (*at < to || r.Run.IsOver()):
		before := *at
		next.Frames, *at = r.output.read(before)
		next.Dropped = next.Frames.First - before - 1
	case *at >= to || r.Run.IsOver():
		next.End = new(r.End)
		next.End.Result = r.output.result
		next.End.Run.Kept = !r.hadResult || r.output.result != nil // A result is dropped last.
	case r.changed == nil: // The first reader that waits creates the channel for all.
		r.changed = make(chan struct{})
		fallthrough
	default:
		changed = r.changed
	}
	return next, changed
}

// wakeReaders wakes the readers that wait for output of r. The manager's lock is held.
func (r *run) wakeReaders() {
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// Output implements [journal.RunKeeper]. It returns the last size bytes of the output and result, as text, or nil if
// the run is unknown. It builds the text without the lock, which is safe because the bytes of a block never change.
func (m *Manager) Output(id identity.UUID, size int) []byte {
	r, err := m.find(id)
	if err != nil {
		return nil
	}
	m.mu.Lock()
	blocks, result := slices.Clone(r.output.blocks), r.output.result
	m.mu.Unlock()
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
