package main

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/gateway"
	"github.com/tandem-actors/tandem/internal/node/remote"
	"github.com/tandem-actors/tandem/journal"
)

func runsCommand() *cobra.Command {
	var q journal.RunQuery
	cmd := &cobra.Command{
		Use:   "runs",
		Short: "List runs: who started them, where, and how they ended",
		Long: `List the runs of the cluster, the newest first. A run is work that may go on while its
client is away; "node exec -d" starts one. The list also has runs that have ended, and
runs whose node has died.

"node attach", "node cancel" and "node explain" take the ids.`,
		Example: `  node runs --active
  node runs --by alice -o json`,
		Args: cli.Args(),
	}
	m, out := addMember(cmd), cli.AddOutput(cmd)
	m.addAs(cmd)
	cmd.Flags().StringVar(&q.By, "by", "", "only runs that were started under this `NAME` (default: all)")
	cmd.Flags().BoolVar(&q.Active, "active", false, "only runs that have not ended")
	cmd.Flags().IntVar(&q.Limit, "limit", 100, "how many runs to list at most")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if q.Limit < 1 {
			return cli.Errorf(cli.Usage, "give a number from 1 on", "--limit %d: out of range", q.Limit)
		}
		if err := cli.CheckNames("--as", m.name, m.realm); err != nil {
			return err
		}
		return m.withNode(cmd, "node-runs", func(ctx context.Context, n *cluster.Node) error {
			list, err := remote.Joined(n).List(ctx, q)
			if err != nil {
				return err
			}
			if err := out.Print(cmd.OutOrStdout(), runList{API: "v1", RunList: list}); err != nil || out.ForPrograms() {
				return err
			}
			if list.More {
				fmt.Fprintln(cmd.ErrOrStderr(), "there are older runs; --limit lists more")
			}
			if list.Doubt != "" {
				fmt.Fprint(cmd.ErrOrStderr(), cli.Text("runs may be missing: "+list.Doubt))
			}
			return nil
		})
	}
	return cmd
}

// A runList is a list of runs, with the methods that package cli needs to print it.
type runList gateway.Runs

// Table has a row for each run.
func (l runList) Table() cli.Table {
	t := cli.Table{Header: []string{"ID", "ACTOR", "BY", "NODE", "SINCE", "STATE", "ENDPOINT", "ATTACHED", "ENDED"}, Wide: 3}
	for _, r := range l.Runs {
		t.Rows = append(t.Rows, []string{
			journal.Short(r.ID), squeeze(r.Actor.Name), squeeze(r.By), squeeze(r.Node.Name), cli.Ago(time.Now(), r.Since), fmt.Sprintf("%.200s", squeeze(r.Verdict())),
			squeeze(r.Endpoint), strconv.Itoa(r.Attached), cli.Moment(r.Ended),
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
