package journal

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// SearchAmong returns the search of a node on which these contexts run.
func SearchAmong(running ...Event) Search {
	return func(limit int, wants work.Filter) ([]Event, int) {
		found := keepWanted(running, wants)
		return found[:min(len(found), limit)], len(found)
	}
}

func TestOwnedBy_listsOnceAContextThatIsCanceledMeanwhile(t *testing.T) {
	t.Parallel()
	ann := identity.ActorID{Name: "ann", UUID: identity.New()}
	e := Event{Context: identity.New(), Peer: ann}
	n := NewNode(identity.NodeID{})
	n.search = func(limit int, wants work.Filter) ([]Event, int) {
		now := e
		e.Canceller = ann
		return SearchAmong(now)(limit, wants)
	}
	if owned, _ := n.ownedBy("ann"); len(owned) != 1 {
		t.Errorf("got %d contexts, want 1", len(owned))
	}
}

// Clients choose the ids of their requests, so a request may have the uuid of a service.
func TestOwnedBy_leavesOutOnlyServices(t *testing.T) {
	t.Parallel()
	service := identity.ActorID{Name: "runs", UUID: identity.New()}
	request := identity.ActorID{Name: "ann", UUID: service.UUID}
	n := NewNode(identity.NodeID{})
	n.IsService = func(a identity.ActorID) bool { return a == service }
	n.Requests = func() []Event { return []Event{{Actor: request, Peer: request}} }
	n.search = SearchAmong(Event{Actor: service, Context: identity.New(), Peer: request})
	if owned, _ := n.ownedBy("ann"); len(owned) != 1 || owned[0].Actor != request {
		t.Errorf("got %+v, want only the request", owned)
	}
}
