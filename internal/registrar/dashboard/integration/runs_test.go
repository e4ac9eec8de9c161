package integration_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// keptRuns are the runs of a node. They have no output.
type keptRuns []journal.Run

func (k keptRuns) Runs() []journal.Run            { return slices.Clone(k) }
func (keptRuns) Output(identity.UUID, int) []byte { return nil }
func (keptRuns) TakesQueued() bool                { return false }

func (k keptRuns) RunsWith(ids []identity.UUID) []journal.Run {
	return slices.DeleteFunc(k.Runs(), func(r journal.Run) bool { return !slices.Contains(ids, r.ID) })
}

// storeRuns has the dispatcher store runs as those of n.
func storeRuns(t *testing.T, n *cluster.Node, runs ...journal.Run) {
	t.Helper()
	dispatcher, node := queue.ClientOf(n.Internal(door.Key{}).Journal()), n.ID().Node
	var ends []journal.RunRecord
	for _, run := range runs {
		run.Node = node
		record := journal.RunRecord{Run: run}
		if run.IsOver() {
			ends = append(ends, record)
			continue
		}
		var r queue.Request = &queue.Exchange{Node: node, States: []journal.RunRecord{record}}
		if run.State == journal.RunQueued {
			r = &queue.Add{Way: queue.AtNode, Record: record}
		}
		testkit.Retry(t, func() error { _, err := dispatcher.Ask(t.Context(), r); return err })
	}
	testkit.Retry(t, func() error { _, err := dispatcher.StoreEnds(t.Context(), node, ends, nil); return err })
}

// The morning after a batch, the page finds its one failure behind many newer runs. It shows the command that waits
// for them as a client, and a gateway without actors as a node.
func TestPage_listsAndFiltersRunsAndShowsClientsApart(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{})
	n := w.node("gpu-1", "ffmpeg")
	w.node("alice")
	gateway, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: "gateway-1", Join: w.NATSURL, Ring: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = gateway.Close() })
	began := time.Now().Add(-time.Hour)
	var runs keptRuns
	add := func(state, label, summary, reason string) {
		run := journal.Run{
			ID: identity.New(), Actor: identity.ActorID{Name: "ffmpeg", UUID: identity.New(), Node: n.ID().Node}, Endpoint: "run:exec",
			By: "alice", Node: n.ID().Node, Since: began, State: state, Label: label, Summary: summary, Reason: reason,
		}
		if state != journal.RunQueued {
			run.Begun = began.Add(time.Minute)
		}
		if run.IsOver() {
			run.Ended = run.Begun.Add(125 * time.Second)
		}
		runs = append(runs, run)
	}
	add(journal.RunFailed, "last night", "-i <b>café</b>.mov", "exit status 1")
	add(journal.RunRunning, "", "-i long.mov", "")
	for i := range 120 {
		add(journal.RunOK, "trailers", fmt.Sprintf("-i clip-%d.mov", i), "")
	}
	add(journal.RunQueued, "trailers", "-i next.mov", "")
	n.Internal(door.Key{}).Journal().KeepRuns(runs)
	storeRuns(t, n, runs...)

	p := open(t, w.HTTPURL)
	p.Shows("#size", "2 nodes")
	p.Shows(".figures", "1 running", "1 waiting", "1 failed")
	p.Shows("#failures tr", "last night", "ffmpeg -i <b>café</b>.mov", "alice", "failed exit status 1")
	p.Click("#menu a", "Machines")
	p.Shows("#client-list", "alice")
	p.Shows("#nodes", "gateway-1")
	p.Counts("#nodes .node", 2)

	p.Click("#menu a", "Runs")
	const rows = "#run-list tbody tr"
	p.Shows(rows+":nth-child(1)", "queued")
	p.Shows(rows+":nth-child(2)", "2 min 5 s")
	p.Counts(rows, 100)
	p.Click("#run-list a", "Older runs")
	p.Counts(rows, 23)
	filter := func(text string) {
		t.Helper()
		p.Run(`Object.assign(document.getElementById("run-filter"), { value: %q }).dispatchEvent(new Event("input"))`, text)
	}
	filter("CAFÉ alice")
	p.Counts(rows, 1)
	filter("nothing like it")
	p.Shows("#run-list", "No run matches")
	filter(`label:"last night"`)
	p.Counts(rows, 1)
	filter("batch:wrong")
	p.Shows("#run-list .problem", "not an id")
	filter("")
	p.Counts(rows, 100)
	p.Click("#run-states a", "Failed")
	p.Counts(rows, 1)
	p.Click(rows + " a")
	p.Shows("#failure", "exit status 1")
}
