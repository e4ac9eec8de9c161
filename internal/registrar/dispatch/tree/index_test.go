package tree

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

var (
	top    = identity.UUID{1}
	parent = identity.UUID{2}
	child  = identity.UUID{3}
)

func lineage(ids ...identity.UUID) journal.Lineage { return journal.Lineage("").With(ids...) }

func TestIndex_emptiesARootWithItsLastDescendant(t *testing.T) {
	t.Parallel()
	x := New()
	x.Add(top, "ann", "")
	if x.Size() != 0 {
		t.Errorf("a run without a parent takes %d bytes", x.Size())
	}
	x.Add(parent, "ann", lineage(top))
	for range 2 { // It counts once.
		x.Add(child, "ann", lineage(top, parent))
	}
	for _, step := range []struct {
		run     identity.UUID
		emptied []Root
	}{
		{top, nil},
		{child, []Root{{parent, "ann"}}},
		{child, nil},
		{parent, []Root{{top, "ann"}}},
	} {
		if got := x.Remove(step.run); !slices.Equal(got, step.emptied) {
			t.Errorf("the end of %v empties %v, want %v", step.run, got, step.emptied)
		}
	}
	if x.Size() != 0 || x.IsAncestor(top) {
		t.Errorf("an empty index keeps %+v", x)
	}
}

func TestIndex_showsATreeOnlyToItsOwner(t *testing.T) {
	t.Parallel()
	x := New()
	x.Add(child, "ann", lineage(top, parent))
	for owner, want := range map[string]struct{ ancestors, below []identity.UUID }{
		"ann": {[]identity.UUID{top, parent}, []identity.UUID{child}},
		"bob": {},
	} {
		if got := x.Ancestors(child, owner); !slices.Equal(got, want.ancestors) {
			t.Errorf("%s gets the ancestors %v, want %v", owner, got, want.ancestors)
		}
		if got := x.Below(func(r Root) bool { return r == Root{top, owner} }); !slices.Equal(got, want.below) {
			t.Errorf("%s gets the descendants %v, want %v", owner, got, want.below)
		}
	}
}

func TestNextRoot_isNeededOnlyBelowTheAncestorsThatAreKept(t *testing.T) {
	t.Parallel()
	const end = journal.LineageEnd
	var chain []identity.UUID
	for i := range 2 * end {
		chain = append(chain, identity.UUID{byte(i + 1)})
	}
	for name, c := range map[string]struct{ root, want identity.UUID }{
		"a stranger":                {root: identity.UUID{255}},
		"the last that is kept":     {root: chain[end-1]},
		"the first that may go":     {chain[end], chain[end+end/2]},
		"one that is near its leaf": {root: chain[end+end/2]},
	} {
		next, ok := NextRoot(c.root, lineage(chain...))
		if next != c.want || ok != (c.want != identity.UUID{}) {
			t.Errorf("%s leads to %v, %v; want %v", name, next, ok, c.want)
		}
	}
}
