package node

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

func psCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ps",
		Short: "List the jobs and runs that run or wait now",
		Long: `List the jobs and runs that run now, on all nodes, and then those that wait for a worker.
The oldest come first. A job ends with its client, and a run may go on without it. If some
are left out or may be missing, standard error says so, with every format.

A job that waits for a worker is "waiting", and such a run is "queued". Canceled work that
still cleans up is "canceling". A run whose node does not answer is "unknown". Only runs
show a label and arguments. Work that a Go program starts has no id while it waits.
The state of a run also shows its attempt, why it waits, and its progress.

"tandem cancel" and "tandem explain" take the ids, and "tandem logs" takes those of runs.
"tandem runs" also lists runs that have ended.`,
		Example: `  tandem ps
  tandem ps --by alice -o wide
  tandem cancel $(tandem ps -o name --by alice)`,
		Args: cli.Args(),
	}
	c := addConnection(cmd)
	out := cli.AddOutput(cmd)
	var q listing.Query
	cmd.Flags().StringVar(&q.By, "by", "", "only work that was started under this `NAME` (default: all)")
	cmd.Flags().IntVar(&q.Limit, "limit", 100, "how many to list at most")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case q.Limit < 1 || q.Limit > remote.MaxJobs:
			return cli.Errorf(cli.Usage, fmt.Sprintf("give a number from 1 to %d", remote.MaxJobs), "--limit %d: out of range", q.Limit)
		case q.By == "" && cmd.Flags().Changed("by"): // A script may go on to cancel all that is listed.
			return cli.Errorf(cli.Usage, "give a name, like --by alice", "--by: empty")
		}
		if err := usererr.CheckNames("--by", q.By, c.Realm); err != nil {
			return err
		}
		return c.withCluster(cmd, "node-ps", func(ctx context.Context, to remote.Cluster) error {
			list, err := to.Jobs(ctx, q)
			if err != nil {
				return err
			}
			if err := out.Print(cmd.OutOrStdout(), jobList{API: cli.API, List: list}); err != nil {
				return err
			}
			fmt.Fprint(cmd.ErrOrStderr(), omittedJobs(list, q.Limit))
			return nil
		})
	}
	return cmd
}

// withQuiet gives ps the flag -q of the program node.
func withQuiet(ps *cobra.Command) *cobra.Command {
	quiet := ps.Flags().BoolP("quiet", "q", false, "print only the ids, as -o name does")
	ps.PreRunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case !*quiet:
			return nil
		case cmd.Flags().Changed("output"):
			return cli.Errorf(cli.Usage, "leave out one of them", "both -q and -o")
		}
		return cmd.Flags().Set("output", "name")
	}
	return ps
}

// omittedJobs returns the lines that say what list lacks or may lack.
func omittedJobs(list listing.List, limit int) (lines string) {
	switch {
	case list.More && len(list.Jobs) == limit:
		lines = fmt.Sprintf("there are more than these %d; --limit lists more\n", limit)
	case list.More:
		lines = fmt.Sprintf("there are more than these %d, which is all that one answer holds; --by selects those of one owner\n", len(list.Jobs))
	}
	if list.Doubt != "" {
		lines += cli.Text("jobs may be missing: " + list.Doubt)
	}
	return lines
}

// A jobList is a list of jobs, with the methods that package cli needs to print it.
type jobList gateway.ActiveJobs

// Table has a row for each job.
func (l jobList) Table() cli.Table {
	t := cli.Table{Header: []string{"ID", "KIND", "ACTOR", "BY", "NODE", "SINCE", "STATE", "LABEL", "ARGUMENTS", "ENDPOINT", "BATCH", "PRIORITY", "GROUP"}, Wide: 4}
	for _, j := range l.Jobs {
		var id, batch, priority string
		if j.ID != (identity.UUID{}) {
			id = journal.Short(j.ID)
		}
		if j.Batch != (identity.UUID{}) {
			batch = j.Batch.String()
		}
		if j.Kind == listing.KindRun {
			priority = strconv.Itoa(j.Priority)
		}
		state := j.State
		if j.Reason != "" {
			state = fmt.Sprintf("%s: %.200s", state, squeeze(j.Reason))
		}
		run := journal.Run{State: j.State, Attempt: j.Attempt, Retries: j.Retries, NotBefore: j.NotBefore, After: j.After, Progress: j.Progress, Waits: j.Waits}
		state += remote.Details(&run, time.Now())
		t.Rows = append(t.Rows, []string{
			id, j.Kind, shownName(j.Actor), shownText(j.By), squeeze(j.Node), cli.Ago(time.Now(), j.Since), state,
			squeeze(j.Label), squeeze(j.Summary), squeeze(j.Endpoint), batch, priority, squeeze(j.Group),
		})
	}
	return t
}

// Names returns the ids.
func (l jobList) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, j := range l.Jobs {
			if j.ID != (identity.UUID{}) && !yield(j.ID.String()) {
				return
			}
		}
	}
}

// Items returns the jobs.
func (l jobList) Items() iter.Seq[any] {
	return func(yield func(any) bool) {
		for _, j := range l.Jobs {
			if !yield(j) {
				return
			}
		}
	}
}
