package failures

import "testing"

func TestFilter_takesEachSpellingOfAKind(t *testing.T) {
	t.Parallel()
	name := NameOf("entity:my%20cart:ann", "add")
	for pool, want := range map[string]bool{
		"": true, "my cart": true, "entity:my%20cart": true, "entity:my cart": true, "kind:my cart": true,
		"entity:room": false, "entity:my cart:bob": false, "entity:": false,
	} {
		if got := (&Filter{Pool: pool}).selects(name, ""); got != want {
			t.Errorf("the pool %q selects it: %t", pool, got)
		}
	}
}
