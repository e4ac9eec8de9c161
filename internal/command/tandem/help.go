package tandem

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// groups are the sections of the help, in their order.
var groups = []struct {
	title    string
	commands []string
}{
	{"Everyday commands:", []string{"demo", "local", "exec", "ps", "logs", "cancel", "explain"}},
	{"Background runs:", []string{"runs", "attach", "wait", "failures", "retry", "batch", "queue", "schedule"}},
	{"Query a cluster:", []string{"actors", "nodes", "machines", "servers", "top", "watch", "status", "check"}},
	{"Set up a cluster:", []string{"server", "join", "start", "token", "config", "worker"}},
	{"Choose a cluster:", []string{"login", "logout", "clusters", "use"}},
	{"Maintain a cluster:", []string{"drain", "evict", "backup", "restore", "database"}},
	{"Without a server:", []string{"registrar", "keys"}},
}

// commonExecFlags are the flags with which the help of exec begins.
var commonExecFlags = []string{"json", "stdin", "timeout", "detach", "retries", "label", "env", "send", "fetch", "each"}

// settingFlags are the flags of nodes that help leaves out, because people give them in the settings file.
var settingFlags = []string{
	"join-timeout", "max-tasks", "buffer", "max-message", "http-memory", "max-runs", "max-queued", "run-output",
	"run-memory", "run-log-size", "owner-requests", "owner-runs", "owner-memory", "cancel-grace",
}

// addOverview makes the help of top fit on one screen. The topic "commands" has the long form.
func addOverview(top *cobra.Command) {
	topic := &cobra.Command{Use: "commands", Short: "All commands, with examples"}
	top.AddCommand(topic)
	long := top.HelpFunc()
	top.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		switch cmd {
		case top:
			fmt.Fprint(cmd.OutOrStdout(), overview(top))
		case topic:
			long(top, args)
		default:
			long(cmd, args)
		}
	})
}

// overview describes the commands of the first group, and names the others.
func overview(top *cobra.Command) string {
	shorts := map[string]string{}
	for _, cmd := range top.Commands() {
		shorts[cmd.Name()] = cmd.Short
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\nUsage: %s COMMAND [flags]\n\n%s\n", top.Short, top.Name(), groups[0].title)
	for _, name := range groups[0].commands {
		fmt.Fprintf(&b, "  %-9s %s\n", name, shorts[name])
	}
	b.WriteString("\n")
	for _, group := range groups[1:] {
		fmt.Fprintf(&b, "%-20s %s\n", group.title, strings.Join(group.commands, ", "))
	}
	fmt.Fprintf(&b, "%-20s version, completion, help exit-codes\n", "This program:")
	fmt.Fprintf(&b, "\nMore: %s COMMAND --help, or %[1]s help commands\n", top.Name())
	return b.String()
}
