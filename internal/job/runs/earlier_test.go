package runs

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

func TestIsReplaced_readsTheTextOnlyFromTheQueue(t *testing.T) {
	t.Parallel()
	const text = "replaced by run 3f2a91c4"
	user := identity.ActorID{Name: "alice", Node: identity.NodeID{Name: "gate", UUID: identity.New()}}
	for run, want := range map[journal.Run]bool{
		{Replaced: true, Reason: "other words"}: true,
		{Reason: text}:                          true,
		{Reason: text, Canceller: user}:         false,
		{Reason: "nobody was attached for 5s"}:  false,
	} {
		run.State, run.Group = journal.RunCanceled, "main"
		if got := IsReplaced(&run); got != want {
			t.Errorf("IsReplaced(%s) = %t, want %t", run.Verdict(), got, want)
		}
	}
}

func TestHasNeverBegun_readsTheFieldAndOldRecords(t *testing.T) {
	t.Parallel()
	for run, want := range map[journal.Run]bool{
		{NeverBegun: true, Reason: "other words"}:    true,
		{Reason: "never begun: its node a has died"}: true,
		{Reason: "its node a has died"}:              false,
	} {
		if got := HasNeverBegun(&run); got != want {
			t.Errorf("HasNeverBegun(%q) = %t, want %t", run.Reason, got, want)
		}
	}
}
