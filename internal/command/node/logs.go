package node

import (
	"context"
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func logsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "logs ID | LABEL",
		Short: "Print the output of a run, or of the runs of a batch",
		Long: `Print the output that a run has so far, and exit. The run may have ended. With -f, also
print new output until the run ends; Ctrl-C only leaves. The last eight digits of ID are
enough. Only runs keep their output; "tandem exec -d" starts one. The messages and the result
of a function go to standard output. What it prints or logs goes to standard error; if the
start of that is no longer kept, a line says so, and the command does not fail. For a failed call,
the command prints the last 8 KiB of its output, and fails if there was more. If the node of a run
has crashed, it prints what the node had saved, and says that the end may be missing.

For a batch, the command prints the output of each run that has begun, the oldest first.
Each line begins with the id of its run and a tab. With -f, it goes on until all have ended.

` + labelHelp + `

The exit code is 0 however the run has ended, unless output is missing. "tandem wait" and
"tandem attach" exit with the status of the run.`,
		Example: `  tandem logs 3f2a91c4
  tandem logs -f --tail 20 3f2a91c4
  tandem logs --tail 1 nightly`,
		Args: cli.Args("ID|LABEL"),
	}
	c, flags := addConnection(cmd), addLabelFlags(cmd)
	follow := cmd.Flags().BoolP("follow", "f", false, "also print new output, until the run ends")
	tail := cmd.Flags().StringP("tail", "n", "all", "begin with the last `N` lines or messages")
	attempt := cmd.Flags().Int("attempt", 0, "print only the output of attempt `N` of a run that was retried, from 1 (default: the latest)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		refs, err := flags.refs(cmd, args)
		if err != nil {
			return err
		}
		if cmd.Flags().Changed("attempt") && *attempt < 1 {
			return cli.Errorf(cli.Usage, "the first attempt is 1; tandem explain lists them", "--attempt %d: out of range", *attempt)
		}
		view := runs.View{NoFollow: !*follow, Attempt: *attempt, Logs: true}
		if *tail != "all" && *tail != "-1" { // So docker and kubectl say it.
			n, err := strconv.ParseUint(*tail, 10, 63)
			if err != nil {
				return cli.Errorf(cli.Usage, "give a number of lines, or all", "--tail %.40q: not a number from 0 on", *tail)
			}
			view.Tail = &n
		}
		return c.withCluster(cmd, "node-logs", func(ctx context.Context, to remote.Cluster) error {
			return logs(ctx, cmd, to, refs[0], view)
		})
	}
	return cmd
}

// logs prints the output of the run that has the id in ref, or else of the batch that it names.
func logs(ctx context.Context, cmd console, to remote.Cluster, ref batches.Ref, view runs.View) (err error) {
	if mayBeWork(ref) {
		if err = remote.Logs(ctx, to, ref.Text, view, cmd.OutOrStdout(), cmd.ErrOrStderr()); !errors.As(err, new(*runs.UnknownError)) {
			return err
		}
	}
	missing := err
	describe := func() (batches.Batch, error) { return describeInstead(ctx, to, ref, missing) }
	var b batches.Batch
	if view.NoFollow {
		b, err = describe()
	} else {
		b, err = remote.RetryDuringOutage(ctx, remote.NotesTo(cmd.ErrOrStderr()), describe)
	}
	if err != nil {
		return err
	}
	return remote.LogsOfBatch(ctx, to, b.Selection, view, cmd.OutOrStdout(), cmd.ErrOrStderr())
}
