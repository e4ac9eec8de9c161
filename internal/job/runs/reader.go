package runs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/journal"
)

// A Reader gets the output of a run. If one of its functions fails, the reader leaves. All may be nil.
type Reader struct {
	Attached func(journal.Run) error     // Is called first, with the state of the run.
	Frame    func(Frame) error           // Gets each frame once, in order.
	Gap      func(from, to uint64) error // Gets a range of frames that are no longer kept.
	Flush    func() error                // Is called when all frames that have arrived were passed on.
	Idle     func() error                // Is called every Pause.
	Pause    time.Duration               // The interval for Idle.
}

// Attach gives the output of run to r, and returns how the run has ended. It follows a queued run to the node where
// that starts. If the node of the run is gone, the output comes from its log or from the history. When ctx is done, the
// reader leaves, and the run goes on. An error is never that of the work: after a [*cluster.LinkLost], too, the run may
// go on, and the reader may attach again.
func (c Client) Attach(ctx context.Context, run journal.Run, v View, r Reader) (End, error) {
	attached, hasStarted := r.Attached, false
	var failure error // Of attached.
	r.Attached = func(now journal.Run) error {
		run, hasStarted = now, now.State != journal.RunQueued
		if attached != nil {
			failure, attached = attached(now), nil
		}
		return failure
	}
	for !isGone(run) {
		if IsStored(&run) {
			if err := r.Attached(run); err != nil || v.NoFollow {
				return End{Run: run}, err
			}
			var err error
			if run, err = c.awaitStored(ctx, run, !v.OnlyEnd, r); err != nil {
				return End{}, err
			}
			continue
		}
		last, err := c.attachAt(ctx, run.Node, run.ID, v, r)
		switch {
		case err == nil && last.Moved:
			run = last.End.Run
		case err == nil && last.End.NoResult: // The history may have it.
			record, _ := c.Record(ctx, last.End.Run)
			if err := c.makeRoom(ctx, &record, func() error { return r.Attached(last.End.Run) }); err != nil {
				return End{}, err
			}
			if record.Result != nil {
				last.End.Result = record.Result
				last.End.NoResult = false
				last.End.Run.Kept = true
			}
			return *last.End, nil
		case err == nil:
			return *last.End, nil
		case hasStarted || failure != nil || !c.relocate(ctx, &run, err):
			return End{}, err
		}
	}
	return c.replay(ctx, run, v, r)
}

// isGone reports whether the manager of run no longer has it in memory.
func isGone(run journal.Run) bool { return run.IsOver() && !run.Kept }

// answerGrace is how long a reader that leaves still waits for the first answer of the manager.
const answerGrace = 2 * time.Second

// attachAt attaches r at the manager on node, and returns the last message.
func (c Client) attachAt(ctx context.Context, node identity.NodeID, id identity.UUID, v View, r Reader) (end Update, err error) {
	if ctx.Err() != nil {
		return end, context.Cause(ctx)
	}
	// ctx cancels the context only if the manager does not answer. Otherwise the reader leaves by ending the stream,
	// so that leaving is not recorded as a cancel.
	opening, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	defer abort(nil)
	unanswered, opened := context.WithCancel(opening)
	defer opened()
	defer context.AfterFunc(ctx, func() {
		if sleep.For(unanswered, answerGrace) == nil {
			abort(context.Cause(ctx))
		}
	})()
	manager := c.Node.Service(node, Service).WithBuffer(cluster.Buffer{Size: Window, Overrun: cluster.OverrunBlocks})
	a := Attachment{ID: id, View: v, Paced: true}
	began := false
	_, failure := AttachRun.Open(opening, manager, a, func(_ context.Context, s *attached, now journal.Run) error {
		opened() // From now on, a done ctx ends the stream instead of canceling the context.
		began = true
		if err = context.Cause(ctx); err == nil && r.Attached != nil {
			err = r.Attached(c.passOn(ctx, now))
		}
		for err == nil {
			if end, err = r.read(ctx, s, c.Room); err != nil || end.Offer == 0 {
				break
			}
			err = c.accept(ctx, s.Send, end.Offer)
		}
		return nil
	})
	if !began { // Otherwise err says how reading has ended, and the close of the stream adds nothing.
		return end, failure
	}
	if end.End != nil {
		end.End.Run = c.passOn(ctx, end.End.Run)
	}
	return end, err
}

// attached is a reader's end of its context with a manager.
type attached = cluster.Parent[cluster.None, Update, cluster.None]

// errIdle says that it is time to call [Reader.Idle].
var errIdle = errors.New("idle")

// read reads s to its last message or to an offer. If r has an Idle function, read interrupts itself after each Pause
// to call it.
func (r *Reader) read(ctx context.Context, s *attached, room Room) (Update, error) {
	if r.Idle == nil {
		return r.pass(ctx, s, room)
	}
	for {
		limited, stop := context.WithTimeoutCause(ctx, r.Pause, errIdle)
		end, err := r.pass(limited, s, room)
		stop()
		if !errors.Is(err, errIdle) {
			return end, err
		}
		if err := r.Idle(); err != nil {
			return end, err
		}
	}
}

// pass gives the messages of s to the functions of r, up to the last one or an offer. It fails if ctx is done or
// a function fails. It flushes only when no more messages wait, so that a burst takes few writes.
func (r *Reader) pass(ctx context.Context, s *attached, room Room) (Update, error) {
	for next, err := range s.All(ctx) {
		if err == nil && next.End != nil {
			return next, nil
		}
		if err == nil {
			err = r.take(next)
		}
		if err == nil && r.Flush != nil && s.State().Unread == 0 {
			err = r.Flush()
		}
		if err != nil {
			return Update{}, err
		}
		if next.Offer > 0 {
			return next, nil
		}
		if room != nil {
			room.Passed()
		}
	}
	return Update{}, fmt.Errorf("%v has ended the output without an outcome", s.Peer())
}

// take passes on the frames of a message, after reporting the gap before them, if there is one.
func (r *Reader) take(next Update) error {
	if next.Dropped > 0 && r.Gap != nil {
		first := next.Frames.First
		if err := r.Gap(first-next.Dropped, first-1); err != nil {
			return err
		}
	}
	if r.Frame == nil {
		return nil
	}
	for f := range next.Frames.Frames() {
		if err := r.Frame(f); err != nil {
			return err
		}
	}
	return nil
}

// silentPause is how often Await asks about a run whose node is silent.
const silentPause = 500 * time.Millisecond

// Await returns the end of run, or its current state if it has not ended within timeout. With a timeout of zero, it
// does not wait. Waiting does not count as being attached. While the node of the run is silent, it asks the registrars.
func (c Client) Await(ctx context.Context, run journal.Run, timeout time.Duration) (End, error) {
	if timeout > 0 {
		limited, stop := context.WithTimeout(ctx, timeout)
		defer stop()
		for limited.Err() == nil {
			if !run.IsSilent() {
				end, err := c.Attach(limited, run, View{OnlyEnd: true}, Reader{})
				if err == nil || limited.Err() == nil && !errors.As(err, new(*cluster.LinkLost)) {
					return end, err
				}
			}
			if sleep.For(limited, silentPause) == nil {
				if now, err := c.Find(limited, run.ID.String()); err == nil {
					run = now
				}
			}
		}
	}
	if run.IsSilent() && ctx.Err() == nil {
		return End{Run: run}, nil
	}
	return c.Attach(ctx, run, View{OnlyEnd: true, NoFollow: true}, Reader{})
}

// errBegun ends the wait of [Client.Begun].
var errBegun = errors.New("the run has begun")

// Begun waits while run is queued, and returns it when it has begun or is over. Waiting does not count as being
// attached.
func (c Client) Begun(ctx context.Context, run journal.Run) (journal.Run, error) {
	for run.State == journal.RunQueued || run.State == journal.RunUnknown {
		if IsStored(&run) {
			var err error
			if run, err = c.awaitStored(ctx, run, false, Reader{}); err != nil {
				return run, err
			}
			continue
		}
		last, err := c.attachAt(ctx, run.Node, run.ID, View{OnlyEnd: true}, Reader{Attached: func(now journal.Run) error {
			run = now
			if now.State != journal.RunQueued {
				return errBegun
			}
			return nil
		}})
		if err == nil {
			run = last.End.Run
		} else if !errors.Is(err, errBegun) && !c.relocate(ctx, &run, err) {
			return run, err
		}
	}
	return run, nil
}
