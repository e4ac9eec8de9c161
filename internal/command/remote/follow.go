package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/tagged"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// A follower that has lost its run tries again every reattachPause, for reattachTime.
const (
	reattachPause = 250 * time.Millisecond
	// Limit (failures): Time in which a command tries to attach again: {}. The command exits with code 5, and the run
	// goes on.
	reattachTime = 5 * time.Minute
)

// Attach prints the output of the run with that id, and returns the error that [Exec] and [ExitStatus] would have
// returned. When ctx is done, the run goes on.
func Attach(ctx context.Context, c Cluster, id string, view runs.View, stdout, stderr io.Writer) error {
	run, err := c.Find(ctx, id)
	if err != nil {
		return ExplainRun(err)
	}
	return AttachTo(ctx, c, run, view, stdout, stderr)
}

// AttachTo is [Attach] for a run that was found already.
func AttachTo(ctx context.Context, c Cluster, run journal.Run, view runs.View, stdout, stderr io.Writer) error {
	if run.State == journal.RunQueued {
		fmt.Fprint(stderr, whyQueued(&run))
	}
	f := follower{cluster: c, run: run, view: view, out: bufio.NewWriter(stdout), errOut: stderr}
	switch end, err := f.follow(ctx); {
	case err != nil && ctx.Err() != nil:
		fmt.Fprintf(stderr, cli.Named("left; to end the run: node cancel %s\n"), journal.Short(run.ID))
		return err
	case err != nil:
		return err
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
	switch {
	case run.Reason != "":
		return cli.Text("the run is queued: " + run.Reason)
	case run.Group != "":
		return cli.Text(fmt.Sprintf("the run waits for a worker, or for its turn in the group %q", run.Group))
	}
	return "the run waits for a worker\n"
}

// A follower prints the output of a run.
type follower struct {
	cluster Cluster
	run     journal.Run
	view    runs.View // the frames that are still to be printed
	out     *bufio.Writer
	errOut  io.Writer
	lost    time.Time // when the connection to the run was lost; zero while attached
	dropped uint64    // number of frames that were no longer kept

	isOfExec bool // The command has started the run, and reports a failure as it does for other work.
}

// follow prints the output and the result, and returns how the run has ended.
func (f *follower) follow(ctx context.Context) (runs.End, error) {
	shown := viewOf(ctx, f.cluster, f.run)
	printShown := func(frame runs.Frame) error { return f.print(frame.Shown(shown)) }
	for {
		end, err := f.cluster.Attach(ctx, f.run, f.view, runs.Reader{Attached: f.attached, Frame: printShown, Gap: f.gap, Flush: f.out.Flush})
		if err == nil {
			_, _ = f.out.Write(runs.Frame{Kind: runs.Value, Data: shown(end.Result)}.Text()) // Flush returns the error.
		}
		if failure := f.out.Flush(); failure != nil {
			return end, fmt.Errorf("print: %w", failure)
		}
		trace := end.Stack
		if !f.isOfExec {
			trace = end.Trace()
		}
		if trace != "" {
			fmt.Fprint(f.errOut, cli.Text(trace))
		}
		if !isCutOff(err) {
			return end, err
		}
		if f.view.NoFollow && f.run.IsSilent() {
			return end, cli.Errorf(cli.Unreachable, HintSilent, "run %s: %s", journal.Short(f.run.ID), f.run.Verdict())
		}
		if err := f.findAgain(ctx, err); err != nil {
			return end, ExplainRun(err)
		}
	}
}

// viewOf returns the view for the values of run. Programs read them, too, so in doubt they stay as they are.
func viewOf(ctx context.Context, c Cluster, run journal.Run) tagged.View {
	return tagged.NewView(func() bool {
		ctx, stop := context.WithTimeout(ctx, answerTimeout)
		defer stop()
		return tagged.IsArguments(c.arguments(ctx, run))
	})
}

// findAgain waits until the node of the run, which was lost with err, answers again or is known to be gone.
func (f *follower) findAgain(ctx context.Context, err error) error {
	if f.lost.IsZero() {
		f.lost = time.Now()
		fmt.Fprint(f.errOut, cli.Text(fmt.Sprintf("%v; trying to attach again", err)))
	}
	for time.Since(f.lost) < reattachTime {
		select {
		case <-time.After(reattachPause):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		switch run, failure := f.cluster.Find(ctx, f.run.ID.String()); {
		case errors.As(failure, new(*runs.UnknownError)):
			return failure
		case failure == nil && !run.IsSilent():
			f.run = run
			return nil
		}
	}
	return err
}

func (f *follower) attached(journal.Run) error {
	if !f.lost.IsZero() {
		f.lost = time.Time{}
		fmt.Fprintln(f.errOut, "attached again")
	}
	return nil
}

func (f *follower) print(frame runs.Frame) (err error) {
	f.view.After, f.view.Tail = frame.Seq, nil
	if frame.Kind != runs.Stderr {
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

// outcome returns an error if the run has not succeeded, or its output is no longer kept.
func outcome(end runs.End) error {
	switch run, id := end.Run, journal.Short(end.Run.ID); {
	case !run.Kept && run.Node != identity.NodeID{}: // A run that no node has had has no output.
		return cli.Errorf(cli.NotFound, "a node keeps output for an hour at most, unless it has --run-log-dir; the history keeps a part of it, unless the pool has history: false", "run %s: %s; its output is no longer kept", id, run.Verdict())
	case run.State == journal.RunOK || !run.IsOver():
		return nil
	case run.State == journal.RunDeadline:
		return cli.Errorf(cli.Timeout, "the work was canceled; node exec --timeout gives it more time", "run %s: %s", id, run.Reason)
	case run.State == journal.RunFailed:
		return fmt.Errorf("run %s: %s", id, run.Reason)
	default:
		return fmt.Errorf("run %s: %s", id, run.Verdict())
	}
}
