package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// An Attacher connects to existing runs through Node: it reads their output, sends them input, and waits for them. It
// acts under the identity that its ctx carries.
type Attacher struct {
	Node *cluster.Node
	// If Me is not empty, the runs of this owner are preferred to those of others with the same id.
	Me string
	// If Room is not nil, large results and frames are fetched only when it has memory for them.
	Room Room
	// Gateway is the name of Node if that reads for a client outside of the cluster. While no node has this name, the
	// client cannot attach, so its run is not canceled as unattended.
	Gateway string
	// HasVanished reports whether the machine of that client has stopped answering. It may be nil.
	HasVanished func() bool
}

// Client returns the client with which a looks up runs.
func (a Attacher) Client() Client { return Client{Node: a.Node, Me: a.Me} }

func (a Attacher) queueClient() *queue.Client {
	return queue.ClientOf(a.Node.Internal(door.Key{}).Journal())
}

// A Reader gets the output of a run. If one of its functions fails, the reader leaves. All may be nil.
type Reader struct {
	Attached func(journal.Run) error     // Is called first, with the state of the run.
	Frame    func(Frame) error           // Gets each frame once, in order.
	Gap      func(from, to uint64) error // Gets a range of frames that are no longer kept.
	Skipped  func(to uint64) error       // Gets the last frame that a Tail of zero leaves out, after which to attach again.
	Flush    func() error                // Is called when all frames that have arrived were passed on.
	Idle     func() error                // Is called every Pause.
	Pause    time.Duration               // The interval for Idle.

	Retried  func(journal.Run) error      // Is called after the output of a failed attempt, which is the last of Attempts.
	Progress func(journal.Progress) error // Gets the latest progress when that has changed.
}

// Attach gives the output of run to r, and returns how the run has ended. It follows a queued run to the node where
// each attempt starts. If the node of the run is gone, the output comes from its log or from the history. When ctx is
// done, the reader leaves, and the run goes on.
//
// An error is never that of the work: after a [*cluster.LinkLost], too, the run may go on, and the reader may attach
// again.
func (a Attacher) Attach(ctx context.Context, run journal.Run, v View, r Reader) (End, error) {
	// The follower attaches again whenever the run moves, but the caller's callback must run only once.
	attached := r.Attached
	r.Attached = func(now journal.Run) (err error) {
		if attached != nil {
			err = attached(now)
			attached = nil
		}
		return err
	}
	f := a.newFollower(run, v, r)
	end, err := f.follow(ctx)
	// Other readers wait for a silent node, which has more than it has saved.
	wantsSaved := v.NoFollow && v.Logs
	switch {
	// v asks for another attempt than the current one. Its output comes from the history, or from the node that ran it.
	case errors.Is(err, errOtherAttempt):
		return a.replayAttempt(ctx, f.run, v.Attempt, f.view, r)
	case errors.Is(err, errGone):
		end, err = a.replay(ctx, queue.RecordID(&run), f.run, f.view, r)
	case err != nil && wantsSaved && f.run.IsSilent():
		_ = a.readTail(ctx, f.run, f.view, r) // The silence of the node is the error to report.
		return end, err
	case err == nil:
		// If the node has dropped the result, fetch it from the history.
		end, err = a.withResult(ctx, end)
	}
	if err == nil {
		end, err = a.withLargeResult(ctx, end)
	}
	return end, err
}

// withResult returns end with the result from the history, if its node has dropped that.
func (a Attacher) withResult(ctx context.Context, end End) (End, error) {
	if !end.NoResult {
		return end, nil
	}
	record, _ := a.Client().Record(ctx, end.Run) // Without it, the result stays missing.
	// Only the record tells how much memory the reader must reserve. If that means waiting, makeRoom drops the record
	// and fetches it again afterwards. Nothing needs to be done before that wait.
	err := a.makeRoom(ctx, end.Run.ID, &record, func() error { return nil })
	if _, hasEnd := recordedRun(end.Run, record); record.Result != nil || hasEnd && !record.NoResult {
		end.Result = record.Result
		end.NoResult = false
		// Kept tells the client that the result is still available.
		end.Run.Kept = true
	}
	return end, err
}

// answerGrace is how long a reader that leaves still waits for the first answer of the manager.
const answerGrace = 2 * time.Second

// attachAt streams the output of run from the manager on node to r, and returns the last message. The manager announces
// large messages, which attachAt accepts when the reader has memory for them.
func (a Attacher) attachAt(ctx context.Context, node identity.NodeID, run journal.Run, request Attachment, r Reader) (end Update, err error) {
	if ctx.Err() != nil {
		return end, context.Cause(ctx)
	}
	// A reader normally leaves by ending the stream, so that leaving is not recorded as a cancel. So the stream is
	// detached from ctx, and is aborted only if the manager has still not answered answerGrace after ctx ended.
	opening, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	defer abort(nil)
	unanswered, opened := context.WithCancel(opening)
	defer opened()
	defer context.AfterFunc(ctx, func() {
		if sleep.For(unanswered, answerGrace) == nil {
			abort(context.Cause(ctx))
		}
	})()
	// A full buffer makes the manager wait.
	manager := a.Node.Internal(door.Key{}).Service(node, Service).WithBuffer(cluster.Buffer{Size: Window, Overrun: cluster.OverrunBlocks})
	request.ID = run.ID
	began := false
	read := func(_ context.Context, s *attached, now journal.Run) error {
		opened() // From now on, a done ctx ends the stream instead of canceling the context.
		began = true
		// checkSame rejects another owner's run with the same id.
		if err = cmp.Or(context.Cause(ctx), checkSame(&run, &now)); err == nil {
			err = r.Attached(now)
		}
		pass := func(ctx context.Context) (Update, error) { return passUpdates(ctx, s, &r, a.Room) }
		for err == nil {
			// pass returns at the last message, or at an announcement, whose Offer is the size of the next message.
			// Meanwhile, withIdle calls r.Idle at regular intervals.
			if end, err = withIdle(ctx, &r, pass); err != nil || end.Offer == 0 {
				break
			}
			err = a.accept(ctx, s.Send, end.Offer)
		}
		// The error stays in err, so that the stream closes normally.
		return nil
	}
	_, openErr := AttachRun.Open(opening, manager, request, read)
	if !began { // Otherwise err says how reading has ended, and the close of the stream adds nothing.
		return end, openErr
	}
	return end, err
}

// checkSame returns an [*UnknownError] if a node answered with another owner's run. That can happen if a client reuses
// the id of a run that the node still has and the history lacks. An empty owner is unknown, and passes.
func checkSame(asked, told *journal.Run) error {
	if asked.By != "" && told.By != "" && job.Owner(asked.By) != job.Owner(told.By) {
		return &UnknownError{ID: asked.ID.String()}
	}
	return nil
}

// attached is a reader's end of its context with a manager.
type attached = cluster.Parent[cluster.None, Update, cluster.None]

// errIdle says that it is time to call [Reader.Idle].
var errIdle = errors.New("idle")

// withIdle returns the result of wait. If r has an Idle function, it interrupts wait after each Pause to call that.
func withIdle[T any](ctx context.Context, r *Reader, wait func(context.Context) (T, error)) (T, error) {
	if r.Idle == nil {
		return wait(ctx)
	}
	for {
		limited, stop := context.WithTimeoutCause(ctx, r.Pause, errIdle)
		result, err := wait(limited)
		stop()
		if !errors.Is(err, errIdle) {
			return result, err
		}
		if err := r.Idle(); err != nil {
			return result, err
		}
	}
}

// passUpdates gives the messages of s to the functions of r, up to the last one or an announcement. It fails if ctx is
// done or a function fails. It flushes only when no more messages wait, so that a burst takes few writes. As a method,
// it would make each package that uses a [Reader] compile the type of s.
func passUpdates(ctx context.Context, s *attached, r *Reader, room Room) (Update, error) {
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
		// Offer announces a large message, for which the caller must first reserve memory.
		if next.Offer > 0 {
			return next, nil
		}
		// Release the memory that was reserved for this message. A nil room means that memory is not limited.
		if room != nil {
			room.Passed()
		}
	}
	return Update{}, fmt.Errorf("%v has ended the output without an outcome", s.Peer())
}

// flush calls Flush, if r has it.
func (r *Reader) flush() error {
	if r.Flush == nil {
		return nil
	}
	return r.Flush()
}

// take passes one message to the matching functions of r: progress, a skipped position, or frames. Frames that were
// dropped before these are first reported as a gap.
func (r *Reader) take(next Update) error {
	if next.Progress != nil && r.Progress != nil {
		return r.Progress(*next.Progress)
	}
	// A reader that asked for no old output learns the number of the last frame left out, to resume from there.
	if next.Skipped > 0 && r.Skipped != nil {
		return r.Skipped(next.Skipped)
	}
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
		// InLog says that the frames come from the output that includes what a function printed.
		f.InLog = next.InLog
		if err := r.Frame(f); err != nil {
			return err
		}
	}
	return nil
}

// silentPause is how often Await asks about a run whose node is silent.
const silentPause = 500 * time.Millisecond

// Await returns the end of run, or its current state if it has not ended within timeout. With a timeout of zero, it
// does not wait. The wait does not keep a run from being canceled for lack of readers.
func (a Attacher) Await(ctx context.Context, run journal.Run, timeout time.Duration) (End, error) {
	if timeout > 0 {
		limited, stop := context.WithTimeout(ctx, timeout)
		defer stop()
		for limited.Err() == nil {
			if !run.IsSilent() {
				end, err := a.Attach(limited, run, View{OnlyEnd: true}, Reader{})
				isAway := errors.As(err, new(*cluster.LinkLost)) || errors.Is(err, cluster.ErrUnreachable)
				if err == nil || limited.Err() == nil && !isAway {
					return end, err
				}
			}
			// The node does not answer, so poll the registrars until it is back or the run is declared over.
			if sleep.For(limited, silentPause) == nil {
				if now, err := a.Client().Find(limited, run.ID.String()); err == nil {
					run = now
				}
			}
		}
	}
	// The time is up. A silent node cannot be asked for the current state, so the last known one is returned.
	if run.IsSilent() && ctx.Err() == nil {
		return End{Run: run}, nil
	}
	// OnlyEnd leaves out the output, and NoFollow asks for the state without waiting for the end.
	return a.Attach(ctx, run, View{OnlyEnd: true, NoFollow: true}, Reader{})
}
