package machines

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

func TestRights_aMachineGetsNoListOfFailedCalls(t *testing.T) {
	t.Parallel()
	id := identity.New()
	for q, want := range map[journal.RunQuery]bool{
		{Calls: true}: false, {Calls: true, Tree: id}: false, {Calls: true, ID: journal.Short(id)}: false, {Calls: true, ID: id.String()}: true,
	} {
		if got := allowsHistory(&historyQuestion{Runs: &q}); got != want {
			t.Errorf("allowsHistory(%+v) = %v, want %v", q, got, want)
		}
	}
}
