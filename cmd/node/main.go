// Command node runs a node of a Tandem cluster, or a whole cluster on this
// machine.
package main

import (
	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/cli"
)

func main() { cli.Main(root()) }

func root() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "node",
		Short: "Run a node of a Tandem cluster, or a whole cluster on this machine",
		Example: `  node local                                              # a cluster of three nodes on this machine
  node run --join nats://10.0.0.5:4222 --actor searcher   # one node of a cluster
  node exec --join nats://10.0.0.5:4222 echo --json '"hello"'
  node cancel --join nats://10.0.0.5:4222 searcher --reason "too expensive"
  node explain 3f2a91c4                                   # who stopped it, when and why`,
	}
	cmd.AddCommand(localCommand(), runCommand(), execCommand(), runsCommand(), attachCommand(), waitCommand(), cancelCommand(), explainCommand(), topCommand(), configCommand(), registrarCommand(), workerCommand(), cli.VersionCommand())
	return cmd
}
