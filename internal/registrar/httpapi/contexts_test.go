package httpapi

import (
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
)

// The id of an actor would cancel all of its work.
func TestNameJobs_neverNamesAJobAfterAnActor(t *testing.T) {
	t.Parallel()
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	actor := identity.ActorID{Name: "alice", UUID: identity.New(), Node: node}
	request := identity.ActorID{Name: "alice", UUID: identity.New(), Node: node}
	contexts := []Running{
		{Context: identity.New(), Opener: request},
		{Context: identity.New(), Opener: actor},
		{Context: identity.New(), Opener: identity.ActorID{Name: "n", UUID: node.UUID, Node: node}},
	}
	s := &Server{cfg: Config{Registrar: &fake{actors: []discovery.Record{{Entry: discovery.Entry{Actor: actor}}}}}}
	s.setJobIDs(contexts)
	for i, want := range []identity.UUID{request.UUID, contexts[1].Context, contexts[2].Context} {
		if got := contexts[i].Job; got != want {
			t.Errorf("the job of context %d is %v, want %v", i, got, want)
		}
	}
}
