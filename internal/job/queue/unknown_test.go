package queue_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestSilentNodesOf_promisesATimeOnlyForAllRuns(t *testing.T) {
	t.Parallel()
	a := identity.NodeID{Name: "a", UUID: identity.New()}
	namesake := identity.NodeID{Name: "a", UUID: identity.New()}
	soon, late := time.Unix(1, 0), time.Unix(2, 0)
	unknown := func(n identity.NodeID, at time.Time) journal.Run {
		return journal.Run{Node: n, State: journal.RunUnknown, SettlesAt: at}
	}
	got := queue.SilentNodesOf([]journal.Run{
		unknown(a, soon), unknown(a, late), unknown(a, soon),
		{Node: a, State: journal.RunLost},
		unknown(namesake, soon), unknown(namesake, time.Time{}), unknown(namesake, late),
	})
	if want := []queue.SilentNode{{Node: a, Runs: 3, SettlesAt: late}, {Node: namesake, Runs: 3}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDescribeSilent_beginsWithNodesThatHoldUpRuns(t *testing.T) {
	t.Parallel()
	b := queue.SilentNode{Node: identity.NodeID{Name: "b", UUID: identity.New()}, Runs: 1, Behind: 2, SettlesAt: time.Unix(60, 0)}
	got := queue.DescribeSilent(append(make([]queue.SilentNode, 7), b), time.Unix(0, 0), strings.Clone)
	want := "node b is silent: 1 run is unknown, and will be settled by 1970-01-01T00:01:00Z (in 1m0s); 2 runs are held up by that; " + queue.HintSettle(b.Node)
	if len(got) != 6 || got[0] != want || strings.Contains(got[1], "settled by") || !strings.HasSuffix(got[5], ": 3") {
		t.Errorf("got %q, want first %q, no other time, and a count of 3 more", got, want)
	}
}
