package node

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/journal"
)

func retryRunCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "retry ID",
		Short: "Queue a run again that has ended",
		Long: `Queue a new run with the request and the owner of one that has ended, and print its id. The
new run names the old one, which keeps its end. A second retry of the same ID prints the
same new run. The last eight digits of ID are enough.

An ended run keeps neither its input nor the values of its variables. Give the values again with
--env. "tandem batch retry" repeats all failed runs of a batch, and "tandem exec --retries"
retries without a command.`,
		Example: `  tandem retry 3f2a91c4
  tandem wait $(tandem retry 3f2a91c4 --env API_KEY)`,
		Args: cli.Args("ID"),
	}
	c := addConnection(cmd)
	var r batches.Retry
	env := addRepeatFlags(cmd, &r)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if !journal.IsID(args[0]) {
			return cli.WithHint(notARun(args[0]), hintRetryBatch)
		}
		if r.Env, err = parseVariables(*env); err != nil {
			return err
		}
		return c.withCluster(cmd, "node-retry", func(ctx context.Context, to remote.Cluster) error {
			return retryRun(ctx, cmd, to, args[0], r)
		})
	}
	return cmd
}

const hintRetryBatch = "repeat the runs of a batch or a label with: tandem batch retry"

// addRepeatFlags adds the flags for the parts of a request that are not kept. It returns the values of --env.
func addRepeatFlags(cmd *cobra.Command, r *batches.Retry) (env *[]string) {
	cmd.Flags().BoolVar(&r.NoInput, "no-input", false, "repeat runs that had input, or may have had some, with an empty input")
	return cmd.Flags().StringArrayP("env", "e", nil, "give a variable again, as `NAME=VALUE`, or as NAME for its value here; may be repeated (default: none)")
}

// retryRun repeats the run with that id, and prints the id of the new one.
func retryRun(ctx context.Context, cmd console, to remote.Cluster, id string, r batches.Retry) error {
	run, err := to.Find(ctx, id)
	if err = remote.ExplainRun(err); cli.CodeOf(err) == cli.NotFound {
		return cli.WithHint(err, hintRetryBatch)
	} else if err != nil {
		return err
	}
	repeat, isNew, err := to.Batches().RetryRun(ctx, run, r)
	if err != nil {
		return err
	}
	if !isNew {
		fmt.Fprint(cmd.ErrOrStderr(), cli.Text(fmt.Sprintf("nothing was queued: run %s (%s) repeats it already", journal.Short(repeat.ID), repeat.State)))
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), repeat.ID)
	return err
}
