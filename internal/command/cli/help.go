package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// A FlagGroup is a section in the help of a command.
type FlagGroup struct {
	Title string
	Flags []string // Their names, in the order of the help.
}

// GroupFlags makes the help of cmd, which has no commands below it, list its flags in groups. Flags that no group names
// come last.
func GroupFlags(cmd *cobra.Command, groups ...FlagGroup) {
	cmd.SetUsageFunc(func(cmd *cobra.Command) error {
		var b strings.Builder
		listed := map[string]bool{}
		fmt.Fprintf(&b, "Usage:\n  %s\n", cmd.UseLine())
		if names := cmd.Annotations[leadingFlags]; names != "" {
			b.WriteString(FlagGroup{"Common flags", strings.Fields(names)}.section(cmd, listed))
			fmt.Fprintf(&b, "\n%s\n", cmd.Long)
		}
		fmt.Fprintf(&b, "\nExamples:\n%s\n", cmd.Example)
		rest := FlagGroup{Title: "Other flags"}
		cmd.Flags().VisitAll(func(f *pflag.Flag) { rest.Flags = append(rest.Flags, f.Name) })
		for _, group := range append(slices.Clip(groups), rest) {
			b.WriteString(group.section(cmd, listed))
		}
		_, err := fmt.Fprint(cmd.OutOrStderr(), b.String())
		return err
	})
}

// section returns the help for the flags of g that are not in listed yet, and adds them there.
func (g FlagGroup) section(cmd *cobra.Command, listed map[string]bool) string {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SortFlags = false
	for _, name := range g.Flags {
		if f := cmd.Flags().Lookup(name); f != nil && !listed[name] { // Some flags are only in one of the programs.
			flags.AddFlag(f)
			listed[name] = true
		}
	}
	if !flags.HasAvailableFlags() {
		return ""
	}
	return fmt.Sprintf("\n%s:\n%s", g.Title, flags.FlagUsages())
}

// leadingFlags is the annotation that [LeadWith] gives a command.
const leadingFlags = "leading flags"

// LeadWith makes the help of cmd, which has [GroupFlags], list these flags before its long text.
func LeadWith(cmd *cobra.Command, flags ...string) {
	cmd.Annotations = map[string]string{leadingFlags: strings.Join(flags, " ")}
}

// plainFlags makes the help below root show --kill and --log-level, where pflag would show --kill[=true|false] and
// --log-level *slog.Level.
func plainFlags(root *cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			switch kind := f.Value.Type(); {
			case kind == "bool":
				f.Value = shownAs{f.Value, kind}
			case strings.HasPrefix(kind, "*"):
				f.Value = shownAs{f.Value, ""}
			}
		})
		if cmd.Annotations[leadingFlags] != "" {
			fmt.Fprintf(cmd.OutOrStdout(), "%s\n\n%s", cmd.Short, cmd.UsageString())
			return
		}
		help(cmd, args)
	})
}

// A shownAs is the value of a flag in help. It hides the method IsBoolFlag.
type shownAs struct {
	pflag.Value
	kind string
}

// Type returns the name of the value in help.
func (v shownAs) Type() string { return v.kind }

// isProgram reports whether cmd is the top of a program, or of the commands of registrar within tandem.
func isProgram(cmd *cobra.Command) bool { return !cmd.HasParent() || cmd.Version != "" }

// addHelp gives the top of a program its command help, and the topic exit-codes.
func addHelp(top *cobra.Command) {
	help := helpCommand(top)
	top.SetHelpCommand(help)
	if top.HasParent() { // Cobra adds it only to the root.
		top.AddCommand(help)
	}
	top.AddCommand(&cobra.Command{Use: "exit-codes", Short: "What exit codes mean", Long: exitCodes()})
}

// helpCommand replaces cobra's help command with one that fails for an unknown topic.
func helpCommand(top *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND]",
		Short: "Help about a command or topic",
		Args:  cobra.ArbitraryArgs,
		RunE: func(_ *cobra.Command, args []string) error {
			cmd := top
			for _, name := range args {
				next, _, err := cmd.Find([]string{name})
				if err != nil || next == cmd {
					return Errorf(Usage, "see "+top.CommandPath()+" --help", "no help about %q", name)
				}
				cmd = next
			}
			cmd.InitDefaultHelpFlag()
			cmd.InitDefaultVersionFlag()
			return cmd.Help()
		},
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			var names []string
			for _, sub := range top.Commands() {
				if sub.IsAvailableCommand() || sub.IsAdditionalHelpTopicCommand() {
					names = append(names, fmt.Sprintf("%s\t%s", sub.Name(), sub.Short))
				}
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
	}
}

// suggest returns the path of the command that the user has probably meant by name, which is none below cmd, or "".
func suggest(cmd *cobra.Command, name string) (path string) {
	var guessed string
	// The user may have left out the word registrar, or added it.
	Walk(cmd.Root(), func(other *cobra.Command) {
		isTopCommand := other.IsAvailableCommand() && other.HasParent() && isProgram(other.Parent())
		if isProgram(cmd) && isTopCommand && other.Name() == name {
			path = other.CommandPath()
		}
		if slices.Contains(other.SuggestFor, name) && isProgram(cmd) && guessed == "" {
			guessed = other.CommandPath()
		}
	})
	var names, meant []string
	for _, sub := range cmd.Commands() {
		if slices.Contains(sub.SuggestFor, name) {
			meant = append(meant, sub.CommandPath())
		}
		if sub.IsAvailableCommand() {
			names = append(names, sub.Name())
		}
	}
	if near := Nearest(name, names); path == "" && near != "" {
		path = cmd.CommandPath() + " " + near
	}
	return cmp.Or(strings.Join(meant, " or "), guessed, path)
}
