package discovery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/wire"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// A seeing is an oracle that sees everybody.
type seeing struct{}

func (seeing) Holds(context.Context, string) (holds, known bool) { return true, true }

// lookups are the ways to look for one actor.
func (n *testNode) wantFoundBy(when, name string, want identity.ActorID) {
	n.t.Helper()
	if got, err := n.Find(n.t.Context(), name); err != nil || !got.Equal(want) {
		n.t.Errorf("%s: Find(%q) = %v, %v, want %v", when, name, got, err, want)
	}
	if all, err := n.FindAll(n.t.Context(), name); err != nil || len(all) != 1 || !all[0].Equal(want) {
		n.t.Errorf("%s: FindAll(%q) = %v, %v, want %v", when, name, all, err, want)
	}
}

// A node that pauses for a moment is found, by those who ask during the pause and whatever
// registrars think of it meanwhile.
func TestClient_pausedNodesAreFound(t *testing.T) {
	for pause := 300 * time.Millisecond; pause <= 2*time.Second; pause += 340 * time.Millisecond {
		inBubble(t, func(w *world) {
			w.registrarOf(RegistrarConfig{Oracle: seeing{}})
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

// That a node does not answer does not mean that its actors do not exist. Only registrars can say
// so, once they have evicted the node.
func TestClient_silenceIsNoDenial(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.registrarOf(RegistrarConfig{Oracle: seeing{}})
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
		wait(wire.Lease)
		r.wantState("in the end", m.id, StateEvicted)
		n.wantNotFound("bob")
	})
}

// On a long link, TCP delivers nothing for seconds if it loses the same packet a few times.
func TestClient_waitsLongerOnLongLinks(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fabric.SetFaults(transport.Fault{Delay: 200 * time.Millisecond})
		w.registrarOf(RegistrarConfig{Oracle: seeing{}})
		n, m := w.node("n"), w.node("m")
		bob := m.register("bob")
		wait(3 * time.Second)
		n.wantFoundBy("at first", "bob", bob)
		m.bus.frozen.Store(true)
		time.AfterFunc(8*time.Second, func() { m.bus.frozen.Store(false) })
		n.wantFoundBy("during a stall", "bob", bob)
	})
}

// However far away others are, and though messages get lost, they are found.
func TestClient_findsOverSlowConnections(t *testing.T) {
	for _, f := range []transport.Fault{{Delay: 200 * time.Millisecond}, {Delay: 400 * time.Millisecond}, {Delay: 50 * time.Millisecond, Drop: 0.1}} {
		inBubble(t, func(w *world) {
			w.fabric.SetFaults(f)
			r := w.registrar(nil)
			n, m := w.node("n"), w.node("m")
			for i := range 20 {
				name := fmt.Sprint("bob", i)
				bob := m.register(name)
				wait(time.Second)
				n.wantFoundBy(fmt.Sprintf("%+v", f), name, bob)
			}
			r.wantState(fmt.Sprintf("%+v", f), m.id, StateUp)
			n.wantNotFound("eve")
		})
	}
}

// a node is on the registrars' word for its death as long as it can refute that.
// Whoever else says that it is dead cannot take this from it.
func TestClient_A48_forgedTombstoneIsNotTheLast(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n, m := w.registrar(nil), w.node("n"), w.node("m")
		bob := n.register("bob")
		lie := (&wire.Message{Kind: wire.KindTombstone, Tombstones: []wire.Tombstone{{Node: n.id, Inc: wire.FinalIncarnation - 1, Reason: "a lie"}}}).Encode()
		if err := w.attach().Publish(n.subjects.Probe(n.id.UUID), "", lie); err != nil {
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

// E6: that nobody listens is no proof as long as servers may not have heard of
// each other's subscriptions; afterwards it is, at once.
func TestFind_A04_newcomersAreAskedAgain(t *testing.T) {
	inBubble(t, func(w *world) {
		n, node := w.node("n"), aNode("late")
		bus := w.attach()
		time.AfterFunc(propagationWait/2, func() {
			_, err := bus.Subscribe(n.subjects.Probe(node.UUID), "", func(_, reply string, _ []byte) {
				_ = bus.Publish(reply, "", (&wire.Message{Kind: wire.KindAlive, Has: true, Update: &wire.Update{Head: wire.Head{Node: node}}}).Encode())
			})
			if err != nil {
				w.Error(err)
			}
		})
		e := Entry{Actor: identity.ActorID{Name: "bob", UUID: identity.New(), Node: node}, Registered: time.Now()}
		if lives, err := n.verify(w.Context(), e, wire.ProbeTries); !lives || err != nil {
			w.Errorf("a newcomer: %v, %v, want it alive", lives, err)
		}
		wait(2 * newFor)
		for _, old := range []bool{true, false} {
			gone, start, want := Entry{Actor: identity.ActorID{Name: "eve", UUID: identity.New()}}, time.Now(), propagationWait
			gone.Actor.Node = aNode("gone")
			if gone.Registered = start; old {
				gone.Registered, want = start.Add(-newFor), 0
			}
			if lives, _ := n.verify(w.Context(), gone, wire.ProbeTries); lives {
				w.Error("who is gone lives")
			}
			if d := time.Since(start); d < want || d > want+2*retryDelay {
				w.Errorf("old %v: it took %v, want about %v", old, d, want)
			}
		}
	})
}
