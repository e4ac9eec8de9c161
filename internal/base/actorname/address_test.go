package actorname_test

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

func TestOfEntity_cutsOnlyWhatIsTooLong(t *testing.T) {
	t.Parallel()
	key := strings.Repeat("k", identity.MaxName-len("entity:cart:"))
	if got := actorname.OfEntity("cart", key); got != "entity:cart:"+key {
		t.Errorf("a key that fits gives %q", got)
	}
	a, b := actorname.OfEntity("cart", key+"a"), actorname.OfEntity("cart", key+"b")
	if a == b || len(a) != identity.MaxName {
		t.Errorf("longer keys give %q and %q, want different names of %d bytes", a, b, identity.MaxName)
	}
}

func TestQueue_leadsFromAnEntityToTheHostsOfItsKind(t *testing.T) {
	t.Parallel()
	for address, want := range map[string][4]string{
		"mailer":           {"mailer", "mailer", "mailer", ""},
		"entity:cart:a/b":  {"entity:cart:a%2Fb", "entity:cart", "kind:cart", "entity:cart"},
		"entity:a%3Ab:c:d": {"entity:a%3Ab:c%3Ad", "entity:a%3Ab", "kind:a:b", "entity:a%3Ab"},
	} {
		name := actorname.Canonical(address)
		queue := actorname.Queue(name)
		consumer := actorname.Consumer(queue)
		if got := [4]string{name, queue, consumer, actorname.HostedQueue(consumer)}; got != want {
			t.Errorf("%q has the name, queue, consumer and hosted queue %q, want %q", address, got, want)
		}
	}
}
