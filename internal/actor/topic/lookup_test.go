package topic

import (
	"context"
	"encoding/json"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/hedge"
)

// A listServer answers only api.list.
type listServer struct {
	hedge.Bus
	records []discovery.Record
}

func (s listServer) Request(_ context.Context, subject string, _ []byte) ([]byte, error) {
	if subject != "tandem.default.api.list" {
		return nil, fault.ErrDenied
	}
	return json.Marshal(map[string]any{"actors": s.records})
}

func TestLister_findsSuspectsButNoEvictedActors(t *testing.T) {
	t.Parallel()
	var server listServer
	var all []identity.ActorID
	for _, state := range []discovery.State{discovery.StateUp, discovery.StateSuspect, discovery.StateEvicted} {
		id := identity.ActorID{Name: "x", UUID: identity.New(), Node: identity.NodeID{Name: "n", UUID: identity.New()}}
		all = append(all, id)
		server.records = append(server.records, discovery.Record{Entry: discovery.Entry{Actor: id}, State: state})
	}
	got, err := Lister{Bus: server, Realm: "default", HasKeys: true}.list(t.Context(), "x")
	if err != nil || !slices.Equal(got, all[:2]) {
		t.Errorf("got %v, %v", got, err)
	}
}
