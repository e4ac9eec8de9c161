package node

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

func queueCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "queue",
		Short: "Show how many runs wait for each pool, and for how long",
		Long: `Show the queue of each name for which runs are accepted, even if no pool has that name now.

WAITING runs have not begun. Those that are READY need only a worker. The others wait for
their group or batch, are not due, or are HELD after a restore. FAILING names the nodes that
get few runs, because theirs fail where those of other nodes do not. With -o wide, UNKNOWN
counts the running runs whose nodes do not answer, and BEHIND the runs that these hold up.
LATER counts the runs that are not due: they wait for a time, or for the end of other runs.

--functions shows a row for each function of a pool, a Go actor or a kind of entities.
OLDEST is how long its oldest due run has waited, and OLDEST-READY the longest that a run
has needed only a worker. A delayed run or a retry counts from the start of the minute in
which it became due. If there are too many functions, _OTHER adds up the rest.

Standard error says what needs an operator. It names silent nodes, and says when their
runs will be settled. Through a gateway, the token needs the scope observe.
"tandem runs --state queued" lists the runs themselves.`,
		Example: `  tandem queue
  tandem queue --functions
  tandem queue -o json | jq '.queues[] | select(.actors == 0 and .ready > 0) | .actor'`,
		Args: cli.Args(),
	}
	c, out := addConnection(cmd), cli.AddOutput(cmd)
	byFunction := cmd.Flags().Bool("functions", false, "show a row for each function")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.withCluster(cmd, "node-queue", func(ctx context.Context, to remote.Cluster) error {
			status, err := to.Queues(ctx)
			if err != nil {
				return err
			}
			if err := out.Print(cmd.OutOrStdout(), listQueues(status, *byFunction)); err != nil {
				return err
			}
			for _, problem := range status.Problems() {
				fmt.Fprintln(cmd.ErrOrStderr(), strings.Map(cli.Printable, cli.Named(problem)))
			}
			fmt.Fprint(cmd.ErrOrStderr(), remote.SilentLines(status.Silent, asking.ForCluster(cmd)))
			return nil
		})
	}
	cmd.AddCommand(releaseCommand())
	return cmd
}

// listQueues returns status for printing.
func listQueues(status queue.Status, byFunction bool) cli.Tabular {
	list := queueList{API: cli.API, Status: status}
	if byFunction {
		return functionQueueList(list)
	}
	return list
}

// A queueList describes the queues, with the methods that package cli needs to print it.
type queueList api.Queues

// Table has a row for each name.
func (l queueList) Table() cli.Table {
	t := cli.Table{Header: []string{"ACTOR", "WAITING", "READY", "HELD", "RUNNING", "OLDEST", "POOLS", "FAILING", "SINCE", "UNKNOWN", "BEHIND", "LATER"}, Wide: 4}
	for _, q := range l.Queues {
		t.Rows = append(t.Rows, []string{
			squeeze(q.Actor), strconv.Itoa(q.Waiting), strconv.Itoa(q.Ready), strconv.Itoa(q.Held), strconv.Itoa(q.Running),
			cli.Ago(time.Now(), q.Oldest), strconv.Itoa(q.Actors), squeeze(strings.Join(q.Failing, ",")), cli.Moment(q.Oldest),
			strconv.Itoa(q.Unknown), strconv.Itoa(q.Behind), strconv.Itoa(q.Later),
		})
	}
	return t
}

// Names returns the names of the queues.
func (l queueList) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, q := range l.Queues {
			if !yield(q.Actor) {
				return
			}
		}
	}
}

// Items returns the queues.
func (l queueList) Items() iter.Seq[any] {
	return func(yield func(any) bool) {
		for _, q := range l.Queues {
			if !yield(q) {
				return
			}
		}
	}
}

// describeQueue returns the line of top for one queue.
func describeQueue(q *queue.Queue, now time.Time) string {
	wait := "queued runs wait"
	if q.Waiting == 1 {
		wait = "queued run waits"
	}
	line := fmt.Sprintf("%s  %d %s", squeeze(q.Actor), q.Waiting, wait)
	if q.Waiting > q.Later {
		line += fmt.Sprintf(", the oldest for %v", q.Age(now).Round(time.Second))
	}
	if q.Later > 0 {
		line += fmt.Sprintf(", %d not due", q.Later)
	}
	if n := q.Waiting - q.Ready - q.Held - q.Later; n > 0 {
		line += fmt.Sprintf(", %d for their group or batch", n)
	}
	if q.Running > 0 {
		line += fmt.Sprintf(", %d running", q.Running)
	}
	if q.Unknown > 0 {
		line += fmt.Sprintf(", %d of them UNKNOWN", q.Unknown)
	}
	if q.Held > 0 {
		line += fmt.Sprintf(", %d ON HOLD", q.Held)
	}
	if q.Actors == 0 {
		line += ", NO POOL"
	}
	if len(q.Unserved) > 0 {
		line += ", NO POOL TAKES SOME"
	}
	if len(q.Failing) > 0 {
		line += ", FAILING on " + squeeze(strings.Join(q.Failing, ", "))
	}
	return line
}

// describeSilent returns the lines of top for a node with unknown runs. Top cuts lines, so these fit into 80 columns.
func describeSilent(n *queue.SilentNode, now time.Time) []string {
	left := max(0, n.SettlesAt.Sub(now)).Round(time.Second)
	return []string{
		fmt.Sprintf("%s  SILENT, unknown runs: %d, held up: %d", squeeze(n.Node.Name), n.Runs, n.Behind),
		fmt.Sprintf("  settled in %v; if that machine is off, an admin can do it now with:", left),
		"    " + cli.Named(`tandem evict --dead --reason gone \`),
		"      " + n.Node.UUID.String(),
	}
}
