package lookup

import (
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

func TestDetailReader_countsOnlyDescendantsThatTheClientSees(t *testing.T) {
	t.Parallel()
	root := journal.Run{ID: identity.New(), By: "ann", State: journal.RunOK, Schedule: "nightly"}
	all := []journal.Run{root}
	for _, by := range []string{"ann", "bob"} {
		all = append(all, journal.Run{
			ID: identity.New(), By: by, Parent: root.ID, Ancestors: journal.Lineage("").With(root.ID),
			State: journal.RunCanceled, Canceller: identity.ActorID{Name: by}, Reason: by,
		})
	}
	for sees, want := range map[string]int{"": 2, "ann": 1} {
		r := DetailReader{Rights: Rights{Sees: sees}, List: Resolver{History: fixedHistory{runs: all}}.list}
		if d, err := r.Read(t.Context(), root.Explain()); err != nil || len(d.DescendantCancels) != want || d.Schedule != "nightly" {
			t.Errorf("%q gets %+v, %v", sees, d, err)
		}
	}
}

func TestDetailReader_saysIfTheRunMayBeMissing(t *testing.T) {
	t.Parallel()
	run := journal.Run{ID: identity.New(), State: journal.RunOK}
	r := DetailReader{List: Resolver{History: fixedHistory{doubt: "it is catching up"}}.list}
	if _, err := r.Read(t.Context(), run.Explain()); !errors.As(err, new(*uncertain.Error)) {
		t.Errorf("got %v", err)
	}
}
