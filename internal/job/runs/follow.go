package runs

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

var (
	// errGone says that a run is over, and that its manager is not known to have it.
	errGone = errors.New("the node no longer has the run")
	// errOtherAttempt says that a run is not at the attempt that its reader wants.
	errOtherAttempt = errors.New("the run is at another attempt")
)

// A follower attaches a reader wherever a run is: in the queue, and on the node of each attempt.
type follower struct {
	Attacher
	run         journal.Run // As it was last told.
	attempt     int         // The one whose output the reader gets next.
	view        View        // The output that the reader still wants.
	reader      Reader      // It keeps view up to date.
	mayReattach bool        // The reader has neither failed, nor seen the attempt at work.
}

// newFollower returns a follower whose view moves past each frame that r gets. So r gets no frame twice when it
// attaches again. A follower reads a run's output across the queue, nodes and retries. At first, a failed attach may be
// repeated.
func (a Attacher) newFollower(run journal.Run, v View, r Reader) *follower {
	f := &follower{Attacher: a, run: run, attempt: v.firstAttempt(&run), view: v, reader: r, mayReattach: true}
	f.reader.Frame = func(frame Frame) error {
		// Tail (the last n lines) only chooses where to begin, and must not skip output after a reattach.
		f.view.After, f.view.Tail = frame.Seq, nil
		if r.Frame == nil {
			return nil
		}
		return r.Frame(frame)
	}
	return f
}

// follow passes output to the reader while the run moves between the queue and nodes, and returns the run's end. It
// calls Attached again whenever the run begins or is queued again.
//
// Two errors tell the caller to read the history instead: errOtherAttempt if the view asks for another attempt than the
// current one, and errGone if the node no longer has the ended run.
func (f *follower) follow(ctx context.Context) (End, error) {
	for {
		var end *End
		var err error
		switch {
		case f.view.Attempt != 0 && f.view.Attempt != attemptOf(&f.run):
			err = errOtherAttempt
		// The run was retried, and the reader still lacks the output of earlier attempts.
		case f.attempt < attemptOf(&f.run):
			err = f.catchUp(ctx)
		case f.run.IsOver() && !f.run.Kept:
			err = errGone
		case IsInQueue(&f.run):
			end, err = f.inQueue(ctx)
		default:
			end, err = f.onNode(ctx)
		}
		if err != nil {
			return End{}, err
		}
		// Without an end, the step has updated f, and the loop decides again.
		if end != nil {
			return *end, nil
		}
	}
}

// attached records the state of the run, and passes it to the reader. If the reader still lacks the output of an
// earlier attempt, it returns errOtherAttempt instead. A run that is still queued may yet move to another node. Only
// then, and if the reader itself did not fail, does mayReattach allow a search for the run after a failed read.
func (f *follower) attached(now journal.Run) error {
	f.run = now
	if f.attempt < attemptOf(&now) {
		return errOtherAttempt
	}
	err := f.reader.Attached(now)
	f.mayReattach = err == nil && now.State == journal.RunQueued
	return err
}

// inQueue waits until the run leaves the queue, and returns a nil end, so that the caller goes on to the node. A reader
// that does not follow gets the current state as its end at once. If the client of a gateway leaves during the wait,
// the dispatcher is told, because it cancels runs that stay unattended.
func (f *follower) inQueue(ctx context.Context) (_ *End, err error) {
	// Tell the reader the run's state, and flush it below, before a wait that may be long.
	if err := f.attached(f.run); err != nil || f.view.NoFollow {
		return &End{Run: f.run}, err
	}
	if err := f.reader.flush(); err != nil {
		return nil, err
	}
	// withIdle calls the reader's Idle function during the wait. A reader that wants only the end does not count as
	// attending the run.
	f.run, err = withIdle(ctx, &f.reader, func(ctx context.Context) (journal.Run, error) {
		return f.awaitDequeued(ctx, f.run, !f.view.OnlyEnd)
	})
	if err != nil && f.Gateway != "" && !f.view.OnlyEnd {
		f.detachInQueue(ctx, f.run.ID)
	}
	return nil, err
}

// onNode reads the output from the node of the run, and returns the end. It returns no end and no error if the caller
// must look for the run again, because the run moved or is at another attempt. If the node is away and a retry may
// follow, a following reader does not fail, but waits for the node or the next attempt.
func (f *follower) onNode(ctx context.Context) (*End, error) {
	r := f.reader
	// Intercept the state that the node reports, to keep f.run up to date.
	r.Attached = f.attached
	request := Attachment{View: f.view, IsRun: queue.MayBeLogID(f.run.ID), IsOver: f.run.IsOver()}
	last, err := f.attachAt(ctx, f.run.Node, f.run, request, r)
	switch {
	case err == nil && last.Moved:
		f.moveTo(ctx, last.End.Run)
		return nil, nil
	case err == nil:
		return last.End, nil
	case errors.Is(err, errOtherAttempt):
		return nil, nil
	}
	// Ask the registrars whether the run moved or ended. mayReattach is false if the reader itself failed, or if it saw
	// this attempt running, because only a queued attempt can move.
	if f.mayReattach && f.Client().relocate(ctx, &f.run, err) {
		return nil, nil
	}
	if f.isUndelivered(err) {
		if f.view.NoFollow {
			return &End{Run: f.run}, f.reader.Attached(f.run)
		}
		return nil, f.awaitNode(ctx)
	}
	followsRetries := f.run.MayRetry() && !f.view.NoFollow
	if followsRetries && ctx.Err() == nil && isNodeAway(err) {
		return nil, f.awaitNode(ctx)
	}
	return nil, err
}

// typeUnknown is the label with which an [UnknownError] arrives from a node.
const typeUnknown = "*runs.UnknownError"

// isUndelivered reports whether err says that a node lacks a run which the queue has assigned to it. The answer with
// that run was then lost. The node returns it, but may first have to wait for a new dispatcher.
func (f *follower) isUndelivered(err error) bool {
	isAssigned := f.mayReattach && f.run.Stored && f.run.Begun.IsZero()
	remote, isRemote := errors.AsType[*cluster.RemoteError](err)
	return isAssigned && isRemote && remote.Type == typeUnknown
}

// moveTo records the state that a node reported when it told the reader to attach again. If a new attempt follows,
// moveTo asks the dispatcher for the run, because only the dispatcher has the list of failed attempts.
func (f *follower) moveTo(ctx context.Context, now journal.Run) {
	f.run = now
	if attemptOf(&now) <= f.attempt {
		if IsInQueue(&now) && f.view.Logs { // What a worker has printed before it returned the run is dropped.
			f.view.After = min(f.view.After, FramesBefore(&now))
		}
		return
	}
	// Without an answer, the node's state has to do.
	if stored, err := f.askDispatcher(ctx, now.ID); err == nil {
		f.run = stored
	}
}

// askDispatcher returns a run as the dispatcher has it now.
func (a Attacher) askDispatcher(ctx context.Context, id identity.UUID) (journal.Run, error) {
	// An Await is normally a long poll. One that reports a reader as having left is answered at once. It does not
	// affect the run's real readers, because Attached is not set.
	answer, err := a.queueClient().Ask(ctx, &queue.Await{Run: id, Left: queue.Disconnected})
	if err != nil || answer.Run == nil {
		return journal.Run{}, cmp.Or[error](err, &UnknownError{ID: id.String()})
	}
	return *answer.Run, nil
}

// isNodeAway reports whether a reader has failed with err because the node of its run is silent or stops.
func isNodeAway(err error) bool {
	return errors.As(err, new(*cluster.LinkLost)) || errors.As(err, new(*cluster.Canceled)) || errors.Is(err, cluster.ErrUnreachable)
}

// awaitNode polls the registrars until the run's node answers again, its attempt is ended, or the run is unknown. Other
// errors are ignored, so that a reader outlasts an outage of the registrars.
func (f *follower) awaitNode(ctx context.Context) (err error) {
	// The reader must get the run's state before any other call. It ignores repeats.
	if err := f.reader.Attached(f.run); err != nil {
		return err
	}
	// The run may be elsewhere after the wait, so a failed attach may be repeated.
	f.mayReattach = true
	// withIdle calls the reader's Idle function during the wait, for example for heartbeats.
	f.run, err = withIdle(ctx, &f.reader, func(ctx context.Context) (journal.Run, error) {
		for sleep.For(ctx, silentPause) == nil {
			now, err := f.Client().Find(ctx, f.run.ID.String())
			if err == nil && !now.IsSilent() || errors.As(err, new(*UnknownError)) {
				return now, err
			}
		}
		return f.run, context.Cause(ctx)
	})
	return err
}

// catchUp brings a reader that is behind to the current attempt of the run. For each attempt in between, it replays the
// output that the reader wants and lacks, and reports the retry. A request for the last lines (Tail) only chooses where
// to begin. It is cleared after the first of these attempts, so that no later output is skipped.
func (f *follower) catchUp(ctx context.Context) error {
	// The reader must get the run's state before any output. It ignores repeats.
	if err := f.reader.Attached(f.run); err != nil {
		return err
	}
	// The reader gets the run with each retry. Its times are reported in UTC, but decoding may have left them in the
	// local zone.
	f.run.InUTC()
	for i, a := range f.run.Earlier() {
		if a.Number < f.attempt {
			continue
		}
		// Frames of output are numbered across attempts. After is the last that the reader has, and a.Frames is the
		// attempt's last. That number does not count what a function printed, so a reader of that text (Logs) always
		// gets a replay.
		if !f.view.OnlyEnd && (a.Frames > f.view.After || f.view.Logs) {
			if _, err := f.replayAttempt(ctx, f.run, a.Number, f.view, f.reader); err != nil {
				return err
			}
		}
		f.view.Tail = nil
		if err := f.tellRetry(f.run.Earlier()[:i+1]); err != nil {
			return err
		}
	}
	f.attempt = attemptOf(&f.run)
	// The reader has not seen the new attempt yet, so a failed attach may be repeated.
	f.mayReattach = true
	return f.reader.flush()
}

// tellRetry calls the reader's Retried function with the run as it was after the given failed attempts.
func (f *follower) tellRetry(failed []journal.Attempt) error {
	if f.reader.Retried == nil {
		return nil
	}
	run := f.run
	run.Attempt, run.Attempts = failed[len(failed)-1].Number+1, &failed
	return f.reader.Retried(run)
}

// awaitDequeued waits until run leaves the queue, and returns its new state. It long-polls the dispatcher, and looks
// the run up in the registrars' lists when that fails. If isAttached is set, the wait keeps the run from being canceled
// as unattended.
func (a Attacher) awaitDequeued(ctx context.Context, run journal.Run, isAttached bool) (journal.Run, error) {
	for {
		answer, err := a.queueClient().Ask(ctx, &queue.Await{Run: run.ID, Attached: isAttached, Gateway: a.Gateway})
		switch {
		// The long poll timed out with the run still queued. Poll again at once.
		case err == nil && answer.Run == nil:
			continue
		case err == nil && !IsInQueue(answer.Run):
			return *answer.Run, nil
		// The request failed, or the dispatcher has too many long polls and answered at once. This case pauses to avoid
		// a busy loop, and is taken only if ctx ends meanwhile.
		case sleep.For(ctx, findPause) != nil:
			return run, context.Cause(ctx)
		// After the pause, fall back to the lists. Keep waiting if the run is still queued, or if the registrars are
		// unreachable: a queued run outlasts their outage, and so must its reader.
		case err != nil:
			if now, err := a.Client().Find(ctx, run.ID.String()); !IsInQueue(&now) && !errors.Is(err, cluster.ErrUnreachable) {
				// After an error, now is zero, and the last known state is returned.
				return cmp.Or(now, run), err
			}
		}
	}
}

// leaveTimeout is how long a gateway waits for the dispatcher to confirm that a reader has left.
const leaveTimeout = 250 * time.Millisecond

// detachInQueue tells the dispatcher that the client of a gateway no longer reads run. The dispatcher cancels a queued
// run that stays without a reader for too long.
func (a Attacher) detachInQueue(ctx context.Context, run identity.UUID) {
	// ctx is usually done, because the client has left.
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer stop()
	// The message is the reader's last poll. The dispatcher heeds Left only from a poll that counts as a reader's
	// (Attached). Vanished says that the client's machine stopped answering.
	last := queue.Await{Run: run, Attached: true, Gateway: a.Gateway, Left: queue.Disconnected}
	if a.HasVanished != nil && a.HasVanished() {
		last.Left = queue.Vanished
	}
	// If the message is lost, the run is only canceled later.
	_, _ = a.queueClient().Try(ctx, &last)
}
