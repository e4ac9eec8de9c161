package httpapi

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/journal"
)

// A feedSource is what a stream sends: first the current state, then the events that are added to a ring.
type feedSource[T any] struct {
	ring  *journal.Ring[T]
	epoch string // the RUN part of the ring's indexes

	sendState  func(at uint64) error                // Sends the state as of event number at, or later.
	sendEvents func(batch []journal.Entry[T]) error // Sends the events that the reader asked for.
}

// send writes the source to out until either side ends. from is the position of the last event that the client got, or
// "". If f.ring, the buffer of recent events, still has all later ones, send starts with those. Otherwise it starts
// with the current state. The first events may then repeat part of that state, but none is lost.
func (f feedSource[T]) send(ctx context.Context, s *Server, out *stream, from string) error {
	at, err := f.start(from, out)
	if err != nil {
		return err
	}
	beat := time.NewTicker(s.cfg.Heartbeat)
	defer beat.Stop()
	for {
		batch := f.ring.Since(at, maxBatch)
		switch {
		// The client fell behind the ring, so it gets a reset and the current state.
		case batch.Missed:
			at, err = f.startOver("events were missed", out)
		case len(batch.Entries) > 0:
			at = batch.Entries[len(batch.Entries)-1].N
			err = f.sendEvents(batch.Entries)
		case batch.Closed:
			return out.end()
		default:
			select {
			case <-batch.Changed:
			case <-beat.C:
				err = out.sendHeartbeat(index{f.epoch, at}.String())
			case <-s.stopping:
				return out.end()
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		if err != nil {
			return err
		}
	}
}

// start begins a stream, and returns the number of the event after which it continues. A new client gets the current
// state. A client that resumes at the index from needs no state, unless that index is from another registrar process or
// too old.
func (f feedSource[T]) start(from string, out *stream) (at uint64, err error) {
	if from == "" {
		at = f.ring.Last() // Read the position before the state, so that no event is lost in between.
		return at, f.sendState(at)
	}
	switch i := parseIndex(from); {
	case i.epoch != f.epoch || i.n > f.ring.Last():
		return f.startOver("the index is not one of this run of this registrar", out)
	case f.ring.Since(i.n, 1).Missed:
		return f.startOver("the events after the index are not kept any more", out)
	default:
		// Send a heartbeat now: the client waits for a response, and the next event may take long.
		return i.n, out.sendHeartbeat(index{f.epoch, i.n}.String())
	}
}

// startOver sends a reset with the reason why, then the current state. It returns the number of the event after which
// the stream continues. That is read first, so that no event is lost.
func (f feedSource[T]) startOver(why string, out *stream) (at uint64, err error) {
	at = f.ring.Last()
	if err := out.sendControl(Event{Type: TypeReset, Reason: why}); err != nil {
		return at, err
	}
	return at, f.sendState(at)
}
