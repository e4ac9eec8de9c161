package dashboard

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestStepsOf_nameOnlyTheCancellerOfTheRun(t *testing.T) {
	t.Parallel()
	run := journal.Run{ID: identity.New(), Canceller: identity.ActorID{Name: "node"}}
	self, hidden := run.Event().Actor, identity.ActorID{Name: "carol"}
	steps := stepsOf(&run, []journal.Step{{By: self, For: hidden}, {Actor: self, For: hidden}})
	if len(steps) != 2 || steps[0].For.Name != "node" || steps[1].For.Name != "" {
		t.Errorf("got %+v", steps)
	}
}
