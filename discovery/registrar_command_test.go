package discovery

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

func TestRegistrar_evictsOnlyASilentNodeOnDemand(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.registrar(nil), w.node("n")
		n.register("bob")
		wait(2 * time.Second)
		if _, err := r.Evict(w.Context(), EvictTarget{Node: identity.New()}); !errors.Is(err, fault.ErrNotFound) {
			w.Errorf("Evict of an unknown node = %v, want %v", err, fault.ErrNotFound)
		}
		if _, err := r.Evict(w.Context(), EvictTarget{Node: n.id.UUID}); !errors.Is(err, ErrAlive) {
			w.Errorf("Evict of a living node = %v, want %v", err, ErrAlive)
		}
		r.wantNames("after an eviction that was refused", "bob")
		n.kill()
		got, err := r.Evict(w.Context(), EvictTarget{Node: n.id.UUID, By: "alice", Reason: "maintenance"})
		if err != nil || got.Node != n.id || got.Actors != 1 {
			w.Errorf("Evict = %+v, %v, want n and its actor", got, err)
		}
		r.wantNames("after an eviction")
		if nodes := r.Nodes(); len(nodes) != 1 || nodes[0].State != StateEvicted || nodes[0].Reason != "maintenance" {
			w.Errorf("Nodes = %+v, want n, evicted for maintenance", nodes)
		}
		if _, err := r.Evict(w.Context(), EvictTarget{Node: n.id.UUID}); !errors.Is(err, fault.ErrNotFound) {
			w.Errorf("second Evict = %v, want %v", err, fault.ErrNotFound)
		}
	})
}

func TestRegistrar_liveNodeRefutesAForcedEviction(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.registrar(nil), w.node("n")
		n.register("bob")
		wait(2 * time.Second)
		events := r.Watch()
		defer events.Close()
		if _, err := r.Evict(w.Context(), EvictTarget{Node: n.id.UUID, Force: true}); err != nil {
			w.Fatal(err)
		}
		r.wantNames("after the node heard of it", "bob")
		if got := eventTypes(events); len(got) != 4 || got[1] != EventNodeEvicted || got[2] != EventNodeRestored {
			w.Errorf("events %q, want that it was evicted and restored", got)
		}
	})
}

func TestRegistrar_drainLeavesQueriesToOthers(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.registrar(nil), w.node("n")
		n.register("bob")
		wait(2 * time.Second)
		for range 2 {
			if err := r.Drain(w.Context()); err != nil {
				w.Error(err)
			}
		}
		if err := r.Ready(); err == nil || !r.Status().Draining {
			w.Errorf("Ready = %v, Status = %+v, want draining", err, r.Status())
		}
		if _, err := w.node("m").Find(w.Context(), "bob"); !errors.Is(err, fault.ErrUnreachable) {
			w.Errorf("Find = %v, want %v", err, fault.ErrUnreachable)
		}
		n.register("eve")
		r.wantNames("while it drains", "bob", "eve")
	})
}

// An advisor stands for a broker's reports of closed connections and of subscriptions.
type advisor struct {
	notify func(connection string)
	holds  atomic.Bool
	asked  atomic.Int32
}

func (a *advisor) disconnects(notify func(connection string)) (func(), error) {
	a.notify = notify
	return func() {}, nil
}

func (a *advisor) Holds(context.Context, string) (holds, known bool) {
	a.asked.Add(1)
	return a.holds.Load(), true
}

func TestRegistrar_evictsWithinASecondOfAnAdvisory_A20(t *testing.T) {
	inBubble(t, func(w *world) {
		var a advisor
		r, err := NewRegistrar(w.Context(), RegistrarConfig{Bus: w.attach(), Oracle: &a, Disconnects: a.disconnects})
		if err != nil {
			w.Fatal(err)
		}
		defer func() { _ = r.Close(context.Background()) }()
		if got := r.Status().Advisories; got != "on" {
			w.Errorf("advisories %q, want on", got)
		}
		n := w.node("n")
		n.register("bob")
		wait(5 * time.Second)
		events := r.Watch()
		defer events.Close()
		n.kill()
		a.notify("tandem:" + n.id.UUID.String())
		a.notify("tandem:nonsense")
		wait(0)
		if got := r.List(Query{}); len(got) > 0 {
			w.Errorf("at once, List = %+v, want none", got)
		}
		wait(750 * time.Millisecond)
		if got, want := eventTypes(events), []EventType{EventNodeSuspect, EventActorEvicted, EventNodeEvicted}; !slices.Equal(got, want) {
			w.Errorf("within 750ms, events %q, want %q", got, want)
		}
		if a.asked.Load() == 0 {
			w.Error("the oracle was not asked")
		}
	})
}

func TestRegistrar_nodeThatBrokersSeeGetsALease(t *testing.T) {
	inBubble(t, func(w *world) {
		var a advisor
		r, err := NewRegistrar(w.Context(), RegistrarConfig{Bus: w.attach(), Oracle: &a})
		if err != nil {
			w.Fatal(err)
		}
		defer func() { _ = r.Close(context.Background()) }()
		n := w.node("n")
		n.register("bob")
		wait(5 * time.Second)
		a.holds.Store(true)
		n.bus.frozen.Store(true)
		wait(11 * time.Second)
		if got := r.Nodes(); len(got) != 1 || got[0].State != StateSuspect {
			w.Errorf("11s after the freeze, Nodes = %+v, want a suspect", got)
		}
		wait(6 * time.Second)
		if got := r.Nodes(); len(got) != 1 || got[0].State != StateEvicted {
			w.Errorf("17s after the freeze, Nodes = %+v, want it evicted", got)
		}
	})
}

// An external NATS server may not report its subscriptions. A node that pauses must not be evicted because of that.
func TestRegistrar_pausedNodeStaysIfBrokersReportNothing(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.registrarOf(RegistrarConfig{Oracle: fake.MuteOracle{}})
		n := w.node("n")
		n.register("bob")
		wait(5 * time.Second)
		n.bus.frozen.Store(true)
		wait(5 * time.Second)
		if got := r.Nodes(); len(got) != 1 || got[0].State != StateSuspect {
			w.Errorf("after a pause of 5s, Nodes = %+v, want a suspect", got)
		}
		n.bus.frozen.Store(false)
		wait(5 * time.Second)
		r.wantNames("after the pause", "bob")
		n.kill() // Now the probe has no responders, which needs no report.
		wait(3 * time.Second)
		r.wantNames("after its end")
	})
}

func TestRegistrar_threeNeedTheConfirmationOfASecond_I6(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		var rs []*testRegistrar
		var seeds []string
		for range 3 {
			r := w.registrar(over(net.Join(), seeds...))
			seeds = append(seeds, r.GossipAddr())
			rs = append(rs, r)
		}
		n := w.node("n")
		n.register("bob")
		wait(5 * time.Second)
		for _, r := range rs {
			if s := r.Status(); s.Known != 3 || s.Degraded != "" {
				w.Errorf("Status = %+v, want three registrars and no trouble", s)
			}
		}
		n.kill()
		wait(3500 * time.Millisecond)
		for _, r := range rs {
			r.wantState("3.5s after the kill", n.id, StateEvicted)
		}
		m := w.node("m")
		m.register("eve")
		wait(2 * time.Second)
		for _, other := range rs[1:] {
			between(rs[0], other, net.Cut)
		}
		wait(30 * time.Second)
		if got := rs[0].Status().Degraded; !strings.HasPrefix(got, "isolated") {
			w.Errorf("cut off, degraded %q, want isolated", got)
		}
		m.kill()
		wait(10 * time.Second)
		rs[0].wantNames("where no registrar may evict", "eve")
		rs[1].wantNames("where two agree")
		for _, other := range rs[1:] {
			between(rs[0], other, net.Heal)
		}
		wait(10 * time.Second)
		rs[0].wantNames("after the heal")
	})
}
