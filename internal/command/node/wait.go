package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/weblink"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

func waitCommand() *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "wait {ID | LABEL}...",
		Short: "Wait for the end of runs, and exit with their status",
		Long: `Wait until runs have ended. An ID is that of a run, or of a batch, as
"node exec --each FILE -d" prints it. Its last eight digits are enough. A terminal shows
the progress of a batch. The command says so if that is paused, or has runs on hold.

` + labelHelp + `

The exit code is 0 if all runs have succeeded. Otherwise the command lists those that have
not, and exits with the code that "node exec" would have had for the first of them. A
failed run of a batch does not count if a later run of that batch repeats its job. If the
history may have dropped runs of a batch, and the others have succeeded, the code is 5.
For a single run that has failed, the command also prints the stack trace.

The command also waits for lines that are still being queued. If their client has stopped,
or has been silent for 15 seconds, it says how many are missing, and the code is 1.

Ctrl-C and --timeout only end the wait. Waiting does not count as being attached. If the
cluster cannot be reached meanwhile, the command tries again for five minutes. A run whose
node does not answer has not ended: the command says so, and goes on waiting.`,
		Example: `  node wait 3f2a91c4 77b0d2e1
  node wait $(node exec gzip --each files.txt -d)
  node wait nightly`,
		Args: someArgs("ID|LABEL"),
	}
	c, flags := addConnection(cmd), addLabelFlags(cmd)
	cmd.Flags().DurationVar(&timeout, "timeout", 0, "give up after this time, like 10m, with exit code 4 (default: never)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		refs, err := flags.refs(cmd, args)
		if err != nil {
			return err
		}
		if timeout < 0 {
			return cli.Errorf(cli.Usage, "give a duration, like 500ms or 10s", "--timeout %v: negative", timeout)
		}
		return c.withCluster(cmd, "node-wait", func(ctx context.Context, to remote.Cluster) error {
			if timeout > 0 {
				var stop context.CancelFunc
				ctx, stop = context.WithTimeoutCause(ctx, timeout, cli.Errorf(cli.Timeout, "the runs go on; see them with: node runs --active", "not ended within %v", timeout))
				defer stop()
			}
			return wait(ctx, to, refs, cmd.ErrOrStderr(), c.links)
		})
	}
	return cmd
}

// wait waits for the runs and batches that refs name, and reports to w how they have ended. It links to the first
// of them that has failed.
func wait(ctx context.Context, to remote.Cluster, refs []batches.Ref, w io.Writer, links func() weblink.Base) error {
	line := &progressLine{w: w}
	watcher := remote.Watcher{Cluster: to, Note: line.say}
	if terminalOrNil(w) != nil {
		watcher.Progress = line.show
	}
	code := cli.OK
	total := 0
	counts := new(batches.RunCounts)
	link := ""
	var lack error
	for _, ref := range refs {
		ended, err := waitFor(ctx, watcher, ref)
		line.say("")
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			return err
		}
		total += len(ended.Runs) + ended.OK
		lack = cmp.Or(lack, ended.Lack)
		counts.OK += ended.OK
		for _, run := range ended.Runs {
			*counts.Of(run.State)++
			if run.State == journal.RunOK {
				continue
			}
			if code == cli.OK {
				code, link = remote.StatusOf(&run), cmp.Or(links().Batch(ended.Batch), links().Run(run.ID))
			}
			if len(refs) == 1 && len(ended.Runs)+ended.OK == 1 {
				if trace := remote.TraceOf(ctx, to, run); trace != "" {
					fmt.Fprint(w, cli.Text(trace))
				}
			}
			what := strings.TrimSpace(run.Actor.Name + " " + run.Summary)
			fmt.Fprint(w, cli.Text(fmt.Sprintf("run %s (%s): %.200s", journal.Short(run.ID), squeeze(what), squeeze(run.Verdict()))))
		}
	}
	if total > 1 {
		fmt.Fprintf(w, "%d runs: %s\n", total, counts.Text())
	}
	fmt.Fprint(w, cli.LinkLine(link))
	return cmp.Or(lack, cli.Silent(code))
}

// waitFor waits for what has the id in ref, or else for the runs of that label.
func waitFor(ctx context.Context, w remote.Watcher, ref batches.Ref) (ended remote.Ended, err error) {
	if mayBeWork(ref) {
		if ended, err = w.Wait(ctx, ref.Text); !errors.As(err, new(*runs.UnknownError)) {
			return ended, err
		}
		ref.Kind = batches.KindLabel
	}
	b, err := describeInstead(ctx, w.Cluster, ref, err)
	if err != nil {
		return ended, err
	}
	return w.WaitFor(ctx, b.Selection)
}

// someArgs accepts one argument or more.
func someArgs(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error { return cli.Args(name)(cmd, args[:min(1, len(args))]) }
}

func notARun(id string) error {
	return cli.Errorf(cli.Usage, "give at least its last six digits; node runs lists the ids", "%.64q is not the id of a run", id)
}
