package node

import (
	"cmp"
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
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/journal"
)

func failuresCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "failures [GROUP]",
		Short: "Group failed runs and calls by function, cause and machine",
		Long: `Group the runs, earlier attempts and calls that failed, timed out or were lost in the last day,
and the runs that a drain has ended for good. With the id of a GROUP, list its newest runs.

OPEN counts failed calls, and the runs that nobody has retried. HERE says how many of the
function's runs failed on that machine, for any cause, and ELSEWHERE on the other machines.
Standard error names the machines and schedules that need attention, and says if the list is
incomplete.`,
		Example: `  tandem failures
  tandem failures --machine gpu-2 --since 3d
  tandem failures 9f2c41d07ab3 -o json`,
		Args: cli.OptionalArg("GROUP"),
	}
	c, out := addConnection(cmd), cli.AddOutput(cmd)
	parse := addFailureFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		q, err := parse(args)
		if err != nil {
			return err
		}
		return c.withCluster(cmd, "node-failures", func(ctx context.Context, to remote.Cluster) error {
			report, err := to.Batches().Failures(ctx, q)
			if err != nil {
				return err
			}
			return printFailures(cmd, out, &report, q.Group)
		})
	}
	cmd.AddCommand(retryFailuresCommand())
	return cmd
}

const hintFailures = "list the groups with: tandem failures; give the same --since and token here"

// addFailureFlags adds the flags that select failures. parse returns the query for them, and for the group in args.
func addFailureFlags(cmd *cobra.Command) (parse func(args []string) (failures.Query, error)) {
	var q failures.Query
	f := cmd.Flags()
	f.StringVar(&q.By, "by", "", "only work that was started under this `NAME` (default: all)")
	f.StringVar(&q.Pool, "pool", "", "only the pool, actor or kind of entity with this `NAME` (default: all)")
	f.StringVar(&q.Function, "function", "", "only the function with this `NAME`, or POOL/NAME (default: all)")
	f.StringVar(&q.Machine, "machine", "", "only failures on the machine or node with this `NAME` (default: all)")
	f.StringVar(&q.Schedule, "schedule", "", "only runs of the schedule with this `NAME` (default: all)")
	since := f.String("since", "24h", "only work that ended at this `TIME` or later: 2h or 3d ago, 2030-01-31, or '2030-01-31 18:00'")
	until := f.String("until", "", "only work that was started before this `TIME` (default: all)")
	return func(args []string) (_ failures.Query, err error) {
		// An unset shell variable must not widen a retry.
		for _, name := range []string{"by", "pool", "function", "machine", "schedule", "since", "until"} {
			if f.Changed(name) && f.Lookup(name).Value.String() == "" {
				return q, cli.Errorf(cli.Usage, "give a value, or leave the flag out", "--%s: empty", name)
			}
		}
		if len(args) > 0 {
			if q.Group = strings.ToLower(args[0]); !journal.IsID(q.Group) {
				return q, cli.Errorf(cli.Usage, hintFailures, "%.40q is not the id of a group", q.Group)
			}
		}
		if pool, function, ok := strings.Cut(q.Function, "/"); ok && cmp.Or(q.Pool, pool) == pool {
			if pool == "" || function == "" {
				return q, cli.Errorf(cli.Usage, "give NAME or POOL/NAME", "--function %.40q: a name is empty", q.Function)
			}
			q.Pool, q.Function = pool, function
		}
		if q.Since, err = parseTime("--since", *since, time.Now()); err == nil {
			q.Until, err = parseTime("--until", *until, time.Now())
		}
		return q, err
	}
}

func printFailures(cmd console, out *cli.Output, r *failures.Report, group string) error {
	if group != "" && r.Total == 0 && r.Doubt == "" {
		return cli.Errorf(cli.NotFound, hintFailures, "no failure is in group %s", group)
	}
	if err := out.Print(cmd.OutOrStdout(), failureList{gateway.Failures{API: cli.API, Report: *r}, group != ""}); err != nil {
		return err
	}
	w := cmd.ErrOrStderr()
	for _, a := range r.Attention {
		fmt.Fprint(w, cli.Text(squeeze(fmt.Sprintf("%s %s needs attention: %s", a.Kind, cmp.Or(a.Machine, a.Schedule), a.Text))))
	}
	if r.Others > 0 {
		fmt.Fprintf(w, "failures in other groups: %d; --function or --machine finds them\n", r.Others)
	}
	if r.Doubt != "" {
		fmt.Fprint(w, cli.Text("this may be incomplete: "+r.Doubt))
	}
	return nil
}

// whyNoRetry returns the error for a group in which a retry has found no run. r is the report of that group.
func whyNoRetry(group string, r *failures.Report) error {
	switch {
	case r.Total > 0:
		return cli.Errorf(cli.NotFound, hintFailures, "group %s has no run that you can retry; calls and earlier attempts are never retried", group)
	case r.Doubt != "":
		return cli.Errorf(cli.NotFound, hintFailures, "found no group with the id %s, but %s", group, r.Doubt)
	}
	return cli.Errorf(cli.NotFound, hintFailures, "no group has the id %s", group)
}

// A failureList is a report, with the methods that package cli needs to print it.
type failureList struct {
	gateway.Failures
	isOneGroup bool
}

// Table has a row for each group, or for each example of the one group.
func (l failureList) Table() cli.Table {
	if l.isOneGroup && len(l.Groups) == 1 {
		return examplesOf(l.Groups[0])
	}
	t := cli.Table{Header: []string{"GROUP", "FUNCTION", "MACHINE", "COUNT", "OPEN", "HERE", "ELSEWHERE", "LAST", "CAUSE", "STATE", "CALLS", "ATTEMPTS", "RETRIED"}, Wide: 4}
	for _, g := range l.Groups {
		t.Rows = append(t.Rows, []string{
			g.ID, squeeze(g.Path()), squeeze(g.Machine), strconv.Itoa(g.Count), strconv.Itoa(g.Open), l.rate(g, true), l.rate(g, false),
			cli.Ago(time.Now(), g.Last), squeeze(cmp.Or(g.Error, g.State)), g.State, strconv.Itoa(g.Calls), strconv.Itoa(g.Attempts), strconv.Itoa(g.Retried),
		})
	}
	return t
}

// rate says how many runs of the function of g failed on the machine of g, or on the others.
func (l failureList) rate(g *failures.Group, isHere bool) string {
	failed, ended := 0, 0
	for _, f := range l.Functions {
		for _, m := range f.Machines {
			if f.Name == g.Name && m.Machine != "" && isHere == (m.Machine == g.Machine) {
				failed, ended = failed+m.Failed, ended+m.Ended
			}
		}
	}
	if ended == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d", failed, ended)
}

func examplesOf(g *failures.Group) cli.Table {
	t := cli.Table{Header: []string{"ID", "BY", "ENDED", "RETRY", "STATE", "ARGUMENTS"}}
	for _, r := range g.Runs {
		var retry string
		if r.RetriedAs != (identity.UUID{}) {
			retry = journal.Short(r.RetriedAs)
		}
		state := fmt.Sprintf("%.200s%s", shownText(r.Verdict()), remote.Details(&r.Run, time.Now()))
		t.Rows = append(t.Rows, []string{journal.Short(r.ID), shownText(r.By), cli.Moment(r.Ended), retry, state, squeeze(r.Summary)})
	}
	return t
}

// Names returns the ids of the groups.
func (l failureList) Names() iter.Seq[string] {
	var ids []string
	for _, g := range l.Groups {
		ids = append(ids, g.ID)
	}
	return slices.Values(ids)
}

// Items returns the groups.
func (l failureList) Items() iter.Seq[any] {
	var all []any
	for _, g := range l.Groups {
		all = append(all, g)
	}
	return slices.Values(all)
}

func retryFailuresCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "retry [GROUP]",
		Short: "Queue the failed runs of a group, a function or a machine again",
		Long: `Queue a new run for each failed run that GROUP and the flags select. The new run has the same
request, batch and owner, and names the old one. A run that another one repeats is left
alone, so the command can be repeated. A new run that fails is a new failure.

Runs that were lost while they may have worked need --also lost. Only its caller can repeat a
call. A run that cannot be repeated as it was is skipped and named, and the exit code is 1.`,
		Example: `  tandem failures retry 9f2c41d07ab3
  tandem failures retry --machine gpu-2 --dry-run`,
		Args: cli.OptionalArg("GROUP"),
	}
	var r batches.Retry
	c, out := addConnection(cmd), cli.AddOutput(cmd)
	parse, parseRetry := addFailureFlags(cmd), addBulkRetryFlags(cmd, &r, batches.AlsoLost)
	all := cmd.Flags().Bool("all", false, "retry all failed runs of that time")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		q, err := parse(args)
		if err != nil {
			return err
		}
		if err := parseRetry(); err != nil {
			return err
		}
		if q.Filter == (failures.Filter{}) && !*all {
			return cli.Errorf(cli.Usage, "give a group, a flag such as --machine, or --all", "no failures are selected")
		}
		return c.withCluster(cmd, "node-failures", func(ctx context.Context, to remote.Cluster) error {
			result, err := to.Batches().RetryFailures(ctx, q, r)
			if err != nil {
				return err
			}
			if q.Group != "" && result.Matched == 0 {
				report, err := to.Batches().Failures(ctx, q)
				return cmp.Or(err, whyNoRetry(q.Group, &report))
			}
			if err := out.Print(cmd.OutOrStdout(), retriedFailures{gateway.RetriedFailures{API: cli.API, Retried: result}, r.DryRun}); err != nil {
				return err
			}
			if result.Doubt != "" {
				fmt.Fprint(cmd.ErrOrStderr(), cli.Text(result.Doubt))
			}
			const hint = "otherwise start the work again with tandem exec"
			return reportSkipped(cmd, &result.Outcome, hint)
		})
	}
	return cmd
}

// A retriedFailures is the result of a retry, with the methods that package cli needs to print it.
type retriedFailures struct {
	gateway.RetriedFailures
	isDry bool
}

// Table is one line.
func (r retriedFailures) Table() cli.Table { return retryLine(&r.Outcome, "", r.isDry) }

// Names returns nothing, because the answer does not list the new runs.
func (retriedFailures) Names() iter.Seq[string] { return func(func(string) bool) {} }
