package node

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/workercheck"
	"github.com/tandem-actors/tandem/worker"
)

func workerCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "worker",
		Short: "Write and check workers: the programs that run the jobs of a pool",
		Example: `  tandem worker helper python > worker.py   # write the library, for: import worker
  tandem worker helper node > worker.cjs    # the same for Node.js, for: import { serve } from "./worker.cjs"
  tandem worker check python3 images.py     # check the worker images.py
  tandem worker check --call resize --arg '{"width": 4}' python3 images.py`,
	}
	cmd.AddCommand(workerCheckCommand(), workerHelperCommand())
	return cmd
}

// helpers are the libraries for workers, by language.
var helpers = map[string]string{"python": worker.Python, "node": worker.NodeJS}

func workerHelperCommand() *cobra.Command {
	return &cobra.Command{
		Use:       "helper python|node",
		Short:     "Print the library for workers in Python or Node.js",
		Args:      cli.Args("python|node"),
		ValidArgs: slices.Sorted(maps.Keys(helpers)),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, ok := helpers[args[0]]
			if !ok {
				return cli.Errorf(cli.Usage, "there are helpers for python and node; in Go, import "+`"github.com/tandem-actors/tandem/worker"`, "no helper for %q", args[0])
			}
			_, err := io.WriteString(cmd.OutOrStdout(), text)
			return err
		},
	}
}

func workerCheckCommand() *cobra.Command {
	var call, arg string
	cmd := &cobra.Command{
		Use:   "check COMMAND [ARG...]",
		Short: "Check that a program works as a worker",
		Long: `Start a program as a pool would, test it, and print a line for each result. Output of
the program is printed after a bar. The exit code is 1 if a test fails.

Jobs may have side effects, so they are tested only with --call. Then one job runs to
its end, one is canceled, and one is interrupted. The check also says which features the
worker supports, and whether it would stay after that cancel.`,
		Args: func(cmd *cobra.Command, args []string) error {
			return cli.Args("COMMAND")(cmd, args[:min(1, len(args))]) // The rest are the program's.
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if !json.Valid([]byte(arg)) {
				return cli.Errorf(cli.Usage, `a JSON string needs its own quotes: --arg '"text"'`, "--arg %q is not JSON", arg)
			}
			out := newPrinter(cmd.OutOrStdout())
			defer out.close()
			ok, err := workercheck.Trial{
				Command: args, Call: call, Arg: json.RawMessage(arg),
				Output: prefixWriter{out},
				Report: func(f workercheck.Finding) { out.write(finding(f)) },
			}.Run(cmd.Context())
			if err != nil {
				return err
			}
			if !ok {
				return cli.Silent(cli.Failed)
			}
			return nil
		},
	}
	cmd.Flags().SetInterspersed(false) // Flags after the program's name belong to the program.
	cmd.Flags().StringVar(&call, "call", "", "endpoint to test with jobs")
	cmd.Flags().StringVar(&arg, "arg", "null", "argument of that endpoint, as JSON")
	return cmd
}

// finding formats f as a line of output.
func finding(f workercheck.Finding) string {
	if f.Wrong {
		return fmt.Sprintf("WRONG  %s: %s\n", f.What, f.Why)
	}
	return fmt.Sprintf("ok     %s\n", f.What)
}

// A prefixWriter prints the output of a program, each line after a vertical bar.
type prefixWriter struct{ *printer }

// Write implements [io.Writer].
func (b prefixWriter) Write(line []byte) (int, error) {
	b.write("     | " + string(line))
	return len(line), nil
}
