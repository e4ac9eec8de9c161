package actorname

import "testing"

func TestSet_hasNamesAndKindsInEverySpelling(t *testing.T) {
	t.Parallel()
	set := SetOf("shop", "entity:küche", "entity:cart:a/b")
	for name, want := range map[string]bool{
		"shop": true, "sho": false, "shop2": false, "": false, "entity:shop:k": false, "shop\nentity:küche": false,
		"entity:küche:a:b": true, "entity:k%C3%BCche:k": true, "entity:k%C3%BCche": true, "küche": false,
		"entity:cart:a%2Fb": true, "entity:cart:a": false, "entity:cart": false,
	} {
		if got := set.Has(name); got != want {
			t.Errorf("Has(%q) = %t, want %t", name, got, want)
		}
		if SetOf().Has(name) || !Set("").Has(name) {
			t.Errorf("%q is in the empty set, or not in that of all actors", name)
		}
	}
}
