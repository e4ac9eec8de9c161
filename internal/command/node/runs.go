package node

import (
	"context"
	"fmt"
	"iter"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

func runsCommand() *cobra.Command {
	q := journal.RunQuery{Private: true, Waits: true}
	var states []string
	var tree, batch, since, until string
	cmd := &cobra.Command{
		Use:   "runs",
		Short: "List runs: who started them, where, and how they ended",
		Long: `List the runs of the cluster, the newest first. A run is work that may go on while its
client is away; "tandem exec -d" starts one. The list also has runs that have ended, and
runs whose node has died (lost) or does not answer (unknown).
Through a gateway, only their owner and admins see the arguments.
If runs are left out or may be missing, standard error says so, with every format.

"tandem attach", "tandem wait", "tandem cancel" and "tandem explain" take the ids.`,
		Example: `  tandem runs --active
  tandem runs --state error,deadline,lost --since 12h
  tandem runs --calls --state failed
  tandem runs --by alice --label nightly -o json`,
		Args: cli.Args(),
	}
	c, out := addConnection(cmd), cli.AddOutput(cmd)
	cmd.Flags().StringVar(&q.By, "by", "", "only runs that were started under this `NAME` (default: all)")
	cmd.Flags().BoolVar(&q.Active, "active", false, "only runs that have not ended")
	cmd.Flags().StringSliceVar(&states, "state", nil, "only runs in one of these `STATES`: "+strings.Join(journal.RunStates, ", ")+"; failed is every end but ok (default: all)")
	cmd.Flags().StringVar(&q.Label, "label", "", "only runs with exactly this `TEXT` as their label (default: all)")
	cmd.Flags().StringVar(&batch, "batch", "", "only runs of the batch with this whole `ID` (default: all)")
	cmd.Flags().StringVar(&tree, "tree", "", "only the run or job with this `ID` and its descendants (default: all)")
	cmd.Flags().StringVar(&since, "since", "", "only runs that were started at this `TIME` or later: 2h or 3d ago, 2030-01-31, or '2030-01-31 18:00' (default: all)")
	cmd.Flags().StringVar(&until, "until", "", "only runs that were started before this `TIME` (default: all)")
	cmd.Flags().BoolVar(&q.Calls, "calls", false, "also list failed calls: work whose client has waited for it")
	cmd.Flags().IntVar(&q.Limit, "limit", 100, "how many runs to list at most; --batch alone lists all")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := parseFilters(&q, states, batch, since, until); err != nil {
			return err
		}
		if cmd.Flags().Changed("tree") && !journal.IsID(tree) {
			return notARun(tree)
		}
		if batch != "" && !cmd.Flags().Changed("limit") {
			q.Limit = math.MaxInt32
		}
		return c.withCluster(cmd, "node-runs", func(ctx context.Context, to remote.Cluster) (err error) {
			if tree != "" {
				if q.Tree, err = remote.WholeID(ctx, to, tree); err != nil {
					return err
				}
			}
			list, retries, err := to.ListWithRetries(ctx, q)
			if err != nil {
				return err
			}
			if err := out.Print(cmd.OutOrStdout(), runList(api.RunsOf(list, retries))); err != nil {
				return err
			}
			fmt.Fprint(cmd.ErrOrStderr(), remote.Omissions(&list, q.Batch))
			fmt.Fprint(cmd.ErrOrStderr(), remote.SilentLines(queue.SilentNodesOf(list.Runs), asking.ForCluster(cmd)))
			return nil
		})
	}
	return cmd
}

// parseFilters completes q with the texts of flags, and checks it.
func parseFilters(q *journal.RunQuery, states []string, batch, since, until string) (err error) {
	if q.Limit < 1 {
		return cli.Errorf(cli.Usage, "give a number from 1 on", "--limit %d: out of range", q.Limit)
	}
	if q.States, err = runs.ParseStates(strings.Join(states, ",")); err != nil {
		return cli.Errorf(cli.Usage, "separate several with commas", "--state: %w", err)
	}
	if batch != "" && q.Batch.UnmarshalText([]byte(batch)) != nil {
		return cli.Errorf(cli.Usage, "tandem runs -o wide shows it", "--batch %.64q: not the whole id of a batch", batch)
	}
	now := time.Now()
	if q.Since, err = parseTime("--since", since, now); err == nil {
		q.Until, err = parseTime("--until", until, now)
	}
	return err
}

// timeLayouts are the forms of a time. Those without a zone are in local time.
var timeLayouts = []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateTime, "2006-01-02 15:04", time.DateOnly}

// parseTime reads the value of flag: a time, or how long before now it was. An empty text is the zero time.
func parseTime(flag, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if ago, err := duration.Parse(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	if t, ok := parseMoment(text, now.Location()); ok {
		return t, nil
	}
	return time.Time{}, cli.Errorf(cli.Usage, "give how long ago, like 90m or 3d, or a time like 2030-01-31 or '2030-01-31 18:00'", "%s %.40q: not a time", flag, text)
}

// parseMoment reads a time in one of timeLayouts.
func parseMoment(text string, local *time.Location) (_ time.Time, ok bool) {
	for _, layout := range timeLayouts {
		if t, err := time.ParseInLocation(layout, text, local); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// A runList is a list of runs, with the methods that package cli needs to print it.
type runList api.Runs

// Table has a row for each run.
func (l runList) Table() cli.Table {
	t := cli.Table{Header: []string{"ID", "ACTOR", "BY", "NODE", "SINCE", "STATE", "LABEL", "ARGUMENTS", "ENDPOINT", "ATTACHED", "ENDED", "BATCH", "PRIORITY", "GROUP", "PARENT", "UNIQUE", "SCHEDULE"}, Wide: 9}
	for _, r := range l.Runs {
		var batch, parent string
		if r.Parent != (identity.UUID{}) {
			parent = journal.Short(r.Parent)
		}
		if r.Batch != (identity.UUID{}) {
			batch = r.Batch.String()
		}
		state := fmt.Sprintf("%.200s%s", shownText(r.Verdict()), remote.Details(&r.Run, time.Now()))
		if r.RetriedAs != (identity.UUID{}) {
			state += " (retried as " + journal.Short(r.RetriedAs) + ")"
		}
		t.Rows = append(t.Rows, []string{
			journal.Short(r.ID), shownName(r.Actor.Name), shownText(r.By), squeeze(r.Node.Name), cli.Ago(time.Now(), r.Since), state,
			squeeze(r.Label), squeeze(r.Summary), squeeze(r.Endpoint), strconv.Itoa(r.Attached), cli.Moment(r.Ended), batch,
			strconv.Itoa(r.Priority), squeeze(r.Group), parent, squeeze(r.Unique), squeeze(r.Schedule),
		})
	}
	return t
}

// Names returns the ids.
func (l runList) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, r := range l.Runs {
			if !yield(r.ID.String()) {
				return
			}
		}
	}
}

// Items returns the runs.
func (l runList) Items() iter.Seq[any] {
	return func(yield func(any) bool) {
		for _, r := range l.Runs {
			if !yield(r) {
				return
			}
		}
	}
}
