package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/stored/formats"
)

// Limit (failures): Time in which a command that does not follow a run tries to read the rest of its output: {}. The
// command exits with code 5.
const readTimeout = 5 * time.Minute

// The lines that follow the output which a node had saved.
const (
	lineLost   = "(the end of the output may be missing, because the work was lost)\n"
	lineSilent = "(the end of the output may be missing, because its node does not answer)\n"
)

// Attach prints the output of the run with that id, and returns the error that [Exec] and [ExitStatus] would have
// returned. When ctx is done, the run goes on.
func Attach(ctx context.Context, c Cluster, id string, view runs.View, stdout, stderr io.Writer) error {
	run, err := FindFor(ctx, c, id, view, stderr)
	if err != nil {
		return ExplainRun(err)
	}
	return AttachTo(ctx, c, run, view, stdout, stderr)
}

// AttachTo prints the output of run, and returns an error with its exit status. When ctx is done, the run goes on.
func AttachTo(ctx context.Context, c Cluster, run journal.Run, view runs.View, stdout, stderr io.Writer) error {
	if run.State == journal.RunQueued {
		fmt.Fprint(stderr, whyQueued(&run))
	}
	f := follower{cluster: c, run: run, view: view, out: bufio.NewWriter(stdout), errOut: stderr}
	switch end, err := f.follow(ctx); {
	case err != nil && ctx.Err() != nil:
		fmt.Fprintf(stderr, cli.Named("left; to end the run: tandem cancel %s\n"), journal.Short(run.ID))
		return err
	case err != nil:
		return err
	case f.hasOnlySaved(&end.Run):
		return missingEnd(&end.Run)
	case f.dropped > 0 && (end.Run.State == journal.RunOK || !end.Run.IsOver()):
		return f.missing()
	case end.Exit != nil:
		return ExitStatus(stderr, run.Actor.Name, *end.Exit)
	default:
		return outcome(end)
	}
}

// whyQueued returns the line that says what a queued run waits for.
func whyQueued(run *journal.Run) string {
	if w := run.Waits; w != nil && (w.Cause == journal.WaitBusy || w.Cause == journal.WaitGroup) {
		run = new(*run)
		run.Waits = nil // The line stays true while these two causes follow each other.
	}
	switch details := Details(run, time.Now()); {
	case run.Reason != "":
		return cli.Text("the run is queued: " + run.Reason + details)
	case details != "":
		return cli.Text("the run is queued" + details)
	case run.Group != "":
		return cli.Text(fmt.Sprintf("the run waits for a worker, or for its turn in the group %q", run.Group))
	}
	return "the run waits for a worker\n"
}

// A follower prints the output of a run.
type follower struct {
	cluster        Cluster
	run            journal.Run
	view           runs.View // the frames that are still to be printed
	out            *bufio.Writer
	errOut         io.Writer
	away           outage
	isDisconnected atomic.Bool       // The run cannot be reached. Other goroutines may read it.
	note           func(line string) // Gets the lines about an outage. If it is nil, errOut does.
	dropped        uint64            // number of frames that were no longer kept
	droppedBefore  uint64            // those of earlier attempts
	hasFrames      bool              // It has got output of the run.
	told           toldAttempts
	onRetry        func()       // Called when all output so far is that of failed attempts. It may be nil.
	values         *valueReader // It may be nil.

	isLeaving   bool // The command has canceled the run, and does not wait for the end of an outage.
	isOfExec    bool // The command has started the run, and reports a failure as it does for other work.
	skipsResult bool // Another follower prints it.
}

// follow prints the output and the result, and returns how the run has ended. After an outage, it attaches again where
// it has stopped.
func (f *follower) follow(ctx context.Context) (runs.End, error) {
	if f.note == nil {
		f.note = NotesTo(f.errOut)
	}
	f.away = outage{note: f.note, action: "trying to attach again", isFound: true}
	shown := viewOf(ctx, f.cluster, f.run)
	printShown := func(frame runs.Frame) error {
		f.hasFrames = true
		if f.values.takes(ctx, f, frame) {
			return f.skip(frame.Seq)
		}
		return f.print(frame.Shown(shown))
	}
	for {
		end, err := f.cluster.Attach(ctx, f.run, f.view, runs.Reader{Attached: f.attached, Retried: f.retried, Frame: printShown, Gap: f.gap, Skipped: f.skip, Flush: f.out.Flush})
		if err == nil && !f.skipsResult {
			if err := f.values.wait(ctx, f); err != nil {
				return end, err
			}
			_, _ = f.out.Write(runs.Frame{Kind: runs.Value, Data: shown(end.Result)}.Text()) // Flush returns the error.
		}
		if failure := f.out.Flush(); failure != nil {
			return end, fmt.Errorf("print: %w", failure)
		}
		if end.Run.Kept && runs.MayLackEnd(&end.Run) && !f.isOfExec {
			fmt.Fprint(f.errOut, lineLost)
		}
		trace := end.Stack
		if !f.isOfExec {
			trace = end.Trace()
		}
		if trace != "" {
			fmt.Fprint(f.errOut, cli.Text(trace))
		}
		if f.isLeaving || !IsTemporary(err) && !errors.As(err, new(*runs.UnknownError)) {
			return end, err
		}
		if f.view.NoFollow && f.run.IsSilent() {
			if f.view.After > 0 {
				fmt.Fprint(f.errOut, lineSilent)
			}
			return end, cli.Errorf(cli.Unreachable, queue.HintSettle(f.run.Node), "run %s: %s", journal.Short(f.run.ID), f.run.Verdict())
		}
		if err := f.findAgain(ctx, err); err != nil {
			return end, ExplainRun(err)
		}
	}
}

// viewOf returns the function that makes the tagged values of run readable, if it was called
// with such values. Programs read the output, too, so in doubt values stay as they are.
func viewOf(ctx context.Context, c Cluster, run journal.Run) tagged.View {
	return tagged.NewView(func() bool {
		if run.Format != "" {
			return run.Format == tagged.FormatTags
		}
		ctx, stop := lag.WithTimeout(ctx, answerTimeout)
		defer stop()
		return formats.OfArgument(c.arguments(ctx, run)) == tagged.FormatTags
	})
}

// findAgain waits until the node of the run, which was lost with err, answers again or is known to be gone.
func (f *follower) findAgain(ctx context.Context, err error) error {
	f.isDisconnected.Store(true)
	if f.view.NoFollow {
		var stop context.CancelFunc
		ctx, stop = context.WithDeadlineCause(ctx, f.away.since().Add(readTimeout), err)
		defer stop()
	}
	wantsSaved := f.view.NoFollow && f.view.Logs && f.view.After == 0 // It can read what a silent node has saved.
	notices := waiter{cluster: f.cluster, note: f.note}
	for {
		if err := f.away.backOff(ctx, err); err != nil {
			return err
		}
		switch run, failure := f.cluster.Find(ctx, f.run.ID.String()); {
		case failure != nil:
			err = failure
		case run.IsSilent() && !wantsSaved:
			notices.noteSilentNodes(ctx, &run)
			err = classifiedError{fmt.Errorf("run %s: its node does not answer", journal.Short(run.ID)), cluster.ErrUnreachable}
		default:
			f.run = run
			return nil
		}
	}
}

// attached is called each time the follower has attached. It ends an outage, and tells the user.
func (f *follower) attached(journal.Run) error {
	f.view.Tail = nil // Another tail would leave out what the run writes during an outage.
	f.isDisconnected.Store(false)
	if f.away.end() {
		f.note("attached again\n")
	}
	return nil
}

// retried is called after the last output of a failed attempt. It tells the user once, and calls onRetry.
func (f *follower) retried(run journal.Run) error {
	lines := f.told.news(&run)
	if lines == "" || f.view.Attempt != 0 {
		return nil
	}
	if err := f.out.Flush(); err != nil {
		return err
	}
	if !f.view.NoFollow { // Only the output of the last attempt decides the exit code.
		f.dropped, f.droppedBefore = 0, 0
	}
	if f.view.Logs && isAfterLoss(&run) {
		lines = lineLost + lines
		f.dropped = f.droppedBefore // A node saves only the last output, so a gap is expected.
	}
	f.droppedBefore = f.dropped
	if f.onRetry != nil {
		f.onRetry()
	}
	_, err := io.WriteString(f.errOut, lines)
	return err
}

// isAfterLoss reports whether the previous attempt of run was lost.
func isAfterLoss(run *journal.Run) bool {
	failed := run.Earlier()
	return len(failed) > 0 && failed[len(failed)-1].State == journal.RunLost
}

// hold returns from, but with its input held back during an outage. Input that is cut off on its way ends the run.
func (f *follower) hold(ctx context.Context, from source) source {
	return func(send func(job.Input) error) error {
		await := func() (err error) {
			for f.isDisconnected.Load() && err == nil {
				err = sleep.For(ctx, minRetry)
			}
			return err
		}
		err := from(func(in job.Input) error {
			if err := await(); err != nil {
				return err
			}
			return send(in)
		})
		if err != nil {
			return err
		}
		return await()
	}
}

// skip makes the next attach begin after the frame with the number to.
func (f *follower) skip(to uint64) error {
	f.view.After = to
	return nil
}

func (f *follower) print(frame runs.Frame) (err error) {
	f.view.After = frame.Seq
	if frame.Kind == runs.Value || frame.Kind == runs.Stdout && !frame.InLog { // Scripts read the values of a function.
		_, err = f.out.Write(frame.Text())
	} else if err = f.out.Flush(); err == nil {
		_, err = f.errOut.Write(frame.Data)
	}
	return err
}

func (f *follower) gap(from, to uint64) error {
	f.dropped += to - from + 1
	return f.print(runs.Frame{Seq: to, Kind: runs.Stderr, Data: fmt.Appendf(nil, "(frames %d to %d are no longer kept)\n", from, to)})
}

// missing returns the error for the frames that were no longer kept.
func (f *follower) missing() error {
	return cli.Errorf(cli.Failed, "nodes and the history keep only the latest output of a run: give nodes --run-log-dir or a higher limits.run_output, or ask for less with --tail", "run %s: %d frames of its output are missing", journal.Short(f.run.ID), f.dropped)
}

// hasOnlySaved reports whether f has printed output of a lost run whose whole output is gone.
func (f *follower) hasOnlySaved(run *journal.Run) bool {
	return f.hasFrames && !run.Kept && runs.MayLackEnd(run)
}

// missingEnd returns the error for such a run. Its code is that of output that is no longer kept.
func missingEnd(run *journal.Run) error {
	const hint = "a node saves the last output every few seconds; with --run-log-dir, it has all output once it is back"
	return cli.Errorf(cli.NotFound, hint, "run %s: %s; the end of the output may be missing", journal.Short(run.ID), run.Verdict())
}

// outcome returns an error if the run has not succeeded, or its output is no longer kept.
func outcome(end runs.End) error {
	switch run, id := end.Run, journal.Short(end.Run.ID); {
	case !run.Kept && run.Node != identity.NodeID{}: // A run that no node has had has no output.
		return cli.Errorf(cli.NotFound, "a node keeps output for an hour at most, unless it has --run-log-dir; the history keeps a part of it, unless the pool has history: false", "run %s: %s; its output is no longer kept", id, run.Verdict())
	case run.State == journal.RunOK || !run.IsOver():
		return nil
	case run.State == journal.RunDeadline && run.Begun.IsZero() && !run.Expires.IsZero():
		return cli.Errorf(cli.Timeout, "tandem exec --expires gives it more time to begin", "run %s: %s", id, run.Reason)
	case run.State == journal.RunDeadline:
		return cli.Errorf(cli.Timeout, "the work was canceled; tandem exec --timeout gives it more time", "run %s: %s", id, run.Reason)
	case run.State == journal.RunFailed:
		return fmt.Errorf("run %s: %s", id, run.Reason)
	default:
		return fmt.Errorf("run %s: %s", id, run.Verdict())
	}
}
