package cluster_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

func FuzzPortal_survivesBothEncodings(f *testing.F) {
	id := identity.UUID{15: 1}
	actor, _ := json.Marshal(identity.ActorID{Name: "a", UUID: id, Node: identity.NodeID{Name: "n", UUID: id}})
	for _, text := range []string{string(actor), `{"named":"a"}`, `{"entity":"entity:room:a%20b","arg":"AQ=="}`} {
		var p, again cluster.Portal
		if err := p.UnmarshalJSON([]byte(text)); err != nil {
			f.Fatal(err)
		}
		encoded, err := p.MarshalCBOR()
		if err := errors.Join(err, again.UnmarshalCBOR(encoded)); err != nil {
			f.Fatal(err)
		}
		if got, err := again.MarshalJSON(); string(got) != text {
			f.Fatalf("got %s, %v; want %s", got, err, text)
		}
		f.Add([]byte(text))
		f.Add(encoded)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var p, again cluster.Portal
		if p.UnmarshalJSON(data) != nil && p.UnmarshalCBOR(data) != nil {
			return
		}
		encoded, err := p.MarshalCBOR()
		if err != nil {
			return // It leads to no actor.
		}
		if err := again.UnmarshalCBOR(encoded); err != nil || again.ID() != p.ID() {
			t.Errorf("got %v, %v; want %v", again.ID(), err, p.ID())
		}
	})
}
