package viewer

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestExplanationFor_showsOnlyWhatConcernsTheOwner(t *testing.T) {
	t.Parallel()
	ann, bob := identity.ActorID{Name: "ann/x"}, identity.ActorID{Name: "annie"}
	for name, tt := range map[string]struct {
		x                journal.Explanation
		isSeen, withPath bool
	}{
		"own run, own cancel":        {journal.Explanation{Of: "run", Opener: ann, Origin: ann}, true, true},
		"own run, other cancel":      {journal.Explanation{Of: "run", Opener: ann, Origin: bob}, true, false},
		"other run":                  {journal.Explanation{Of: "run", Opener: bob, Actor: ann, Origin: ann}, false, false},
		"batch of several owners":    {journal.Explanation{Of: "batch", Origin: ann}, false, false},
		"trace that anybody can use": {journal.Explanation{Of: "trace", Origin: ann}, false, false},
		"own request":                {journal.Explanation{Of: "actor", Actor: ann, Origin: bob}, true, false},
		"own cancel":                 {journal.Explanation{Of: "cancel", Origin: ann, Cancels: []journal.Cancel{{Canceller: bob}}}, true, true},
		"other cancel":               {journal.Explanation{Of: "cancel", Origin: bob}, false, false},
	} {
		tt.x.Path, tt.x.Contexts = make([]journal.Step, 1), 1
		x := ExplanationFor("ann", &tt.x)
		if (x != nil) != tt.isSeen || x != nil && (len(x.Path)+x.Contexts > 0 != tt.withPath || len(x.Cancels) > 0) {
			t.Errorf("%s: got %+v", name, x)
		}
	}
}
