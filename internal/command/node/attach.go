package node

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

func attachCommand(isTandem bool) *cobra.Command {
	var view runs.View
	var tail uint64
	cmd := &cobra.Command{
		Use:   "attach ID",
		Short: "Print the output of a run, and follow it",
		Long: `Print the output that a run has so far, then new output until the run ends. The exit
code is the one that "tandem exec" would have had, or 3 if the output is no longer kept. It
is not 0 if a part of the output is missing. If the connection is lost, the command
attaches again and continues where it was. If the node of the run is gone, the command
prints what the history has: the end of the output, and the result.

Ctrl-C only leaves; "tandem cancel ID" ends the run. The last eight digits of ID are enough.

Output is counted in frames. A frame is a message of an endpoint, or what a program has
written at one time. For a program, --tail counts lines instead.`,
		Example: `  tandem attach 3f2a91c4
  tandem attach 3f2a91c4 --tail 20`,
		Args: cli.Args("ID"),
	}
	c := addConnection(cmd)
	cmd.Flags().Uint64Var(&view.After, "after", 0, "begin after frame number `N` (default: with the first)")
	cmd.Flags().Uint64Var(&tail, "tail", 0, "begin with the last `N` lines of a program, or messages of an endpoint (default: all)")
	if !isTandem {
		cmd.Flags().BoolVar(&view.NoFollow, "no-follow", false, "print only the output so far")
	}
	cmd.Flags().BoolVar(&view.Logs, "logs", false, "also print what a function has printed, on standard error; its frames then count, too")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !journal.IsID(args[0]) {
			return notARun(args[0])
		}
		if cmd.Flags().Changed("tail") {
			view.Tail = &tail
		}
		return c.withCluster(cmd, "node-attach", func(ctx context.Context, to remote.Cluster) error {
			run, err := remote.FindFor(ctx, to, args[0], view, cmd.ErrOrStderr())
			if err != nil {
				return remote.ExplainRun(err)
			}
			if err = remote.AttachTo(ctx, to, run, view, cmd.OutOrStdout(), cmd.ErrOrStderr()); err == nil || ctx.Err() != nil {
				return err
			}
			return linkFailure(cmd.ErrOrStderr(), err, c.links().Run(run.ID))
		})
	}
	return cmd
}
