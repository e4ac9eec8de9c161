package remote

import (
	"bufio"
	"context"
	"fmt"
	"io"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// FailureOfCall returns the failed call with that id, and its error if the client may read that. The call is nil if the
// history has none, or cannot be asked.
func FailureOfCall(ctx context.Context, c Cluster, id string) (*journal.Run, *runs.Failure) {
	call, err := runs.FindCall(ctx, c.List, id, "")
	if err != nil {
		return nil, nil
	}
	ctx, stop := lag.WithTimeout(ctx, answerTimeout)
	defer stop()
	f := follower{cluster: c, run: call, view: runs.View{Tail: new(uint64(0)), NoFollow: true}, out: bufio.NewWriter(io.Discard), errOut: io.Discard}
	end, err := f.follow(ctx)
	if err != nil {
		return &call, nil
	}
	return &call, &runs.Failure{Type: end.ErrorType, Message: end.Run.Reason, Source: end.Source, Stack: end.Stack}
}

// logsOfCall prints the last output of a failed call, and then why it has failed.
func logsOfCall(ctx context.Context, c Cluster, call journal.Run, view runs.View, stdout, stderr io.Writer) error {
	id := journal.Short(call.ID)
	if view.Attempt > 1 {
		return cli.Errorf(cli.NotFound, "leave out --attempt", "call %s has no attempt %d; only runs are retried", id, view.Attempt)
	}
	f := follower{cluster: c, run: call, view: view, out: bufio.NewWriter(stdout), errOut: stderr}
	end, err := f.follow(ctx)
	if err != nil {
		return err
	}
	fmt.Fprint(stderr, cli.Text("call "+id+": "+oneLine(end.Run.Verdict())))
	if f.dropped > 0 {
		const hint = "the history keeps the last 8 KiB of a failed call, unless the pool has history: false; a run keeps more"
		return cli.Errorf(cli.Failed, hint, "call %s: earlier output is missing", id)
	}
	return nil
}
