package order

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

func TestO3_aRunReplacesOnlyWithinItsReach(t *testing.T) {
	t.Parallel()
	m := New()
	m.Loaded()
	for i, r := range []Run{
		{Kind: Kind{Actor: "other"}},
		{Kind: Kind{Actor: "app"}, Replace: true}, // It takes effect although it is replaced at once.
		{Kind: Kind{Actor: "other"}},
		{Kind: Kind{Actor: "app"}, Replace: true, Reach: actorname.SetOf("app")},
	} {
		r.ID, r.Order = identity.UUID{byte(i + 1)}, int64(i)
		r.By, r.Group = "alice", "g"
		m.Add(&r)
	}
	var replaced []identity.UUID
	for _, r := range m.Replacements() {
		replaced = append(replaced, r.Waiting...)
	}
	if want := []identity.UUID{{1}, {2}}; !slices.Equal(replaced, want) {
		t.Errorf("replaced %v, want %v", replaced, want)
	}
}
