// Package tandem has the command tandem: the commands of node and registrar, with one visible name for each task.
package tandem

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/machine"
	"github.com/tandem-actors/tandem/internal/command/node"
	"github.com/tandem-actors/tandem/internal/command/registrar"
	"github.com/tandem-actors/tandem/internal/command/saved"
	"github.com/tandem-actors/tandem/internal/process"
)

// Main runs the command tandem, and exits. Through a link with the name node or registrar, it is that program.
func Main() {
	name := nameOf(os.Args[0])
	switch isChild := process.IsReexec(); { // A child has the name of the file, and learns that of its parent later.
	case name == "node" && !isChild:
		node.Main()
	case strings.Contains(name, "registrar") && !isChild: // Also a renamed copy, because tandem lacks its commands.
		registrar.Main()
	default:
		cli.CallAs(name, topCommands())
		cli.Main(root(name, commandIn(os.Args[1:])))
	}
}

// topCommands returns the commands at the top of tandem.
func topCommands() cli.Commands {
	all := node.Commands()
	maps.Copy(all, registrar.TopCommands())
	maps.Copy(all, machine.Commands())
	maps.Copy(all, saved.Commands())
	all["machines"] = registrar.MachinesCommand
	all["servers"] = registrar.ServersCommand
	return all
}

// nameOf returns the name of the program that was started as path. Hints and completion scripts have that name without
// quotes, so one that needs them is not used.
func nameOf(path string) string {
	name := strings.TrimSuffix(filepath.Base(path), ".exe")
	if !cli.IsPlainWord(name) {
		return "tandem"
	}
	return name
}

// commandIn returns the command that args begin with, if it needs no other commands. Otherwise it returns "". The
// hints of registrar, like help and completion, know all commands.
func commandIn(args []string) string {
	for _, group := range groups {
		if len(args) > 0 && args[0] != "registrar" && slices.Contains(group.commands, args[0]) {
			return args[0]
		}
	}
	return ""
}

// root returns the tree of commands. Unless only is empty, the tree has just that command: making all of them takes a
// tenth of a short command's time.
func root(name, only string) *cobra.Command {
	cmd := &cobra.Command{
		Use:     name,
		Short:   "Run work on other machines, and stop it reliably",
		Version: cli.ReadVersion().Line(),
		Example: `  tandem demo                                       # see how work starts on another node, and is stopped
  tandem local --pool gzip=gzip                     # run a cluster on this machine, which the other commands find
  tandem exec echo --json '"hello"'                 # run a job, and print its output
  tandem exec -d countdown -- 3600                  # start a run, which goes on without this command
  tandem ps                                         # list what runs and waits now
  tandem logs -f 3f2a91c4                           # follow the output of a run
  tandem cancel 3f2a91c4 --reason "too expensive"   # stop it, wherever it runs
  tandem explain 3f2a91c4                           # show who stopped it, when and why
  tandem actors                                     # list all actors`,
	}
	cmd.AddCommand(node.Commands().Make(only)...)
	cmd.AddCommand(registrar.TopCommands().Make(only)...)
	cmd.AddCommand(cli.Commands{"machines": registrar.MachinesCommand, "servers": registrar.ServersCommand}.Make(only)...)
	saved.AddFallback(cmd)
	for _, sub := range cmd.Commands() {
		switch sub.Name() {
		case "config":
			saved.AddLocalFallback(sub)
		case "exec":
			cli.LeadWith(sub, commonExecFlags...)
		}
	}
	cmd.AddCommand(machine.Commands().Make(only)...)
	cmd.AddCommand(saved.Commands().Make(only)...)
	for _, group := range groups {
		cmd.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, sub := range cmd.Commands() {
			if slices.Contains(group.commands, sub.Name()) {
				sub.GroupID = group.title
			}
		}
	}
	cli.Walk(cmd, func(cmd *cobra.Command) { cli.HideFlags(cmd, settingFlags...) })
	cli.Walk(cmd, fitHints)
	if only == "" {
		addOverview(cmd)
	}
	return cmd
}
