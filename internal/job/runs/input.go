package runs

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
)

// ErrNoInput says that a run is over, or that its input has ended.
var ErrNoInput = errors.New("the run takes no more input")

// Send gives input to the work of run. It waits while the run is queued, or the work does not read. If an attempt ends
// without taking the input and the run is retried, the input goes to the next attempt.
//
// The error is [ErrNoInput] if the run is over, or its input has ended. To send much to a queued run, call
// [Attacher.Begun] first and pass its result, so that each Send need not look up the run's node again.
func (a Attacher) Send(ctx context.Context, run journal.Run, in job.Input) error {
	run, err := a.Begun(ctx, run)
	if err != nil {
		return err
	}
	if run.IsOver() {
		return ErrNoInput
	}
	taken, err := SendToRun.Call(ctx, a.Node.Internal(door.Key{}).Service(run.Node, Service), InputRequest{run.ID, in})
	// Only an answer from the node shows that the input was not taken. After a lost link, it may have been.
	isRefused := err == nil && !taken || errors.As(err, new(*cluster.RemoteError))
	if isRefused && run.MayRetry() {
		now, err := a.askDispatcher(ctx, run.ID)
		if err != nil {
			return err
		}
		// A run that took input is not retried, so the new attempt misses none of it.
		if attemptOf(&now) > attemptOf(&run) {
			return a.Send(ctx, now, in)
		}
	}
	if err == nil && !taken {
		return ErrNoInput
	}
	return err
}

// errBegun ends the wait of [Attacher.Begun].
var errBegun = errors.New("the run has begun")

// Begun waits while run is queued, and returns it when it has begun or is over. The caller does not count as a reader
// meanwhile, so a run that needs one may still be canceled.
func (a Attacher) Begun(ctx context.Context, run journal.Run) (journal.Run, error) {
	// A run is unknown while its node does not answer, so it may not have begun either.
	if run.State != journal.RunQueued && run.State != journal.RunUnknown {
		return run, nil
	}
	// Follow the run without its output, and abort with errBegun at the first state that is not queued.
	f := a.newFollower(run, View{OnlyEnd: true}, Reader{Attached: func(now journal.Run) error {
		if now.State != journal.RunQueued {
			return errBegun
		}
		return nil
	}})
	_, err := f.follow(ctx)
	// errGone says that the run is over, and no node has it any more.
	if errors.Is(err, errBegun) || errors.Is(err, errGone) {
		return f.run, nil
	}
	return f.run, err
}
