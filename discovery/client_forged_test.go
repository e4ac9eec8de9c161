package discovery

import (
	"testing"
	"time"
)

// a node is on the registrars' word for its death as long as it can refute that.
// Whoever else says that it is dead cannot take this from it.
func TestClient_A48_forgedTombstoneIsNotTheLast(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n, m := w.registrar(nil), w.node("n"), w.node("m")
		bob := n.register("bob")
		lie := (&message{Kind: kindTombstone, Tombstones: []tombstone{{Node: n.id, Inc: finalIncarnation - 1, Reason: "a lie"}}}).encode()
		if err := w.attach().Publish(n.subjects.probe(n.id.UUID), "", lie); err != nil {
			w.Fatal(err)
		}
		wait(time.Second)
		n.bus.frozen.Store(true)
		wait(time.Minute)
		r.wantState("while it is away", n.id, StateEvicted)
		n.bus.frozen.Store(false)
		wait(time.Minute)
		m.wantFound("bob", bob)
	})
}
