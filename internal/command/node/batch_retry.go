package node

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/journal"
)

func retryCommand() *cobra.Command {
	var r batches.Retry
	cmd := &cobra.Command{
		Use:   "retry ID | LABEL",
		Short: "Queue the failed runs of a batch again",
		Long: `Queue a new run for each run of a batch that has failed, has timed out, or was lost before
it began. The new run has the same request, batch and owner, and names the old one. A run
that another one repeats is left alone. So the command can be repeated, also after it has
failed half way.

Runs that were canceled, replaced, or lost while they may have worked need --also. A run that
only the drain of its node has canceled is repeated without it.

An ended run keeps neither its input nor the values of its variables. Give the values again with
--env. A run that cannot be repeated as it was is skipped and named, and the exit code is 1.

` + labelHelp,
		Example: `  tandem batch retry nightly && tandem wait nightly
  tandem batch retry nightly --also lost --env API_KEY`,
		Args: cli.Args("ID|LABEL"),
	}
	c := addConnection(cmd)
	out := cli.AddOutput(cmd)
	flags := addLabelFlags(cmd)
	parseRetry := addBulkRetryFlags(cmd, &r, batches.Optional...)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := parseRetry(); err != nil {
			return err
		}
		return withBatch(cmd, c, flags, args, func(ctx context.Context, to remote.Batches, ref batches.Ref) error {
			result, err := to.Retry(ctx, ref, r)
			if err != nil {
				return err
			}
			link := c.links().Batch(result.ID)
			if err := out.Print(cmd.OutOrStdout(), retried{gateway.RetriedBatch{API: cli.API, Retried: result, Link: link}, r.DryRun}); err != nil {
				return err
			}
			out.PrintLink(cmd.ErrOrStderr(), link)
			if b, err := to.Describe(ctx, ref); err == nil && b.Missing > 0 && !b.Adding {
				printLack(cmd, &b)
			}
			const hint = "the tandem exec --each that has made the batch repeats the others"
			return reportSkipped(cmd, &result.Outcome, hint)
		})
	}
	return cmd
}

// addBulkRetryFlags adds the flags for a retry of many runs, with the kinds that --also offers. parse completes r with them.
func addBulkRetryFlags(cmd *cobra.Command, r *batches.Retry, kinds ...string) (parse func() error) {
	cmd.Flags().StringSliceVar(&r.Also, "also", nil, "also repeat runs of these `KINDS`: "+strings.Join(kinds, ", ")+" (default: none)")
	env := addRepeatFlags(cmd, r)
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "only say what would be queued")
	_ = cmd.RegisterFlagCompletionFunc("also", cobra.FixedCompletions(kinds, cobra.ShellCompDirectiveNoFileComp)) // The flag exists.
	return func() (err error) {
		if err := r.Check(); err != nil {
			return cli.Errorf(cli.Usage, "separate several with commas", "--also: %w", err)
		}
		r.Env, err = parseVariables(*env)
		return err
	}
}

// reportSkipped says which runs were not repeated. It fails if some should have been, with a hint that ends in otherwise.
func reportSkipped(cmd console, r *batches.Outcome, otherwise string) error {
	w := cmd.ErrOrStderr()
	for _, kind := range batches.Optional {
		if n := r.LeftOut[kind]; n > 0 {
			fmt.Fprintf(w, "%s runs that were left alone: %d; --also %s repeats them\n", kind, n, kind)
		}
	}
	if len(r.Unused) > 0 {
		fmt.Fprint(w, cli.Text("no run got these variables, because none had them before: "+strings.Join(r.Unused, ", ")))
	}
	for _, skipped := range r.Reasons {
		fmt.Fprint(w, cli.Text(fmt.Sprintf("run %s: %s", journal.Short(skipped.Run), squeeze(skipped.Why))))
	}
	if r.Skipped == 0 {
		return nil
	}
	hint := "--env gives variables again, and --no-input an empty input; " + otherwise
	return cli.Errorf(cli.Failed, hint, "runs that cannot be repeated: %d", r.Skipped)
}

// A retried is the result of a retry, with the methods that package cli needs to print it.
type retried struct {
	gateway.RetriedBatch
	isDry bool
}

// Table is one line.
func (r retried) Table() cli.Table { return retryLine(&r.Outcome, " of "+r.Name(), r.isDry) }

// retryLine says how many runs were queued again. of follows their number.
func retryLine(r *batches.Outcome, of string, isDry bool) cli.Table {
	verb, noun := "queued", "runs"
	if isDry {
		verb = "would queue"
	}
	if r.Queued == 1 {
		noun = "run"
	}
	line := fmt.Sprintf("%s %d %s%s again", verb, r.Queued, noun, of)
	if r.Drained > 0 {
		line += fmt.Sprintf("; drained among them: %d", r.Drained)
	}
	if r.Repeated > 0 {
		line += fmt.Sprintf("; repeated before: %d", r.Repeated)
	}
	return cli.Table{Text: []string{line}}
}

// Names returns the id of the batch.
func (r retried) Names() iter.Seq[string] { return cli.One(r.ID.String()) }
