package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// who is who is decided by the uuid, on every node and after every wire.
func TestRegistry_A01_uuidAloneDecides(t *testing.T) {
	t.Parallel()
	tell := cluster.Func[identity.ActorID, identity.ActorID]("tell")
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		serve := tell.Serve(func(_ context.Context, who identity.ActorID) (identity.ActorID, error) { return who, nil })
		one, two := w.spawn(a, "bob", serve), w.spawn(a, "bob", serve)
		if one.ID().Name != two.ID().Name || one.ID().Equal(two.ID()) {
			w.Errorf("two actors of one name: %+v and %+v are to be different", one.ID(), two.ID())
		}
		far := w.find(b, "bob")
		if !far.ID().Equal(two.ID()) || far.ID() != two.ID() {
			w.Errorf("found from the other node: %+v, spawned %+v", far.ID(), two.ID())
		}
		if back, err := tell.Call(w.ctx(), far, one.ID()); err != nil || !back.Equal(one.ID()) || back.Equal(two.ID()) {
			w.Errorf("after two wires: %+v, %v, want %+v", back, err, one.ID())
		}
	})
}

// when Spawn returns, every node finds the actor and reaches it. Nobody
// waits. A registrar lists it with where it lives and what it serves.
func TestRegistry_A03_A04_spawnedIsRegistered(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		var all []*cluster.Portal
		for i := range 20 {
			p := w.spawn(a, fmt.Sprintf("bob-%d", i), serveDouble())
			w.wantAll(b, p.ID().Name, p)
			all = append(all, p)
		}
		stillServes(w, w.find(b, "bob-19"))
		w.observe(func(list func() []discovery.Record) {
			w.wantListed(list, all...)
			for _, r := range list() {
				if r.Actor.Node != a.ID().Node || r.State != discovery.StateUp || !slices.Equal(r.Endpoints, []string{"double"}) {
					w.Errorf("listed is %+v, want an actor of a that serves double", r)
				}
			}
		})
	})
}

// Spawn waits for the word of a registrar, however long that takes; then the
// actor is found at once.
func TestRegistry_A04_spawnWaitsForARegistrar(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		const away = 2 * time.Second
		c.Stall(nil)
		time.AfterFunc(away, func() { c.Release(nil) })
		begun := time.Now()
		p, err := a.Spawn(t.Context(), "bob")
		if d := time.Since(begun); err != nil || d < away {
			t.Fatalf("Spawn = %v after %v, want success when the registrar is back, after %v", err, d, away)
		}
		if found, err := b.Find(t.Context(), "bob"); err != nil || !found.ID().Equal(p.ID()) {
			t.Errorf("Find = %v, %v, want %v", found, err, p.ID())
		}
	})
}

// finding nobody is an error that names who was looked for; who asks is
// told apart from who got no answer.
func TestRegistry_A09_findAbsent(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a := w.node("a")
		for what, find := range map[string]func() error{
			"Find":    func() error { _, err := a.Find(w.ctx(), "nobody"); return err },
			"FindAll": func() error { _, err := a.FindAll(w.ctx(), "nobody"); return err },
		} {
			err := find()
			if !errors.Is(err, cluster.ErrNotFound) || errors.Is(err, cluster.ErrUnreachable) || !strings.Contains(err.Error(), `"nobody"`) {
				w.Errorf("%s = %v, want that there is no nobody", what, err)
			}
		}
		_, err := a.Find(w.ctx(), "no\nbody")
		if bad := new(identity.NameError); !errors.As(err, &bad) || errors.Is(err, cluster.ErrNotFound) {
			w.Errorf("Find of what is no name = %v, want a NameError", err)
		}
	})
}

// whatever is found, no connection and no subscription stays for it: what
// a node holds depends neither on how often it looked nor on whom it found.
func TestRegistry_A10_findLeavesNothing(t *testing.T) {
	// Not parallel: it counts open files.
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		var names []string
		for i := range 30 {
			names = append(names, w.spawn(a, fmt.Sprintf("bob-%d", i), serveDouble()).ID().Name)
		}
		stillServes(w, w.find(b, names[0])) // The link, and what each node holds for good.
		before, closed := w.subscriptions(), asBefore(t, "descriptors", descriptors)
		for range 3 {
			for _, name := range names {
				w.find(b, name)
			}
		}
		closed()
		w.eventually(func() error {
			if now := w.subscriptions(); now > before+len(names) { // A name's news at most, which is bounded; see the client.
				return fmt.Errorf("%d subscriptions, %d before", now, before)
			}
			return nil
		})
		if s := b.Stats(); s.Contexts+s.Tasks+s.Requests != 0 {
			w.Errorf("after finding, the node holds %+v", s)
		}
	})
}

// who has left does not satisfy who comes to wait; the next holder does, which
// wakes the waiter.
func TestRegistry_A11_A13_waitAfterTheLastHolderLeft(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		first := w.spawn(a, "late", serveDouble())
		if p, err := b.WaitFor(w.ctx(), "late"); err != nil || !p.ID().Equal(first.ID()) {
			w.Errorf("WaitFor = %v, %v, want %v", p, err, first.ID())
		}
		if err := first.Cancel(w.ctx(), nil); err != nil {
			w.Fatal(err)
		}
		found := make(chan *cluster.Portal, 1)
		var wg sync.WaitGroup
		wg.Go(func() {
			p, err := b.WaitFor(w.ctx(), "late")
			if err != nil {
				w.Error(err)
			}
			found <- p
		})
		w.notYet("WaitFor", found)
		second := w.spawn(a, "late", serveDouble())
		if p := within(w, "the next holder", found); p != nil && !p.ID().Equal(second.ID()) {
			w.Errorf("WaitFor = %v, want the second", p.ID())
		}
		wg.Wait()
	})
}

// notYet fails the test if something comes that must not, within a moment that
// would let it.
func (w *world) notYet(what string, ch <-chan *cluster.Portal) {
	w.Helper()
	select {
	case p := <-ch:
		w.Errorf("%s returned %v too early", what, p)
	case <-time.After(150 * time.Millisecond):
	}
}

// subscriptions counts what the clients of the fabric hold.
func (w *world) subscriptions() int {
	if w.broker == nil {
		return 0 // The fabric in memory tells nobody.
	}
	return w.broker.Subscriptions()
}
