package records

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func upgraded(r journal.Run) journal.Run {
	UpgradeRun(&r)
	return r
}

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
		if got := upgraded(run).Replaced; got != want {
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
		run.State = journal.RunLost
		if got := upgraded(run).NeverBegun; got != want {
			t.Errorf("HasNeverBegun(%q) = %t, want %t", run.Reason, got, want)
		}
	}
}

func TestIsLostByTime_readsTheFieldAndOldRecords(t *testing.T) {
	t.Parallel()
	for run, want := range map[journal.Run]bool{
		{State: journal.RunLost, LostByTime: true, Reason: "other words"}:   true,
		{State: journal.RunLost, Reason: "silent; it may have succeeded"}:   true,
		{State: journal.RunFailed, Reason: "silent; it may have succeeded"}: false,
		{State: journal.RunLost, Reason: "its node a has died"}:             false,
	} {
		if got := upgraded(run).LostByTime; got != want {
			t.Errorf("IsLostByTime(%s) = %t, want %t", run.Verdict(), got, want)
		}
	}
}

func TestCanceledAfter_readsTheFieldAndOldRecords(t *testing.T) {
	t.Parallel()
	for run, want := range map[journal.Run]string{
		{CanceledAfter: "tree", Reason: "other words"}:                         "tree",
		{Reason: "it has waited for batch 3f2a91c4, which has ended as error"}: "batch",
		{Reason: "requested"}: "",
	} {
		run.State = journal.RunCanceled
		if got := upgraded(run).CanceledAfter; got != want {
			t.Errorf("CanceledAfter(%q) = %q, want %q", run.Reason, got, want)
		}
	}
}
