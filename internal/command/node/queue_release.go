package node

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/batches"
)

func releaseCommand() *cobra.Command {
	var r batches.Release
	cmd := &cobra.Command{
		Use:   "release",
		Short: "Let runs begin that are on hold",
		Long: `Let runs begin that are on hold. After a restore, a return to a snapshot or the loss of
most servers, queued runs and the missed ticks of schedules may have run already.
"tandem queue" names the cause. First cancel the runs that must not run twice,
with "tandem cancel".

Without a flag, all are released. With several, only the runs for which all of them hold.
Runs that are still running are not released. If a retry of one goes on hold, release again.
Through a gateway, the token needs the scope admin.`,
		Example: `  tandem queue release
  tandem queue release --batch 3f2a91c4
  tandem queue release --actor render --by alice`,
		Args: cli.Args(),
	}
	c := addConnection(cmd)
	cmd.Flags().StringVar(&r.Run, "run", "", "only the run with this `ID` (default: all)")
	cmd.Flags().StringVar(&r.Batch, "batch", "", "only the runs of the batch with this `ID` (default: all)")
	cmd.Flags().StringVar(&r.Actor, "actor", "", "only runs for actors of this `NAME` (default: all)")
	cmd.Flags().StringVar(&r.By, "by", "", "only runs of this `OWNER` (default: all)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		for _, name := range []string{"run", "batch", "actor", "by"} { // An unset variable of a shell must not release all.
			if f := cmd.Flag(name); f.Changed && f.Value.String() == "" {
				return cli.Errorf(cli.Usage, "give a value, or leave out the flag", "--%s: empty", name)
			}
		}
		r.All = r == batches.Release{}
		return c.withCluster(cmd, "node-queue", func(ctx context.Context, to remote.Cluster) error {
			n, err := to.Batches().Release(ctx, r)
			if err == nil {
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "released runs: %d\n", n)
			}
			return err
		})
	}
	return cmd
}
