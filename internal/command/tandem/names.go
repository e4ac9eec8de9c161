package tandem

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

// earlier has all spellings that still work, but that help, completion and hints do not show. The reference lists them.
var earlier = struct {
	commands []cli.Spelling
	flags    []earlierFlag
	settings []string // Flags of nodes, whose visible names are those in the settings file.
}{
	commands: cli.Spellings,
	flags: []earlierFlag{
		{of: []string{"registrar start", "registrar serve"}, old: "join", name: "peers"},
		{old: "join", name: "nats"},
		{of: []string{"attach"}, old: "no-follow", instead: "logs"},
		{of: []string{"ps"}, old: "quiet", instead: "ps -o name"},
	},
	settings: []string{
		"join-timeout", "max-tasks", "buffer", "max-message", "http-memory", "max-runs", "max-queued", "run-output",
		"run-memory", "run-log-size", "owner-requests", "owner-runs", "owner-memory", "cancel-grace",
	},
}

// An earlierFlag is a flag that has a new name, or for which there is another command.
type earlierFlag struct {
	of      []string // Its commands. Without any, it is that of all commands that connect to NATS and lack the new name.
	old     string
	name    string
	instead string // The command to use, if name is empty.
}

// isOf reports whether cmd has that flag.
func (f earlierFlag) isOf(cmd *cobra.Command) bool {
	if f.of == nil {
		return cmd.Flags().Lookup("nats-creds") != nil && cmd.Flags().Lookup(f.name) == nil
	}
	return slices.Contains(f.of, pathOf(cmd))
}

// hideEarlier hides cmd if it is an earlier spelling, and its flags that are.
func hideEarlier(cmd *cobra.Command) {
	path := pathOf(cmd)
	if slices.ContainsFunc(earlier.commands, func(s cli.Spelling) bool { return s.Old == path }) {
		cmd.Hidden = true
	}
	for _, f := range earlier.flags {
		if !f.isOf(cmd) {
			continue
		}
		if f.name != "" {
			cli.RenameFlag(cmd, f.old, f.name)
		} else {
			cli.HideFlags(cmd, f.old)
		}
	}
	cli.HideFlags(cmd, earlier.settings...)
}

// pathOf returns the words that select cmd, without the name of the program.
func pathOf(cmd *cobra.Command) string {
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	return path
}
