// Package registrar has the commands that run the registrars of a cluster, and that show what they know.
package registrar

import (
	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/saved"
)

// Main runs the command registrar, and exits.
func Main() { cli.Main(Command()) }

// Command returns the command registrar, with all commands below it.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Version: cli.ReadVersion().Line(),
		Use:     "registrar",
		Short:   "Run the registrars of a Tandem cluster, and see its actors and nodes",
		Long: `Run the registrars of a Tandem cluster, and see its actors and nodes.

"node local" runs a whole cluster on this machine and prints the address of its
registrar; "registrar serve" runs a registrar alone. Then, in another terminal:

  export REGISTRAR_ADDR=http://127.0.0.1:8400   # address of the registrar; this is the default
  registrar list                                # list all actors
  registrar find echo                           # find the newest actor with that name
  registrar wait echo --timeout 10s             # wait until there is one
  registrar watch                               # print every change
  registrar status                              # show the state of the registrar
  curl $REGISTRAR_ADDR/v1/actors                # list all actors over HTTP
  curl $REGISTRAR_ADDR/openapi.json             # description of the HTTP API

Data goes to standard output, in the format that -o selects. Everything else
goes to standard error. "registrar help exit-codes" lists the exit codes.`,
		Example: `  registrar serve                                   # run a registrar on this machine
  registrar find echo -o json | jq -r .actor.node.name
  registrar list -o name | sort | uniq -c
  registrar wait echo --for gone && echo "it is gone"`,
	}
	cmd.AddCommand(Commands().Make("")...)
	saved.AddNamedLocal(cmd)
	return cmd
}

// Commands returns the commands below registrar.
func Commands() cli.Commands {
	return cli.Commands{
		"serve": serveCommand, "list": listCommand, "find": findCommand, "get": getCommand, "watch": watchCommand, "wait": ownWaitCommand,
		"nodes": nodesCommand, "members": membersCommand, "status": statusCommand, "check": checkCommand, "evict": evictCommand,
		"declare-dead": declareDeadCommand, "drain": drainCommand, "backup": backupCommand, "restore": restoreCommand,
		"database": databaseCommand, "keys": keysCommand, "version": cli.VersionCommand,
	}
}

// TopCommands returns the commands of registrar that tandem has at its top.
func TopCommands() cli.Commands {
	return cli.Commands{
		"actors": actorsCommand, "nodes": nodesCommand, "watch": watchCommand, "status": statusCommand, "check": checkCommand,
		"drain": topDrainCommand, "evict": topEvictCommand, "backup": backupCommand, "restore": restoreCommand,
		"database": databaseCommand, "keys": topKeysCommand, "registrar": commandInTandem,
	}
}

// commandInTandem returns the command registrar with the help and the names of tandem.
func commandInTandem() *cobra.Command {
	cmd := &cobra.Command{
		Version: cli.ReadVersion().Line(),
		Use:     "registrar",
		Short:   "Run, list and stop registrars that are not part of a server",
		Long: `A registrar knows the actors and nodes of a cluster, and keeps its queue and history.
"tandem local" and "tandem server" include one. These commands are for registrars that run alone.

To query any registrar, use "tandem actors", "tandem nodes", "tandem watch" and
"tandem status", or its HTTP API, which /openapi.json describes.`,
	}
	cmd.AddCommand(startCommand(), membersCommand(), ownDrainCommand())
	return cmd
}

// serveCommand returns start as the program registrar has it.
func serveCommand() *cobra.Command {
	cmd := startCommand()
	cmd.Use = "serve"
	cmd.Aliases = []string{"start"}
	cli.AddAlias(cmd, "peers", "join")
	return cmd
}

// ownWaitCommand returns wait as the program registrar has it.
func ownWaitCommand() *cobra.Command {
	cmd := waitCommand()
	cmd.Example = `  registrar wait echo --count 3 --timeout 1m
  registrar wait echo --for gone && echo "it is gone"`
	return cmd
}
