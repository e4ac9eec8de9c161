package journal

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/identity"
)

// However runs lie on nodes, and however few fit into a message, a list has the newest, each once.
func TestRunQuery_listsEachRunOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes := []identity.NodeID{{UUID: identity.New()}, {UUID: identity.New()}, {UUID: identity.New()}} // The last is gone.
		var past pastRuns
		var want []identity.UUID
		on := make([][]Run, len(nodes))
		for i, n := range rapid.SliceOfN(rapid.IntRange(0, 2), 0, 40).Draw(t, "nodes") {
			r := Run{ID: identity.UUID{byte(i + 1)}, Node: nodes[n], State: RunRunning}
			on[n], want = append(on[n], r), slices.Insert(want, 0, r.ID)
			past.put(r)
		}
		q := RunQuery{Limit: rapid.IntRange(1, 50).Draw(t, "limit")}
		list, _ := q.List(func(q RunQuery) (RunList, error) {
			var answers []*batch
			for i, n := range nodes[:2] {
				page := q.Page(slices.Clone(on[i]))
				for range rapid.IntRange(0, 3).Draw(t, "halvings") {
					page.halve()
				}
				answers = append(answers, &batch{Node: n, Runs: &page})
			}
			return q.merge(past.find(&q), answers, nil, ""), nil
		})
		if !slices.EqualFunc(list.Runs, want[:min(len(want), q.Limit)], func(r Run, id identity.UUID) bool { return r.ID == id }) || list.More != (len(want) > q.Limit) {
			t.Fatalf("of %d runs, got %+v", len(want), list)
		}
	})
}

func TestRunQuery_silenceIsNotDeath(t *testing.T) {
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	for _, tt := range []struct {
		last   string
		silent []identity.NodeID
		doubt  string
		want   string
	}{
		{RunRunning, nil, "", RunLost},
		{RunRunning, []identity.NodeID{node}, "", RunUnknown},
		{RunRunning, nil, "it has just started", RunUnknown},
		{RunCanceled, nil, "", RunCanceled},
	} {
		page := (&RunQuery{Limit: 1}).merge([]Run{{ID: identity.New(), Node: node, State: tt.last}}, nil, tt.silent, tt.doubt)
		if page.Runs[0].State != tt.want || (page.Doubt != "") != (tt.want == RunUnknown) {
			t.Errorf("%+v: got %+v", tt, page)
		}
	}
}

func TestPastRuns_forgetsEndedRunsFirst(t *testing.T) {
	var past pastRuns
	past.put(Run{ID: identity.New(), State: RunRunning})
	for range 2 * maxRuns {
		id := identity.New()
		past.put(Run{ID: id, State: RunOK})
		past.put(Run{ID: id, State: RunRunning}) // Events that were missed come later.
	}
	if active := past.find(&RunQuery{Active: true}); len(active) != 1 || len(past.all) > maxRuns {
		t.Errorf("%d of %d runs are active", len(active), len(past.all))
	}
}
