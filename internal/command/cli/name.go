package cli

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// Our texts name a command as most users type it: "tandem cancel". Two kinds of program must show another name: a renamed
// copy of tandem, and the programs node and registrar. Help and hints get that name when they are printed. Any other
// text that names a command goes through [Named].
const tandem = "tandem"

// A naming says how the user calls the program tandem.
type naming struct {
	program  string
	commands Commands
}

// called is nil in the programs node and registrar.
var called atomic.Pointer[naming]

// CallAs declares that this program is tandem, that it has these commands, and that the user calls it name.
func CallAs(name string, commands Commands) { called.Store(&naming{name, commands}) }

// Rename gives a child process the name by which the user has called its parent, if [CallAs] has set a name. An empty
// name undoes CallAs: the parent is then the program node, through a link to tandem.
func Rename(name string) {
	switch n := called.Load(); {
	case n == nil, name == "":
		called.Store(nil)
	default:
		called.Store(&naming{name, n.commands})
	}
}

// IfTandem returns text in the program tandem, and other in the programs node and registrar.
func IfTandem(text, other string) string {
	if called.Load() != nil {
		return text
	}
	return other
}

// CalledAs returns the name that [CallAs] has set, or "".
func CalledAs() string {
	if n := called.Load(); n != nil {
		return n.program
	}
	return ""
}

// Named returns text, which is our own, with the commands in it named as the user calls them. It leaves the user's own
// words alone: those in single quotes, as from [Quote], and those that [Verbatim] has marked.
func Named(text string) string {
	return usererr.Plain(called.Load().rewrite(text))
}

// mention matches a shell word in single quotes, or else the word tandem before another one.
var mention = lazy.Regexp(`(?:^|[\s=$])'[^']*'(?:\\''[^']*')*|(?:^|[\s"(])(tandem)[ \n]\b`)

// rewrite names the program of each command in text. n is nil in the programs node and registrar.
func (n *naming) rewrite(text string) string {
	if n != nil && n.program == tandem {
		return text
	}
	if !strings.Contains(text, tandem) { // Most texts name no command, and the pattern is slow.
		return text
	}
	var b strings.Builder
	done := 0
	for _, match := range mention().FindAllStringSubmatchIndex(text, -1) {
		from, to := match[2], match[3]
		if from < 0 {
			continue // The match is a quoted word.
		}
		gap, rest := text[to:to+1], text[to+1:]
		b.WriteString(text[done:from])
		if n != nil || !strings.HasPrefix(rest, "registrar ") { // Otherwise the next word is the program.
			b.WriteString(n.programOf(firstWord(rest)) + gap)
		}
		done = to + len(gap)
	}
	return b.String() + text[done:]
}

// The commands of tandem that the programs node and registrar have under the same name.
var (
	nodeCommands = []string{
		"attach", "batch", "cancel", "completion", "config", "exec", "explain", "failures", "help", "local", "logs", "ps", "queue", "retry",
		"runs", "schedule", "start", "top", "wait", "worker",
	}
	registrarCommands = []string{"backup", "check", "database", "keys", "nodes", "restore", "status", "version", "watch"}
)

// programOf returns the program that has command. If that is no command, the word tandem before it means something else,
// and stays.
func (n *naming) programOf(command string) string {
	switch {
	case n != nil:
		if _, exists := n.commands[command]; exists || command == "help" || command == "completion" {
			return n.program
		}
	case slices.Contains(nodeCommands, command):
		return "node"
	case slices.Contains(registrarCommands, command):
		return "registrar"
	}
	return tandem
}

// firstWord returns the lowercase letters and hyphens at the start of text.
func firstWord(text string) string {
	rest := strings.TrimLeft(text, "abcdefghijklmnopqrstuvwxyz-")
	return text[:len(text)-len(rest)]
}

// nameHelpOnDemand applies [Named] to all help below root, but only if the command line shows help or asks for
// completions. It takes as long as the whole rest of a short command.
func nameHelpOnDemand(root *cobra.Command, args []string) {
	nameAll := sync.OnceFunc(func() { Walk(root, nameHelp) })
	if slices.Contains(args, cobra.ShellCompRequestCmd) {
		nameAll()
	}
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		nameAll()
		help(cmd, args)
	})
}

// nameHelp applies [Named] to the help of cmd.
func nameHelp(cmd *cobra.Command) {
	for _, text := range []*string{&cmd.Short, &cmd.Long, &cmd.Example} {
		if named := Named(*text); named != *text {
			*text = alignComments(named)
		}
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = Named(f.Usage) })
}

// commented matches a line of an example with a comment.
var commented = lazy.Regexp(`^(  \S.*?) {2,}(# .*)$`)

// alignComments puts the comments of the examples in text into one column.
func alignComments(text string) string {
	lines := strings.Split(text, "\n")
	width := 0
	for _, line := range lines {
		if parts := commented().FindStringSubmatch(line); parts != nil {
			width = max(width, len(parts[1]))
		}
	}
	for i, line := range lines {
		if parts := commented().FindStringSubmatch(line); parts != nil {
			lines[i] = parts[1] + strings.Repeat(" ", width-len(parts[1])+3) + parts[2]
		}
	}
	return strings.Join(lines, "\n")
}
