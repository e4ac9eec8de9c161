package node

import (
	"context"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
)

func TestExplain_namesTheSchedule(t *testing.T) {
	t.Parallel()
	run := journal.Run{ID: identity.New(), State: journal.RunOK, Schedule: "nightly"}
	var x explained
	x.Explanation = *run.Explain()
	x.Details = recordsOf(run).Details(t.Context(), &x.Explanation)
	if text := strings.Join(x.Table().Text, "\n"); !strings.Contains(text, "started by the schedule nightly") {
		t.Errorf("got\n%s", text)
	}
}

func TestExplain_saysWhoCanceledDescendants(t *testing.T) {
	t.Parallel()
	for _, state := range []string{journal.RunOK, journal.RunCanceled} {
		omar := identity.ActorID{Name: "omar", UUID: identity.New(), Node: identity.NodeID{Name: "n"}}
		root := journal.Run{ID: identity.New(), Parent: identity.New(), State: state, Canceller: omar, Reason: "stop"}
		below := journal.Lineage("").With(root.ID)
		all := []journal.Run{
			root,
			{ID: identity.New(), Parent: root.ID, Ancestors: below, State: journal.RunOK},
			{ID: identity.New(), Parent: root.ID, Ancestors: below, State: journal.RunCanceled, Canceller: omar, Reason: "stop"},
			{ID: identity.New(), Parent: root.ID, Ancestors: below, State: journal.RunCanceled, Canceller: omar, Reason: "stop"},
			{ID: identity.New(), Parent: root.Parent, State: journal.RunCanceled, Canceller: omar, Reason: "stop"},
		}
		var x explained
		x.Explanation = *root.Explain()
		x.Details = recordsOf(all...).Details(t.Context(), &x.Explanation)
		want := "\n\n2 descendants were canceled by omar@n: stop\nlist them with: node runs --state canceled --tree " + root.ID.String()
		if text := strings.Join(x.Table().Text, "\n"); !strings.HasSuffix(text, want) {
			t.Errorf("got\n%s", text)
		}
	}
}

// recordsOf returns records with these runs, of which the first is the one to explain.
func recordsOf(all ...journal.Run) lookup.Records {
	return lookup.Records{
		Run:  func(context.Context, string) (journal.Run, error) { return all[0], nil },
		Call: func(context.Context, string) (*journal.Run, *runs.Failure) { return nil, nil },
		List: func(_ context.Context, q journal.RunQuery) (journal.RunList, error) { return q.Page(all), nil },
	}
}
