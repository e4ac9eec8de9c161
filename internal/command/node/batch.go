package node

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

func batchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "batch [ID | LABEL]",
		Short: "Show how far batches are, pause or limit one, or repeat its failed runs",
		Long: `Count the runs of a batch by their states. Without an argument, list the latest batches.
"tandem exec --each FILE -d" makes a batch. The last eight digits of its ID are enough.

` + labelHelp + `

A failed run does not count once a later run repeats it. If runs may be missing, standard
error says so, with every format. "tandem wait", "tandem logs", "tandem explain" and "tandem cancel"
take a batch, too.`,
		Example: `  tandem batch
  tandem batch nightly
  tandem batch 3f2a91c4 -o json | jq .counts.error`,
		Args: cli.OptionalArg("ID|LABEL"),
	}
	c := addConnection(cmd)
	out := cli.AddOutput(cmd)
	flags := addLabelFlags(cmd)
	limit := cmd.Flags().Int("limit", 20, "how many batches to list at most")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 || cmd.Flags().Changed("label") {
			return showBatch(cmd, c, out, flags, args)
		}
		if *limit < 1 || *limit > batches.MaxList {
			return cli.Errorf(cli.Usage, fmt.Sprintf("give a number from 1 to %d", batches.MaxList), "--limit %d: out of range", *limit)
		}
		return c.withCluster(cmd, "node-batch", func(ctx context.Context, to remote.Cluster) error {
			list, err := to.Batches().Recent(ctx, "", flags.by, *limit)
			if err != nil {
				return err
			}
			return printBatches(cmd, out, list)
		})
	}
	cmd.AddCommand(pauseCommand(), resumeCommand(), limitCommand(), retryCommand())
	return cmd
}

// withBatch connects to the cluster, and calls f with the batch that args or flags name.
func withBatch(cmd *cobra.Command, c *connection, flags *labelFlags, args []string, f func(context.Context, remote.Batches, batches.Ref) error) error {
	refs, err := flags.refs(cmd, args)
	if err != nil {
		return err
	}
	return c.withCluster(cmd, "node-batch", func(ctx context.Context, to remote.Cluster) error { return f(ctx, to.Batches(), refs[0]) })
}

func pauseCommand() *cobra.Command {
	return changeCommand(&cobra.Command{
		Use:   "pause ID | LABEL",
		Short: "Keep the queued runs of a batch from beginning",
		Long: `Keep the queued runs of a batch from beginning, until "tandem batch resume". Runs that have
begun go on.`,
		Example: `  tandem batch pause nightly`,
		Args:    cli.Args("ID|LABEL"),
	}, batches.Change{Paused: new(true)})
}

func resumeCommand() *cobra.Command {
	return changeCommand(&cobra.Command{
		Use:     "resume ID | LABEL",
		Short:   "Let the runs of a paused batch begin",
		Long:    `Let the queued runs of a paused batch begin. Its limit stays.`,
		Example: `  tandem batch resume nightly`,
		Args:    cli.Args("ID|LABEL"),
	}, batches.Change{Paused: new(false)})
}

// changeCommand completes cmd, so that it applies change to a batch.
func changeCommand(cmd *cobra.Command, change batches.Change) *cobra.Command {
	cmd.Long += "\n\n" + labelHelp
	c := addConnection(cmd)
	out := cli.AddOutput(cmd)
	flags := addLabelFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withBatch(cmd, c, flags, args, func(ctx context.Context, to remote.Batches, ref batches.Ref) error {
			b, err := to.Change(ctx, ref, change)
			return printBatch(cmd, out, &b, c.links, err)
		})
	}
	return cmd
}

func limitCommand() *cobra.Command {
	atOnce := new(int)
	cmd := changeCommand(&cobra.Command{
		Use:   "limit {ID | LABEL} N",
		Short: "Set how many runs of a batch may work at once",
		Long: `Let at most N queued runs of a batch work at once; 0 removes the limit. If more have begun
already, they go on.`,
		Example: `  tandem batch limit nightly 4
  tandem batch limit nightly 0`,
	}, batches.Change{AtOnce: atOnce})
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("label") {
			return cli.Args("N")(cmd, args)
		}
		return cli.Args("ID|LABEL", "N")(cmd, args)
	}
	change := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		last := len(args) - 1
		n, err := strconv.ParseUint(args[last], 10, 31)
		if err != nil {
			return cli.Errorf(cli.Usage, "give a number of runs, or 0 for no limit", "%.40q is not a limit", args[last])
		}
		*atOnce = int(n)
		return change(cmd, args[:last])
	}
	return cmd
}

// showBatch prints the batch that args name, and the silent nodes that have runs of it.
func showBatch(cmd *cobra.Command, c *connection, out *cli.Output, flags *labelFlags, args []string) error {
	refs, err := flags.refs(cmd, args)
	if err != nil {
		return err
	}
	return c.withCluster(cmd, "node-batch", func(ctx context.Context, to remote.Cluster) error {
		b, err := to.Batches().Describe(ctx, refs[0])
		if err := printBatch(cmd, out, &b, c.links, err); err != nil || b.Counts.Unknown == 0 {
			return err
		}
		q := b.Query()
		q.States, q.Limit = journal.RunUnknown, journal.MaxPage
		list, _ := to.List(ctx, q) // Without it, the counts still say that runs are unknown.
		own := slices.DeleteFunc(list.Runs, func(r journal.Run) bool { return !b.Has(&r) })
		fmt.Fprint(cmd.ErrOrStderr(), remote.SilentLines(queue.SilentNodesOf(own), asking.ForCluster(cmd)))
		return nil
	})
}

// printBatch prints b, unless it was not found because of failure.
func printBatch(cmd console, out *cli.Output, b *batches.Batch, links func() weblink.Base, failure error) error {
	if failure != nil {
		return failure
	}
	link := links().Batch(b.ID)
	if err := out.Print(cmd.OutOrStdout(), batchState{API: cli.API, Batch: *b, Link: link}); err != nil {
		return err
	}
	warnIfIncomplete(cmd, b)
	out.PrintLink(cmd.ErrOrStderr(), link)
	return nil
}

func warnIfIncomplete(cmd console, b *batches.Batch) {
	if b.Over && b.Missing > 0 {
		printLack(cmd, b)
	} else if b.Doubt != "" {
		fmt.Fprint(cmd.ErrOrStderr(), cli.Text(b.Name()+" may differ: "+b.Doubt))
	}
}

// printLack says that b lacks jobs, and how to queue them.
func printLack(cmd console, b *batches.Batch) {
	fmt.Fprintf(cmd.ErrOrStderr(), "%s is incomplete: %s\n  hint: %s\n", b.Name(), b.Lack(), cli.Named(remote.HintMissing))
}

func printBatches(cmd console, out *cli.Output, list batches.BatchList) error {
	if err := out.Print(cmd.OutOrStdout(), batchList{API: cli.API, BatchList: list}); err != nil {
		return err
	}
	if list.More {
		fmt.Fprintln(cmd.ErrOrStderr(), "there may be older batches than these; --limit lists more, and an id or a label finds any")
	}
	if list.Doubt != "" {
		fmt.Fprint(cmd.ErrOrStderr(), cli.Text("batches and runs may be missing: "+list.Doubt))
		return nil
	}
	for _, b := range list.Batches {
		if !b.Over || b.Missing == 0 { // Otherwise its row says it.
			warnIfIncomplete(cmd, &b)
		}
	}
	return nil
}

// progressOf says in one line how far b is.
func progressOf(b *batches.Batch) string {
	return fmt.Sprintf("%d/%d done: %s", b.Done, b.Total+b.Missing, b.Counts.Text())
}

// stateOf returns the state of b, with what keeps its runs from beginning.
func stateOf(b *batches.Batch) string {
	parts := []string{b.State}
	if b.Paused {
		parts = append(parts, "paused")
	}
	if b.AtOnce > 0 {
		parts = append(parts, fmt.Sprintf("%d at once", b.AtOnce))
	}
	if b.Held > 0 {
		parts = append(parts, fmt.Sprintf("%d on hold", b.Held))
	}
	if b.Missing > 0 {
		parts = append(parts, fmt.Sprintf("%d not queued", b.Missing))
	}
	return strings.Join(parts, ", ")
}

// A batchState is a batch, with the methods that package cli needs to print it.
type batchState gateway.BatchState

// Table has a line for each fact.
func (b batchState) Table() (t cli.Table) {
	add := func(name, text string, isKnown bool) {
		if isKnown {
			t.Text = append(t.Text, fmt.Sprintf("%-9s %s", name, squeeze(text)))
		}
	}
	add("batch", b.ID.String(), b.ID != identity.UUID{})
	add("label", b.Label, b.Label != "")
	add("by", b.By, b.By != "")
	add("actor", b.Actor, b.Actor != "")
	add("state", stateOf(&b.Batch), true)
	add("runs", progressOf(&b.Batch), true)
	add("repeated", strconv.Itoa(b.Repeated), b.Repeated > 0)
	add("since", cli.Moment(b.Since), true)
	add("ended", cli.Moment(b.Ended), !b.Ended.IsZero())
	return t
}

// Names returns the id, if there is one.
func (b batchState) Names() iter.Seq[string] {
	return batchList{BatchList: batches.BatchList{Batches: []batches.Batch{b.Batch}}}.Names()
}

// A batchList is a list of batches, with the methods that package cli needs to print it.
type batchList gateway.Batches

// Table has a row for each batch.
func (l batchList) Table() cli.Table {
	t := cli.Table{Header: []string{"ID", "ACTOR", "BY", "SINCE", "DONE", "RUNNING", "FAILED", "STATE", "LABEL", "ENDED", "BATCH"}, Wide: 2}
	for _, b := range l.Batches {
		t.Rows = append(t.Rows, []string{
			journal.Short(b.ID), shownName(b.Actor), squeeze(b.By), cli.Ago(time.Now(), b.Since), fmt.Sprintf("%d/%d", b.Done, b.Total+b.Missing),
			strconv.Itoa(b.Counts.Running), strconv.Itoa(b.Counts.Failed()), stateOf(&b), squeeze(b.Label), cli.Moment(b.Ended), b.ID.String(),
		})
	}
	return t
}

// Names returns the ids.
func (l batchList) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, b := range l.Batches {
			if b.ID != (identity.UUID{}) && !yield(b.ID.String()) {
				return
			}
		}
	}
}

// Items returns the batches.
func (l batchList) Items() iter.Seq[any] {
	return func(yield func(any) bool) {
		for _, b := range l.Batches {
			if !yield(b) {
				return
			}
		}
	}
}
