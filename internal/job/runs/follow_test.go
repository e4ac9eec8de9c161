package runs

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestFollower_knowsAnUndeliveredRunByTheTypeOfTheError(t *testing.T) {
	t.Parallel()
	f := follower{run: journal.Run{ID: identity.New(), Stored: true}, mayReattach: true}
	unknown := &UnknownError{ID: f.run.ID.String()}
	reworded := &UnknownError{ID: unknown.ID, Oldest: time.Now()}
	manager := identity.ActorID{Name: Service, UUID: identity.New(), Node: identity.NodeID{Name: "a", UUID: identity.New()}}
	for sent, want := range map[error]bool{unknown: true, reworded: true, errors.New(unknown.Error()): false} {
		received, err := fault.Unmarshal(fault.Marshal(sent, manager))
		if err != nil {
			t.Fatal(err)
		}
		if got := f.isUndelivered(received); got != want {
			t.Errorf("%T %q: got %t, want %t", sent, sent, got, want)
		}
	}
}
