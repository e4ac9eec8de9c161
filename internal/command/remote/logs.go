package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// Logs prints the output of the run or failed call with that id, or of the batch with that whole id. Unlike [Attach], it
// fails only if it cannot print all that view selects, however the run has ended.
func Logs(ctx context.Context, c Cluster, id string, view runs.View, stdout, stderr io.Writer) error {
	run, err := FindFor(ctx, c, id, view, stderr)
	if errors.As(err, new(*runs.UnknownError)) {
		if batch, ok, _ := FindBatch(ctx, c, id); ok {
			return LogsOfBatch(ctx, c, batches.Selection{ID: batch}, view, stdout, stderr)
		}
	}
	if call, ok := runs.CallInstead(ctx, c.List, id, "", err); ok {
		return logsOfCall(ctx, c, call, view, stdout, stderr)
	}
	if errors.As(err, new(*runs.UnknownError)) {
		return explainNoRun(ctx, c, id, err)
	}
	if err != nil {
		return ExplainRun(err)
	}
	return logsOf(ctx, c, run, view, stdout, stderr)
}

func logsOf(ctx context.Context, c Cluster, run journal.Run, view runs.View, stdout, stderr io.Writer) error {
	if last := max(1, run.Attempt); view.Attempt > last {
		return cli.Errorf(cli.NotFound, "list its attempts with: tandem explain "+journal.Short(run.ID), "run %s has no attempt %d; its latest is %d", journal.Short(run.ID), view.Attempt, last)
	}
	if run.State == journal.RunQueued && (view.Attempt == 0 || view.Attempt >= run.Attempt) {
		fmt.Fprint(stderr, whyQueued(&run))
	}
	f := follower{cluster: c, run: run, view: view, out: bufio.NewWriter(stdout), errOut: stderr}
	f.values = &valueReader{view: view, out: stdout}
	defer f.values.close()
	end, err := f.follow(ctx)
	switch {
	case err != nil:
		return err
	case f.hasOnlySaved(&end.Run):
		return missingEnd(&end.Run)
	case f.dropped > 0:
		return f.missing()
	case !end.Run.Kept && end.Exit == nil && end.Run.Node != identity.NodeID{}:
		return outcome(end)
	case end.Run.IsOver() && end.Run.State != journal.RunOK && end.Exit == nil: // The output may not say why it stops.
		fmt.Fprint(stderr, cli.Text("run "+journal.Short(run.ID)+": "+strings.Join(strings.Fields(actorname.InText(end.Run.Verdict())), " ")))
	}
	return nil
}

// explainNoRun says what has id instead of a run. unknown is the error if that is nothing.
func explainNoRun(ctx context.Context, c Cluster, id string, unknown error) error {
	if isOtherWork(ctx, c, id) {
		const hint = "start work with tandem exec -d or --unattended to keep its output"
		return cli.Errorf(cli.NotFound, hint, "%s is not a run: a job sends its output only to the client that has started it", id)
	}
	return ExplainRun(unknown)
}

// MaxJobs is the highest limit for [Cluster.Jobs].
const MaxJobs = 10_000

// TraceOf returns the stack trace, the type and the source of a failed run. It returns "" if the run has none, or if
// they cannot be read.
func TraceOf(ctx context.Context, c Cluster, run journal.Run) string {
	if run.State != journal.RunFailed || run.Exit != nil {
		return ""
	}
	ctx, stop := lag.WithTimeout(ctx, answerTimeout)
	defer stop()
	end, _ := c.Attach(ctx, run, runs.View{Tail: new(uint64(0)), NoFollow: true}, runs.Reader{
		Attached: func(journal.Run) error { return nil },
		Frame:    func(runs.Frame) error { return nil },
		Gap:      func(_, _ uint64) error { return nil },
		Flush:    func() error { return nil },
	})
	return end.Trace()
}
