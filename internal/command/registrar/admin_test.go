package registrar

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

func TestNodeOf_prefersTheNodeThatIsUp(t *testing.T) {
	t.Parallel()
	up := identity.New()
	list := httpapi.Nodes{Nodes: []discovery.NodeRecord{
		{Node: identity.NodeID{Name: "a", UUID: identity.New()}, State: discovery.StateSuspect},
		{Node: identity.NodeID{Name: "a", UUID: up}, State: discovery.StateUp},
	}}
	list.API = cli.API
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(list)
	}))
	defer server.Close()
	c, err := httpapi.NewClient(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := nodeOf(t.Context(), c, "a"); got != up {
		t.Errorf("got %v, %v; want %v", got, err, up)
	}
}
