package cli

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// Our texts name commands as "node cancel" and "registrar list", also those that come from gateways and registrars of
// any release. The program tandem has both kinds of commands, and puts its own names into these texts when it prints
// them. Help and hints need no care for that. Any other text that names a command goes through [Named].

// called is nil in the programs node and registrar.
var called atomic.Pointer[naming]

// A Spelling is an earlier way to write a command of tandem, and the present one. Both lack the name of the program.
type Spelling struct {
	Old, New string
	Operand  string // A flag of Old whose value New takes as its argument. It may be empty.
}

// CallAs makes [Named] use name for this program, which has these commands of node and of registrar. Named then also
// replaces each command by the first of spellings that fits it.
func CallAs(name string, node, registrar Commands, spellings []Spelling) {
	called.Store(newNaming(name, node, registrar, spellings))
}

// Rename gives a child process the name by which the user has called its parent, if [CallAs] has set a name. An empty
// name undoes CallAs: the parent is then the program node, through a link to tandem.
func Rename(name string) {
	switch n := called.Load(); {
	case n == nil, name == "":
		called.Store(nil)
	default:
		called.Store(&naming{name, n.commands, n.spellings})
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

// Named returns text, which is our own, with the commands in it named as the user calls them. It leaves alone words in
// single quotes, as from [Quote], and what [Verbatim] has marked. It also leaves prose, like "the node runs".
func Named(text string) string { return unmark.Replace(called.Load().rewrite(text)) }

// Verbatim marks a user's text within a hint, so that [Named] does not change it. The mark is a no-break space.
func Verbatim(text string) string { return mark.Replace(text) }

var (
	mark   = strings.NewReplacer("node ", "node\u00a0", "registrar ", "registrar\u00a0")
	unmark = strings.NewReplacer("node\u00a0", "node ", "registrar\u00a0", "registrar ")
)

// InMessages lists the parts of error messages that name a command. Messages also have the text of users, so only
// these parts are changed. A new error should name its command in a hint.
var InMessages = []string{
	"update its library (node worker helper prints the current one)",
	"or run it with a current node exec, which passes on",
	"a worker with a current library takes more, see node worker helper",
}

// namedMessage is [Named] for the message of an error.
func namedMessage(text string) string {
	for _, part := range InMessages {
		text = strings.ReplaceAll(text, part, Named(part))
	}
	return text
}

// Determiners are the words after which node and registrar are nouns, not programs.
var Determiners = []string{
	"a", "an", "another", "any", "each", "every", "its", "no", "one", "other", "same", "that", "the", "their", "this", "whose", "your",
}

// A naming renames the commands in texts.
type naming struct {
	program   string
	commands  map[string]bool // like "node cancel"
	spellings []Spelling
}

func newNaming(program string, node, registrar Commands, spellings []Spelling) *naming {
	n := &naming{program, map[string]bool{"node help": true, "node completion": true, "registrar help": true}, spellings}
	for name := range node {
		n.commands["node "+name] = true
	}
	for name := range registrar {
		n.commands["registrar "+name] = true
	}
	return n
}

// mention matches a word of a shell in single quotes, or else the name of a program at the start of a word.
var mention = lazy.Regexp(`(?:^|[\s=$])'[^']*'(?:\\''[^']*')*|(?:^|[\s"(])(node|registrar)\b`)

// nextWord matches the word after the name of a program. Help may have a line break before it.
var nextWord = lazy.Regexp(`^[ \n]([\w-]+)`)

// rewrite renames the commands in text. n may be nil.
func (n *naming) rewrite(text string) string {
	if n == nil {
		return text
	}
	var b strings.Builder
	done := 0
	for _, match := range mention().FindAllStringSubmatchIndex(text, -1) {
		from, to := match[2], match[3]
		if from < 0 || !n.isCommand(text[:from], text[from:to], text[to:]) {
			continue
		}
		b.WriteString(text[done:from] + n.program)
		gap, start := " ", from
		if text[from:to] == "node" { // Its commands are at the top of tandem.
			gap, start = text[to:to+1], to+1
		}
		words, length := n.respell(text[start:])
		b.WriteString(gap + words)
		done = start + length
	}
	return b.String() + text[done:]
}

// respell returns the words that replace the first length bytes of text, if that begins with an earlier spelling.
func (n *naming) respell(text string) (words string, length int) {
	text = strings.ReplaceAll(text, "\n", " ")
	for _, s := range n.spellings {
		for _, old := range []string{strings.TrimSpace(s.Old + " " + s.Operand), s.Old} {
			if rest, ok := strings.CutPrefix(text, old); ok && !nextWord().MatchString(" "+rest) {
				return s.New, len(old)
			}
		}
	}
	return "", 0
}

// isCommand reports whether program, between before and after, begins a command that has not been renamed yet.
func (n *naming) isCommand(before, program, after string) bool {
	next := nextWord().FindStringSubmatch(after)
	if next == nil || !n.commands[program+" "+next[1]] {
		return false
	}
	if !strings.HasSuffix(before, " ") && !strings.HasSuffix(before, "\n") {
		return true
	}
	before = before[:len(before)-1]
	word := before[strings.LastIndexAny(before, " \n\"(")+1:]
	return word != n.program && !slices.Contains(Determiners, strings.ToLower(word))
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
