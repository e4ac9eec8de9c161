package runs

import (
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestOwnTargets_ignoresTheWorkOfOthers(t *testing.T) {
	t.Parallel()
	ids := []identity.UUID{{1}, {2}, {3}}
	owners := map[string]string{ids[0].String(): "ann", ids[1].String(): "bob", ids[2].String(): "bob"}
	locate := func(whole string) ([]journal.Target, error) {
		return []journal.Target{{Opener: identity.ActorID{Name: owners[whole]}}}, nil
	}
	several := &journal.AmbiguousError{IDs: ids, Matches: []string{"request ann1", "request bob1", "context bob2"}}
	for owner, want := range map[string]int{"ann": 1, "eve": 0} {
		if targets, err := OwnTargets(owner, nil, several, locate); err != nil || len(targets) != want {
			t.Errorf("%s gets %v, %v; want %d targets", owner, targets, err, want)
		}
	}
	if _, err := OwnTargets("bob", nil, several, locate); !errors.As(err, new(*journal.AmbiguousError)) || strings.Contains(err.Error(), "ann") {
		t.Errorf("bob gets %v, want only his own ids", err)
	}
}

// Clients choose ids, so the jobs of several owners may share even a whole one.
func TestOwnTargets_hidesAWholeIDThatOthersShare(t *testing.T) {
	t.Parallel()
	shared := &journal.AmbiguousError{IDs: []identity.UUID{{1}, {1}}, Matches: []string{"request of ann", "context of bob"}}
	locate := func(string) ([]journal.Target, error) { return nil, shared }
	if targets, err := OwnTargets("eve", nil, shared, locate); err != nil || len(targets) != 0 {
		t.Errorf("eve gets %v, %v; want what an unknown id gives", targets, err)
	}
}
