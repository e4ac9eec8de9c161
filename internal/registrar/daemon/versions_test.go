package daemon

import (
	"maps"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
)

func TestVersionsOf_includesVanishedRegistrars(t *testing.T) {
	t.Parallel()
	s := discovery.Status{ID: identity.New()}
	s.Missing = []discovery.Member{{Name: "off", Addr: "host:9", Version: "1.0.0"}, {Name: "replaced", Addr: "host:1", Version: "1.0.0"}}
	s.Members = []discovery.Member{
		{Name: "self", ID: s.ID, Addr: "host:0", Version: "1.1.0"},
		{Name: "new", ID: identity.New(), Addr: "host:1", Version: "1.1.0"},
		{Name: "unknown", ID: identity.New(), Addr: "host:2"},
	}
	want := map[string]string{"new at host:1": "1.1.0", "unknown at host:2": "", "off at host:9": "1.0.0"}
	if got := versionsOf(s); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
