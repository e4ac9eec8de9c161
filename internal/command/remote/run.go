package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// superviseRun sends standard input to the run that has started. With Detach it then prints the run's id; otherwise
// it prints the run's output meanwhile. It cancels the run on Ctrl-C, or if the input cannot be delivered.
func (e *execution) superviseRun(ctx context.Context) error {
	if e.isShared() {
		return e.shareRun(ctx)
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	// The goroutine may outlast this attempt.
	run := e.run
	spec := e.spec
	f := e.follower()
	from := f.hold(ctx, e.source())
	isShort := false // The run has not taken all of its input. It is valid once fed is closed.
	fed := feed(func() {
		switch err := e.cluster.feedRun(ctx, run, spec, from); {
		case isUnreachable(err): // A part of the input may be lost, so the work must not go on.
			stop(fmt.Errorf("standard input was cut off: %w", err))
		case errors.Is(err, runs.ErrNoInput): // Work may end before it has read everything.
			isShort = true
		case err != nil:
			stop(err)
		}
	})
	if e.Detach {
		select {
		case <-fed:
			if isShort && len(e.Send) > 0 {
				if err := e.checkStored(ctx); err != nil {
					return err
				}
			}
		case <-ctx.Done():
		}
		if ctx.Err() == nil {
			_, err := fmt.Fprintln(e.Stdout, e.run.ID)
			if err == nil {
				if !isOnePipe(e.Stdout, e.Stderr) { // A script with 2>&1 would take the link for a part of the id.
					e.printLink()
				}
				return nil
			}
			stop(fmt.Errorf("print the id of the run: %w", err))
		}
		return e.cancelRun(ctx, nil)
	}
	return e.followRun(ctx, f)
}

// shareRun prints the id or the output of a run that an earlier start with the same --unique text has queued. That
// run belongs to the earlier start, so this command neither feeds nor cancels it.
func (e *execution) shareRun(ctx context.Context) error {
	if !e.Detach || !isOnePipe(e.Stdout, e.Stderr) {
		fmt.Fprintf(e.Stderr, "nothing was queued: run %s has this --unique text, and has not ended\n", journal.Short(e.run.ID))
	}
	if !e.Detach {
		return e.followRun(ctx, e.follower())
	}
	_, err := fmt.Fprintln(e.Stdout, e.run.ID)
	return err
}

func (e *execution) follower() *follower {
	f := &follower{cluster: e.cluster, run: e.run, out: e.out, errOut: e.Stderr, note: e.OnOutage, onRetry: e.OnRetry, isOfExec: true}
	f.view.Logs = e.Logs && e.spec.Program == nil
	return f
}

// followRun prints the output of the run until that has ended.
func (e *execution) followRun(ctx context.Context, f *follower) error {
	if !e.InBatch {
		fmt.Fprintf(e.Stderr, "run %s\n", journal.Short(e.run.ID))
		e.printLink()
	}
	if e.IsTied && !e.isShared() {
		ctx = client.AsCall(ctx) // The gateway ends the run with the job of this process, if there is one.
	}
	stopNote := e.noteQueued(ctx)
	end, err := f.follow(ctx)
	stopNote()
	if !e.spec.NoInput && end.Run.State == journal.RunFailed && max(end.Run.Attempt, 1) <= end.Run.Retries {
		fmt.Fprintln(e.Stderr, "the run had retries left, but an attempt that has taken input, even an empty pipe, is never retried")
	}
	e.Node = cmp.Or(end.Run.Actor.Node.Name, e.Node)
	if !end.Run.Begun.IsZero() {
		e.Took = end.Run.Ended.Sub(end.Run.Begun)
	}
	if err != nil {
		return e.leaveRun(ctx, f, err)
	}
	switch {
	case e.runStorageError(end) != nil:
		return e.runStorageError(end)
	case f.dropped > 0 && end.Run.State == journal.RunOK:
		return cli.Errorf(cli.Failed, "a run does not wait for its readers: leave out --unattended and the flags that queue it, like --priority, or raise limits.run_output of its node", "the run ended well, but %d frames of its output are missing", f.dropped)
	case end.Exit != nil:
		e.Exit = *end.Exit
		return nil
	default:
		return outcome(end)
	}
}

// leaveRun is called when f has stopped following the run because of err. It cancels the run if the user has interrupted
// the command, or never asked for work that outlives it. A closed terminal does not count as an interrupt.
func (e *execution) leaveRun(ctx context.Context, f *follower, err error) error {
	switch {
	case e.isShared():
		fmt.Fprintf(e.Stderr, cli.Named("the run was not canceled, because this command has not queued it; to end it: tandem cancel %s\n"), journal.Short(e.run.ID))
		return err
	case ctx.Err() != nil && (e.IsTied || !cli.IsHungUp(ctx)):
		return e.cancelRun(ctx, f)
	case e.IsTied: // The reader of the output may have left.
		failed, stop := context.WithCancelCause(ctx)
		stop(err)
		return e.cancelRun(failed, nil)
	}
	return err
}

// printLink tells the user the page of the run.
func (e *execution) printLink() {
	if e.Links != nil {
		fmt.Fprint(e.Stderr, cli.LinkLine(e.Links().Run(e.run.ID)))
	}
}

// isOnePipe reports whether a and b write to the same pipe.
func isOnePipe(a, b io.Writer) bool {
	pipe := func(w io.Writer) os.FileInfo {
		if f, ok := w.(*os.File); ok {
			if info, err := f.Stat(); err == nil && info.Mode()&(os.ModeNamedPipe|os.ModeSocket) != 0 {
				return info
			}
		}
		return nil
	}
	return os.SameFile(pipe(a), pipe(b))
}

// noteQueued tells the user if the run is still queued after a moment. The caller must call stop.
func (e *execution) noteQueued(ctx context.Context) (stop func()) {
	if e.run.State != journal.RunQueued || e.Note == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		if sleep.For(ctx, noteAfter) != nil {
			return
		}
		if run, err := e.cluster.Find(ctx, e.run.ID.String()); err == nil && run.State == journal.RunQueued {
			e.note(whyQueued(&run))
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// cancelRun cancels the run because ctx is done, and waits for its end. Then f, unless it is nil, prints
// the rest of the output.
func (e *execution) cancelRun(ctx context.Context, f *follower) error {
	why := context.Cause(ctx)
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), job.MaxCleanup)
	defer stop()
	if err := e.cluster.cancelRun(ctx, e.run, api.Why{Reason: why.Error(), Kill: e.Kill}); err != nil {
		fmt.Fprint(e.Stderr, cli.Text(fmt.Sprintf(cli.Named("the run may go on: %v\nend it with: tandem cancel %s"), err, journal.Short(e.run.ID))))
	} else if f != nil {
		f.isLeaving = true
		_, _ = f.follow(ctx) // The cancel is the error to report.
	}
	return why
}

// isUnreachable reports whether err says that a run cannot be reached just now.
func isUnreachable(err error) bool {
	return errors.As(err, new(*cluster.LinkLost)) || errors.Is(err, cluster.ErrUnreachable)
}

const (
	hintRuns      = "list the runs with: tandem runs"
	hintNoManager = "start a node with: tandem start"
)

// HintDigits is the hint for an id that several things have.
const HintDigits = "give more digits; the last ones differ most, since ids begin with the time"

// hintUnconfirmed is the hint for a run that may exist, or may go on.
const hintUnconfirmed = "see what runs with: tandem runs; and which nodes are up with: tandem nodes"

// Cancel cancels a run, and waits for its end. If its node is silent, the cancel is kept, and the error says so.
func Cancel(ctx context.Context, c Cluster, run journal.Run, why api.Why) error {
	return c.cancelRun(ctx, run, why)
}

// ExplainRun gives an error of a [runs.Client] an exit code and a hint.
func ExplainRun(err error) error {
	var silent *runs.SilentError
	switch {
	case errors.As(err, new(*cli.Error)): // It has them already.
		return err
	case errors.As(err, new(*runs.UnknownError)):
		return cli.Errorf(cli.NotFound, hintRuns, "%w", err)
	case errors.As(err, new(*journal.AmbiguousError)):
		return cli.Errorf(cli.Usage, HintDigits, "%w", err)
	case errors.Is(err, runs.ErrNoManager):
		return cli.Errorf(cli.Failed, hintNoManager, "%w", err)
	case errors.As(err, &silent):
		return cli.Errorf(cli.Unreachable, queue.HintSettle(silent.Node), "%w", err)
	case isUnreachable(err), errors.As(err, new(*runs.UnconfirmedError)):
		return cli.Errorf(cli.Unreachable, hintUnconfirmed, "%w", err)
	}
	return err
}
