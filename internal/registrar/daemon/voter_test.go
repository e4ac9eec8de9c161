package daemon

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
)

func TestOthersOf_leavesOutThisRegistrarAndItsPredecessor(t *testing.T) {
	t.Parallel()
	self := identity.New()
	got := othersOf(discovery.Status{
		ID: self,
		Members: []discovery.Member{
			{Name: "a", ID: self, Addr: "a:1"},
			{Name: "a", ID: identity.New(), Addr: "a:1"},
			{Name: "a", ID: identity.New(), Addr: "twin:1"},
			{Name: "b", ID: identity.New(), Addr: "b:1"},
		},
		Missing: []discovery.Member{{Name: "c"}},
	}, "a:1")
	if !slices.Equal(got.Alive, []string{"a", "b"}) || !slices.Equal(got.Lost, []string{"c"}) {
		t.Errorf("got %+v, want a and b alive, and c lost", got)
	}
}
