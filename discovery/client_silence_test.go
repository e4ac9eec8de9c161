package discovery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// A holdsAll is an oracle that reports a subscriber for every subject.
type holdsAll struct{}

func (holdsAll) Holds(context.Context, string) (holds, known bool) { return true, true }

// wantFoundBy checks that Find and FindAll both return want.
func (n *testNode) wantFoundBy(when, name string, want identity.ActorID) {
	n.t.Helper()
	if got, err := n.Find(n.t.Context(), name); err != nil || !got.Equal(want) {
		n.t.Errorf("%s: Find(%q) = %v, %v, want %v", when, name, got, err, want)
	}
	if all, err := n.FindAll(n.t.Context(), name); err != nil || len(all) != 1 || !all[0].Equal(want) {
		n.t.Errorf("%s: FindAll(%q) = %v, %v, want %v", when, name, all, err, want)
	}
}

// Lookups that begin while a node pauses find its actor, even if registrars suspect the node meanwhile.
func TestClient_pausedNodesAreFound(t *testing.T) {
	for pause := 300 * time.Millisecond; pause <= 2*time.Second; pause += 340 * time.Millisecond {
		inBubble(t, func(w *world) {
			w.registrarOf(RegistrarConfig{Oracle: holdsAll{}})
			n, m := w.node("n"), w.node("m")
			bob := m.register("bob")
			wait(3 * time.Second)
			m.bus.frozen.Store(true)
			time.AfterFunc(pause, func() { m.bus.frozen.Store(false) })
			const lookups = 10
			for i := range lookups {
				n.wg.Go(func() {
					time.Sleep(time.Duration(i) * pause / lookups)
					n.wantFoundBy(fmt.Sprintf("%v into a pause of %v", time.Duration(i)*pause/lookups, pause), "bob", bob)
				})
			}
			n.wg.Go(func() { time.Sleep(5 * time.Second) })
			wait(6 * time.Second)
		})
	}
}

// A silent node does not prove that its actors are gone. Only registrars can say so, once they have evicted the
// node.
func TestClient_silentNodeIsUnreachable(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.registrarOf(RegistrarConfig{Oracle: holdsAll{}})
		n, m := w.node("n"), w.node("m")
		m.register("bob")
		wait(3 * time.Second)
		m.bus.frozen.Store(true)
		for _, when := range []string{"up", "suspect"} {
			begun := time.Now()
			_, errFind := n.Find(w.Context(), "bob")
			if d := time.Since(begun); d > minSearchTimeout+time.Second {
				w.Errorf("Find took %v", d)
			}
			_, errAll := n.FindAll(w.Context(), "bob")
			_, errQuery := n.Query(w.Context(), "bob")
			for _, err := range []error{errFind, errAll, errQuery} {
				if !errors.Is(err, fault.ErrUnreachable) || errors.Is(err, fault.ErrNotFound) || !strings.Contains(err.Error(), "does not answer") {
					w.Errorf("its node is %s, the lookup ends with %v, want that the node does not answer", when, err)
				}
			}
		}
		wait(nodeLease)
		r.wantState("in the end", m.id, StateEvicted)
		n.wantNotFound("bob")
	})
}

// On a long link, TCP delivers nothing for seconds if it loses the same packet a few times.
func TestClient_waitsLongerOnLongLinks(t *testing.T) {
	inBubble(t, func(w *world) {
		w.broker.SetFaults(transport.Fault{Delay: 200 * time.Millisecond})
		w.registrarOf(RegistrarConfig{Oracle: holdsAll{}})
		n, m := w.node("n"), w.node("m")
		bob := m.register("bob")
		wait(3 * time.Second)
		n.wantFoundBy("at first", "bob", bob)
		m.bus.frozen.Store(true)
		time.AfterFunc(8*time.Second, func() { m.bus.frozen.Store(false) })
		n.wantFoundBy("during a stall", "bob", bob)
	})
}

// Actors are found over connections that are slow or lose messages. A lookup fails if all three tries of its query are
// lost, as one in 150 would be. So the losses pause when a lookup has only its last try left.
func TestClient_findsOverSlowConnections(t *testing.T) {
	for _, f := range []transport.Fault{{Delay: 200 * time.Millisecond}, {Delay: 400 * time.Millisecond}, {Delay: 50 * time.Millisecond, Drop: 0.1}} {
		inBubble(t, func(w *world) {
			w.broker.SetFaults(f)
			r := w.registrar(nil)
			n, m := w.node("n"), w.node("m")
			for i := range 20 {
				name := fmt.Sprint("bob", i)
				bob := m.register(name)
				wait(time.Second)
				pause := time.AfterFunc(1900*time.Millisecond, func() { w.broker.SetFaults(transport.Fault{Delay: f.Delay}) })
				n.wantFoundBy(fmt.Sprintf("%+v", f), name, bob)
				pause.Stop()
				w.broker.SetFaults(f)
			}
			r.wantState(fmt.Sprintf("%+v", f), m.id, StateUp)
			w.broker.SetFaults(transport.Fault{Delay: f.Delay})
			n.wantNotFound("eve")
		})
	}
}

// A tombstone for a future incarnation must not use up the incarnations that a node needs to refute real evictions.
func TestClient_A48_ignoresATombstoneForAFutureIncarnation(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.registrar(nil)
		n := w.node("n")
		m := w.node("m")
		bob := n.register("bob")
		forgery := (&message{Kind: kindTombstone, Tombstones: []tombstone{{Node: n.id, Inc: finalIncarnation - 1, Reason: "forged"}}}).Encode()
		if err := w.attach().Publish(n.subjects.Probe(n.id.UUID), "", forgery); err != nil {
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

// A subject without subscribers proves nothing while a new subscription may still be spreading among brokers.
// Afterwards, it counts at once.
func TestFind_A04_retriesTheProbeOfANewActor(t *testing.T) {
	inBubble(t, func(w *world) {
		n, node := w.node("n"), aNode("late")
		bus := w.attach()
		time.AfterFunc(propagationWait/2, func() {
			_, err := bus.Subscribe(n.subjects.Probe(node.UUID), "", func(_, reply string, _ []byte) {
				_ = bus.Publish(reply, "", (&message{Kind: kindAlive, Has: true, Update: &update{Head: head{Node: node}}}).Encode())
			})
			if err != nil {
				w.Error(err)
			}
		})
		e := Entry{Actor: identity.ActorID{Name: "bob", UUID: identity.New(), Node: node}, Registered: time.Now()}
		if lives, err := n.verify(w.Context(), e, probeTries); !lives || err != nil {
			w.Errorf("a newcomer: %v, %v, want it alive", lives, err)
		}
		wait(2 * newFor)
		for _, old := range []bool{true, false} {
			gone := Entry{Actor: identity.ActorID{Name: "eve", UUID: identity.New()}}
			start := time.Now()
			want := propagationWait
			gone.Actor.Node = aNode("gone")
			gone.Registered = start
			if old {
				gone.Registered, want = start.Add(-newFor), 0
			}
			if lives, _ := n.verify(w.Context(), gone, probeTries); lives {
				w.Error("a dead actor counts as alive")
			}
			if d := time.Since(start); d < want || d > want+2*retryDelay {
				w.Errorf("old %v: it took %v, want about %v", old, d, want)
			}
		}
	})
}

// The name of an error's type appears in spans and reaches other nodes, so it must not change.
func TestClient_timeoutKeepsItsTypeName(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.fresh(), w.node("n")
		r.bus.frozen.Store(true)
		if _, err := n.Find(w.Context(), "bob"); err == nil || fault.TypeOf(err) != "*discovery.noAnswerError" {
			w.Errorf("Find = %v, want a *discovery.noAnswerError", err)
		}
	})
}
