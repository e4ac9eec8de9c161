package lease

import "testing"

func TestMayBeOwned(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		"entity:room:ann%20b%2Fk":  true,
		"entity:a%3Ab:ann%20b%2F":  true,
		"entity:room:ann%20bo%2Fk": false,
		"entity:room:ann%20b":      false,
		"entity:ann%20b%2Fk:k":     false,
		"room:ann%20b%2Fk":         false,
	} {
		if got := MayBeOwned(name, "ann b"); got != want {
			t.Errorf("MayBeOwned(%q) = %t", name, got)
		}
	}
}
