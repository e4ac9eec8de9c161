// Package node has the commands that run nodes, and that start and stop work on them.
package node

import (
	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/saved"
)

// Main runs the command node, and exits.
func Main() { cli.Main(root()) }

func root() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "node",
		Version: cli.ReadVersion().Line(),
		Short:   "Run a node of a Tandem cluster, or a whole cluster on this machine",
		Example: `  node local                                              # a cluster of three nodes on this machine
  node run --join nats://10.0.0.5:4222 --actor searcher   # one node of a cluster
  node exec --join nats://10.0.0.5:4222 echo --json '"hello"'
  node cancel --join nats://10.0.0.5:4222 searcher --reason "too expensive"
  node explain 3f2a91c4                                   # who stopped it, when and why`,
	}
	all := commands(false)
	all["run"] = runCommand
	all["ps"] = func() *cobra.Command { return withQuiet(psCommand()) }
	cmd.AddCommand(all.Make("")...)
	cli.Walk(cmd, func(cmd *cobra.Command) {
		if cmd.Flag("nats") != nil { // It joins a cluster.
			cli.AddAlias(cmd, "nats", "join")
		}
	})
	saved.AddNamedLocal(cmd)
	return cmd
}

// Commands returns the commands of node, for the top of tandem.
func Commands() cli.Commands {
	all := commands(true)
	all["demo"] = demoCommand
	return all
}

// The hidden commands that local runs as its registrar and its nodes. They are the same in node and tandem, because a link
// to tandem starts its children as tandem.
const (
	localRegistrarName = "local-registrar"
	localNodeName      = "local-node"
)

// commands returns the commands that the programs node and tandem share. isTandem says which one runs.
func commands(isTandem bool) cli.Commands {
	return cli.Commands{
		"exec": execCommand, "ps": psCommand, "logs": logsCommand, "cancel": cancelCommand, "explain": explainCommand,
		"runs": runsCommand, "wait": waitCommand, "batch": batchCommand, "queue": queueCommand,
		"config": configCommand, "top": topCommand, "worker": workerCommand, "version": cli.VersionCommand,
		"schedule": scheduleCommand,
		"failures": failuresCommand,
		"retry":    retryRunCommand,

		"attach":           func() *cobra.Command { return attachCommand(isTandem) },
		"local":            func() *cobra.Command { return localCommand(isTandem) },
		localRegistrarName: registrarCommand,
		localNodeName:      localNodeCommand,
	}
}
