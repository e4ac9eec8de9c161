package discovery

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/transport"
)

func TestRegistrar_killedNodeDisappears_A20(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.registrar(nil), w.node("n")
		n.register("bob")
		wait(10 * time.Second)
		r.wantNames("after 10s of heartbeats", "bob")
		events := r.Watch()
		defer events.Close()
		n.kill()
		wait(2 * time.Second)
		r.wantNames("2s after the kill")
		wait(1500 * time.Millisecond)
		r.wantState("3.5s after the kill", n.id, StateEvicted)
		if got, want := eventTypes(events), []EventType{EventNodeSuspect, EventActorEvicted, EventNodeEvicted}; !slices.Equal(got, want) {
			w.Errorf("events %q, want %q", got, want)
		}
		if got := r.List(Query{All: true}); len(got) != 1 || got[0].State != StateEvicted {
			w.Errorf("List of all = %+v, want bob, evicted", got)
		}
		wait(2 * replicaTTL)
		if got := r.Nodes(); len(got) > 0 {
			w.Errorf("long after, Nodes = %+v, want none", got)
		}
	})
}

func TestRegistrar_frozenNodeDisappearsInTimeAndComesBack(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.registrar(nil)
		n := w.node("n")
		m := w.node("m")
		bob := n.register("bob")
		wait(10 * time.Second)
		n.bus.frozen.Store(true)
		wait(2900 * time.Millisecond)
		r.wantNames("2.9s after the freeze")
		wait(5 * time.Second)
		r.wantState("8s after the freeze", n.id, StateEvicted)
		n.bus.frozen.Store(false)
		wait(600 * time.Millisecond)
		r.wantNames("a heartbeat after the thaw", "bob")
		m.wantFound("bob", bob)
		if n.head.Inc == 0 {
			w.Error("the node came back without a new incarnation")
		}
	})
}

func TestRegistrar_slowNodeKeepsItsEntries_A45(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.registrar(nil), w.node("n")
		n.register("bob")
		wait(10 * time.Second)
		n.bus.frozen.Store(true)
		wait(2500 * time.Millisecond)
		n.bus.frozen.Store(false)
		wait(time.Second)
		r.wantNames("after 2.5s of silence", "bob")
		if n.head.Inc != 0 {
			w.Error("the node was evicted")
		}
	})
}

func TestRegistrar_evictsNoNodeWhileItsBusFails(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.registrar(nil), w.node("n")
		n.register("bob")
		wait(10 * time.Second)
		r.bus.cut.Store(true)
		wait(time.Minute)
		r.wantNames("after a minute without a bus", "bob")
		if got := r.Status(); got.BusError == "" {
			w.Errorf("Status = %+v, want an error of the bus", got)
		}
		n.bus.cut.Store(true) // The bus comes back; the node's takes longer.
		r.bus.cut.Store(false)
		wait(2 * time.Second)
		n.bus.cut.Store(false)
		wait(10 * time.Second)
		r.wantNames("after all are back", "bob")
		if n.head.Inc != 0 {
			w.Error("the node was evicted")
		}
	})
}

func TestRegistrar_restartLearnsFromNodes_A47(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.registrar(nil), w.node("n")
		n.register("bob")
		n.register("eve")
		if err := r.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		if got := r.names(); len(got) > 0 {
			w.Errorf("List of a closed registrar = %q, want none", got)
		}
		r = w.registrar(nil)
		wait(600 * time.Millisecond)
		r.wantNames("a heartbeat after the restart", "bob", "eve")
	})
}

func TestRegistrar_restartedNodeReplacesItsLastInstance_A44(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.registrar(nil), w.node("n")
		n.register("bob")
		wait(2 * time.Second)
		n.kill()
		again := w.node("n")
		bob := again.register("bob")
		wait(200 * time.Millisecond)
		r.wantState("after the restart", n.id, StateSuspect)
		if got := r.List(Query{}); len(got) != 1 || got[0].Actor != bob {
			w.Errorf("List = %+v, want the new bob", got)
		}
		wait(1200 * time.Millisecond)
		r.wantState("a second later", n.id, StateEvicted)
	})
}

func TestRegistrar_livingNamesakesCoexist(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.registrar(nil)
		w.node("n").register("bob")
		w.node("n").register("eve")
		wait(time.Minute)
		r.wantNames("with two nodes of one name", "bob", "eve")
	})
}

func TestLongRegistrar_largeLogsCrossInParts(t *testing.T) {
	testkit.LongOrRace(t)
	inBubble(t, func(w *world) {
		n := w.node("n")
		n.mu.Lock()
		for range 10_000 {
			n.log.Seq++
			n.log.Put(&op{Seq: n.log.Seq, Actor: identity.New(), Name: "bob", Endpoints: []string{"greet"}, Registered: 1})
		}
		n.mu.Unlock()
		r := w.registrar(nil)
		wait(2 * time.Second)
		if got := r.Status(); got.Actors != 10_000 || got.Behind != 0 {
			w.Errorf("Status = %+v, want 10000 actors", got)
		}
		if got, err := w.node("m").FindAll(w.Context(), "bob"); err != nil || len(got) < 2000 {
			w.Errorf("FindAll found %d, %v, want 2000 at least", len(got), err)
		}
	})
}

func TestRegistrar_statusCounts(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.registrar(nil), w.node("n")
		n.register("bob")
		if got := r.Status(); got.Events != 2 || got.Nodes != 1 || got.Actors != 1 || got.Realm != "default" {
			w.Errorf("Status = %+v, want one node, one actor, two events", got)
		}
	})
}

func TestRegistrar_evictsNoNodeOverASilentBus(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.registrar(nil), w.node("n")
		n.register("bob")
		wait(10 * time.Second)
		r.bus.silent.Store(true)
		wait(time.Minute)
		r.wantNames("after a minute of silence on its own connection", "bob")
		r.bus.silent.Store(false)
		wait(10 * time.Second)
		r.wantNames("after the connection is back", "bob")
		if n.head.Inc != 0 {
			w.Error("the node was evicted")
		}
	})
}

func TestRegistrar_noNegativeAnswerDuringWarmUp(t *testing.T) {
	inBubble(t, func(w *world) {
		old := w.registrar(nil)
		n, m := w.node("n"), w.node("m")
		bob := n.register("bob")
		wait(2 * time.Second)
		if err := old.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		r := w.registrar(nil)
		if err := r.Ready(); err == nil {
			w.Error("Ready = nil right after the start, want an error")
		}
		m.wantFound("bob", bob)
		start := time.Now()
		m.wantNotFound("eve")
		if d, most := time.Since(start), settleTime+100*time.Millisecond; d > most {
			w.Errorf("the denial took %v, want %v at most", d, most)
		}
		if err := r.Ready(); err != nil {
			w.Errorf("Ready = %v when it denies, want nil", err)
		}
		r.bus.cut.Store(true)
		if err := r.Ready(); !errors.Is(err, transport.ErrDisconnected) {
			w.Errorf("Ready = %v without a bus, want %v", err, transport.ErrDisconnected)
		}
		wait(time.Second)
		r.bus.cut.Store(false)
		if err := r.Ready(); err == nil {
			w.Error("Ready = nil right after an outage, want an error")
		}
	})
}

// A registrar that starts sends a roll call, and need not wait for heartbeats.
func TestRegistrar_sendsARollCallWhenItStarts(t *testing.T) {
	inBubble(t, func(w *world) {
		old := w.registrar(nil)
		n := w.node("n")
		n.register("bob")
		if err := old.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		wait(time.Second + time.Millisecond) // The last heartbeat was just now.
		r := w.registrar(nil)
		r.wantNames("at the start", "bob")
	})
}

// A registrar of a new cluster has no nodes to wait for.
func TestRegistrar_A09_freshOneAnswersNotFoundAtOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		r, err := NewRegistrar(w.Context(), RegistrarConfig{Bus: w.attach(), Fresh: true})
		if err != nil {
			w.Fatal(err)
		}
		defer func() { _ = r.Close(w.Context()) }()
		n, start := w.node("n"), time.Now()
		n.wantNotFound("bob")
		if d := time.Since(start); d > 0 {
			w.Errorf("Find took %v, want no wait", d)
		}
	})
}

func TestRegistrar_findsKnownActorsDuringWarmUp(t *testing.T) {
	inBubble(t, func(w *world) {
		w.registrar(nil)
		n, m := w.node("n"), w.node("m")
		bob := n.register("bob")
		start := time.Now()
		m.wantFound("bob", bob)
		if d := time.Since(start); d > 0 {
			w.Errorf("Find took %v, want no wait", d)
		}
		time.AfterFunc(100*time.Millisecond, func() { n.register("eve") })
		if _, err := m.Find(w.Context(), "eve"); err != nil || time.Since(start) != 100*time.Millisecond {
			w.Errorf("Find = %v after %v, want eve at its registration", err, time.Since(start))
		}
		wait(time.Second) // Let the registration finish.
	})
}

func TestRegistrar_loopDoesNotWaitForALostBus(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		rs := gossipers(w, &net, 2)
		n := nodeAt(w, rs[0], "n")
		rs[1].bus.cut.Store(true)
		for range 50 {
			n.register("bob") // The other registrar learns of it by gossip, and would publish a notification.
		}
		wait(2 * time.Second)
		start := time.Now()
		if got := len(rs[1].List(Query{})); got != 50 {
			w.Errorf("List has %d actors, want 50", got)
		}
		if d := time.Since(start); d > 0 {
			w.Errorf("List took %v, want no wait", d)
		}
	})
}

func TestLongRegistrar_answersFitAMessage(t *testing.T) {
	testkit.LongOrRace(t)
	inBubble(t, func(w *world) {
		w.registrar(nil)
		name := strings.Repeat("a", identity.MaxName)
		n := w.node(name)
		for range 5000 {
			if _, _, err := n.addActor(&op{Actor: identity.New(), Name: name}); err != nil {
				w.Fatal(err)
			}
		}
		wait(2 * time.Second)
		m := w.node("m")
		got, err := m.FindAll(w.Context(), name)
		if err != nil || len(got) == 0 {
			w.Fatalf("FindAll found %d, %v, want many", len(got), err)
		}
		m.wantFound(name, got[0])
		newest := slices.MaxFunc(slices.Collect(maps.Values(n.log.Entries)), func(a, b *op) int { return cmp.Compare(a.Seq, b.Seq) }).Entry(n.id)
		if got[0] != newest.Actor {
			w.Errorf("FindAll has %v first, want the newest, %v", got[0].UUID, newest.Actor.UUID)
		}
	})
}

// After a restart, a registrar gives no negative answer until the nodes in its saved state are back or 10 seconds
// have passed. It does not wait for a node that was restarted too.
func TestRegistrar_waitsForSavedInstances(t *testing.T) {
	inBubble(t, func(w *world) {
		state := new(fake.Store)
		r := w.registrarOf(RegistrarConfig{State: state})
		n := w.node("n")
		m := w.node("m")
		o := w.node("o")
		bob := m.register("bob")
		o.register("eve")
		wait(2 * saveEvery)
		if err := r.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		o.kill()
		w.node("o")
		m.bus.Disconnect()
		r = w.registrarOf(RegistrarConfig{State: state})
		wait(2 * time.Second) // The warm-up is over.
		time.AfterFunc(2*time.Second, m.bus.Reconnect)
		n.wantFound("bob", bob)
		begun := time.Now()
		n.wantNotFound("eve")
		if d := time.Since(begun); d > 0 {
			w.Errorf("eve, whose node was restarted, was denied after %v", d)
		}
		m.kill()
		if err := r.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		w.registrarOf(RegistrarConfig{State: state})
		if _, err := n.Find(w.Context(), "bob"); !errors.Is(err, fault.ErrUnreachable) || errors.Is(err, fault.ErrNotFound) {
			w.Errorf("Find = %v, want a doubt", err)
		}
		wait(nodeLease)
		n.wantNotFound("bob")
	})
}

func TestRegistrar_countsGarbageAndDoesNotAnswerIt(t *testing.T) {
	inBubble(t, func(w *world) {
		r, answers := w.fresh(), w.count("reply")
		r.receive(r.subjects.Query(), "", nil) // That is how the bus reports a missing subscriber.
		r.receive(r.subjects.Query(), "reply", []byte("garbage"))
		wait(time.Second)
		if got := r.Status().Malformed; got != 1 || answers.Load() > 0 {
			w.Errorf("%d malformed messages and %d answers, want 1 and 0", got, answers.Load())
		}
	})
}

func TestRegistrar_withoutGossipHasNoAddress(t *testing.T) {
	inBubble(t, func(w *world) {
		if got := w.fresh().GossipAddr(); got != "" {
			w.Errorf("GossipAddr = %q", got)
		}
	})
}
