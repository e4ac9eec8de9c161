package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/process/stopsignal"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

func waitCommand() *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "wait {ID | LABEL}...",
		Short: "Wait for the end of runs, and exit with their status",
		Long: `Wait until runs have ended. An ID is that of a run, or of a batch, as
"tandem exec --each FILE -d" prints it. Its last eight digits are enough. A terminal shows
the progress of a run or a batch. The command says so if a batch is paused, or has runs on
hold. A run that is retried ends with its last attempt.

` + labelHelp + `

The exit code is 0 if all runs have succeeded. Otherwise the command lists those that have
not, and exits with the code that "tandem exec" would have had for the first of them. A
failed run of a batch does not count if a later run of that batch repeats its job. If the
history may have dropped runs of a batch, and the others have succeeded, the code is 5.
For a single run that has failed, the command also prints the stack trace.

The command also waits for lines that are still being queued. If their client has stopped,
or has been silent for 15 seconds, it says how many are missing, and the code is 1.

Ctrl-C and --timeout only end the wait. Waiting does not count as being attached. If the
cluster cannot be reached meanwhile, the command tries again until --timeout. A run whose
node does not answer has not ended. The command names that node, says when the run will
be settled, and goes on waiting.`,
		Example: `  tandem wait 3f2a91c4 77b0d2e1
  tandem wait $(tandem exec gzip --each files.txt -d)
  tandem wait --tree 3f2a91c4
  tandem wait nightly`,
		Args: someArgs("ID|LABEL"),
	}
	c, flags := addConnection(cmd), addLabelFlags(cmd)
	cmd.Flags().DurationVar(&timeout, "timeout", 0, "give up after this time, like 10m, with exit code 4 (default: never)")
	isTree := cmd.Flags().Bool("tree", false, "also wait for all runs that the run with that ID has started, and theirs")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		refs, err := flags.refs(cmd, args)
		if err != nil {
			return err
		}
		if *isTree && slices.ContainsFunc(refs, func(ref batches.Ref) bool { return !mayBeWork(ref) }) {
			return cli.Errorf(cli.Usage, "give an id, without --by and --label; tandem runs lists the ids", "--tree is only for the id of a run")
		}
		if timeout < 0 {
			return cli.Errorf(cli.Usage, "give a duration, like 500ms or 10s", "--timeout %v: negative", timeout)
		}
		deadline := time.Now().Add(timeout)
		c.isExpected = timeout > 0
		c.JoinTimeout = max(timeout, runner.DefaultJoinTimeout)
		return c.withCluster(cmd, "node-wait", func(ctx context.Context, to remote.Cluster) error {
			if timeout > 0 {
				var stop context.CancelFunc
				ctx, stop = context.WithDeadlineCause(ctx, deadline, cli.Errorf(cli.Timeout, "the runs go on; see them with: tandem runs --active", "not ended within %v", timeout))
				defer stop()
			}
			return wait(ctx, remote.Watcher{Cluster: to, IsTree: *isTree, FinishHint: asking.ForCluster(cmd)}, refs, cmd.ErrOrStderr(), c.links)
		})
	}
	return cmd
}

// wait waits for the runs and batches that refs name, and reports to w how they have ended. It links to the first
// of them that has failed.
func wait(ctx context.Context, watcher remote.Watcher, refs []batches.Ref, w io.Writer, links func() weblink.Base) error {
	line := &progressLine{w: w}
	watcher.Note = line.say
	if terminalOrNil(w) != nil {
		watcher.Progress = line.show
		watcher.State = line.showText
	}
	code := cli.OK
	total := 0
	counts := new(batches.RunCounts)
	link := ""
	var lack error
	for _, ref := range refs {
		ended, err := waitFor(ctx, watcher, ref)
		line.say("")
		if stopsignal.Of(ctx) == os.Interrupt { // Ctrl-C cancels the work of "tandem exec", so users may expect it to cancel here, too.
			line.say(cli.Named("stopped waiting; nothing was canceled\nsee what still runs with: tandem runs --active\n"))
		}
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
				if trace := remote.TraceOf(ctx, watcher.Cluster, run); trace != "" {
					fmt.Fprint(w, cli.Text(trace))
				}
			}
			what := strings.TrimSpace(run.Actor.Name + " " + run.Summary)
			fmt.Fprint(w, cli.Text(fmt.Sprintf("run %s (%s): %.200s", journal.Short(run.ID), shownText(what), shownText(run.Verdict()))))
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
		if ended, err = w.Wait(ctx, ref.Text); w.IsTree || !errors.As(err, new(*runs.UnknownError)) {
			return ended, err
		}
		ref.Kind = batches.KindLabel
	}
	missing := err
	b, err := remote.RetryDuringOutage(ctx, w.Note, func() (batches.Batch, error) { return describeInstead(ctx, w.Cluster, ref, missing) })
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
	return cli.Errorf(cli.Usage, "give at least its last six digits; tandem runs lists the ids", "%.64q is not the id of a run", id)
}
