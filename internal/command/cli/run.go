package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/process/stopsignal"
)

// Main runs root with the arguments of the process and exits. The context of
// the commands is canceled by SIGINT, SIGTERM and SIGHUP. As the first process of a
// container it reaps orphans.
func Main(root *cobra.Command) {
	runtime.MemProfileRate = 0 // Nothing reads the profile, and its tables only grow.
	ctx, stop := withSignals(context.Background(), os.Exit)
	done := process.ReapAsInit()
	code := Run(ctx, root, os.Args[1:], os.Stdout, os.Stderr)
	done()
	stop()
	os.Exit(int(code))
}

// Run runs root with args and returns the exit code. It prints errors in the format that args select.
func Run(ctx context.Context, root *cobra.Command, args []string, stdout, stderr io.Writer) Code {
	prepare(root)
	nameHelpOnDemand(root, args)
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return OK
	}
	if sig := stopsignal.Of(ctx); sig != nil && errors.Is(err, context.Canceled) {
		return codesOf[sig] // The sender of the signal needs no message.
	}
	if isBrokenPipe(err) {
		return BrokenPipe // As if SIGPIPE had ended it.
	}
	if reported, ok := errors.AsType[*silent](err); ok {
		return reported.code
	}
	e := explain(err)
	asJSON, asPlugin := errorFormat(args)
	if asPlugin && cmd.Flags().Lookup(NagiosFlag) != nil {
		fmt.Fprintln(stdout, "TANDEM UNKNOWN -", oneLine(e.Error()))
		return pluginUnknown
	}
	printError(stderr, e, asJSON)
	return e.Code
}

// isBrokenPipe reports whether err means that the reader of the output has closed the pipe.
func isBrokenPipe(err error) bool {
	_, isFile := errors.AsType[*fs.PathError](err) // Sockets have another type of error.
	return isFile && errors.Is(err, syscall.EPIPE)
}

// NagiosFlag is the flag that makes a command behave as a monitoring plugin. A plugin prints one line on standard
// output, even for a usage error, and has its own exit codes.
const NagiosFlag = "nagios"

// pluginUnknown is the exit code of a plugin that could not run its check.
const pluginUnknown Code = 3

// errorFormat returns the format for errors that args select. It parses args leniently, because an error about a flag
// must have the right format too.
func errorFormat(args []string) (asJSON, asPlugin bool) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	flags.Usage = func() {}
	format := flags.StringP("output", "o", "", "")
	plugin := flags.Bool(NagiosFlag, false, "")
	_ = flags.Parse(args) // The flags before an error still count.
	p, _ := printerOf(*format)
	return p.forPrograms, *plugin
}

// prepare applies the shared conventions for errors, help, arguments and durations to every command under root, so that no
// command can forget them.
func prepare(root *cobra.Command) {
	root.SilenceErrors = true
	root.SilenceUsage = true
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if errors.Is(err, pflag.ErrHelp) {
			return err
		}
		if words := cmd.Flags().Args(); len(words) > 0 && cmd.Annotations[onlyGroups] != "" { // The flag is that of an unknown command.
			return subcommand(cmd, words)
		}
		return Errorf(Usage, flagHint(cmd, err), "%w", flagError(err))
	})
	plainFlags(root)
	Walk(root, func(cmd *cobra.Command) {
		if isProgram(cmd) {
			addHelp(cmd)
		}
		if !cmd.Runnable() && cmd.HasSubCommands() {
			cmd.Annotations = map[string]string{onlyGroups: "true"}
			cmd.Args = subcommand
			cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
			cmd.DisableFlagsInUseLine = true
		}
		if cmd.Runnable() && cmd.Args == nil {
			cmd.Args = Args()
		}
		cmd.Flags().VisitAll(allowDays)
	})
}

// onlyGroups is the annotation of a command that does nothing but group others.
const onlyGroups = "only groups"

// flagGuesses has flags that people know from other programs, each with those that they may mean, the likeliest first.
var flagGuesses = map[string][]string{
	"retry": {"retries"}, "background": {"detach"}, "cluster": {"use"}, "json": {"output"}, "format": {"output"},
	"join": {"peers", "nats"}, "quiet": {"output"},
}

// flagHint returns the hint for a flag error. For an unknown flag, it suggests a similar one.
func flagHint(cmd *cobra.Command, err error) string {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		var names []string
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				names = append(names, f.Name)
			}
		})
		name := unknown.GetSpecifiedName()
		for _, guess := range flagGuesses[name] {
			if slices.Contains(names, guess) {
				return "did you mean --" + guess + "?"
			}
		}
		if near := Nearest(name, names); near != "" {
			return "did you mean --" + near + "?"
		}
		if strings.Contains(cmd.Use, "[-- ARG...]") {
			return "put -- before the flags of a program; or see " + Verbatim(cmd.CommandPath()) + " --help"
		}
	}
	return "see " + Verbatim(cmd.CommandPath()) + " --help"
}

// Walk calls visit for cmd and all commands below it.
func Walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, sub := range cmd.Commands() {
		Walk(sub, visit)
	}
}

// subcommand validates the arguments of a command that only groups others: any argument is an unknown command.
func subcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	hint := "see " + cmd.CommandPath() + " --help"
	if path := suggest(cmd, args[0]); path != "" {
		hint = "did you mean " + path + "?"
	}
	return Errorf(Usage, Verbatim(hint), "unknown command %q", args[0])
}

// Args accepts exactly one argument for each name.
func Args(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		hint := "usage: " + cmd.UseLine()
		switch {
		case len(args) < len(names):
			return Errorf(Usage, hint, "missing %s", strings.Join(names[len(args):], ", "))
		case len(args) > len(names):
			return Errorf(Usage, hint, "unexpected argument %q", args[len(names)])
		}
		return nil
	}
}

// OptionalArg accepts at most one argument.
func OptionalArg(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 {
			return Errorf(Usage, "usage: "+cmd.UseLine(), "unexpected argument %q after %s", args[1], name)
		}
		return nil
	}
}

// flagError rewrites the error for an invalid whole number, because pflag does not say whether it is only too large.
func flagError(err error) error {
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok || !wholeNumber().MatchString(invalid.GetFlag().Value.Type()) {
		return err
	}
	why := "it is out of range"
	if _, wrong := strconv.ParseInt(invalid.GetValue(), 0, 64); errors.Is(wrong, strconv.ErrSyntax) {
		why = "want a whole number"
	}
	return fmt.Errorf("invalid argument %q for \"--%s\" flag: %s", invalid.GetValue(), invalid.GetFlag().Name, why)
}

// wholeNumber matches the types of pflag that hold one.
var wholeNumber = lazy.Regexp(`^u?int\d*$`)
