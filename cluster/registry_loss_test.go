package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// an actor that lives but cannot be reached is not found, but nobody is told that
// it does not exist before registrars have evicted its node; who cancels it over the dead link is told within
// CancelGrace. When its node is reachable again, so is the actor.
func TestRegistry_A18_livingButUnreachable(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		spawned := spawnOn(t, a, b, serveDouble())
		c.Partition(a)
		begun := time.Now()
		if p, err := b.Find(t.Context(), spawned.ID().Name); !errors.Is(err, cluster.ErrUnreachable) || errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("Find of who is cut off = %v, %v, want that it may be alive", p, err)
		}
		if d := time.Since(begun); d > 4*time.Second {
			t.Errorf("it took %v, want four seconds at most", d)
		}
		begun = time.Now()
		if err := spawned.Cancel(t.Context(), nil); err == nil {
			t.Error("a cancel over the dead link succeeded")
		}
		if d := time.Since(begun); d > 4*time.Second {
			t.Errorf("that took %v, want CancelGrace of 3s at most", d)
		}
		time.Sleep(20 * time.Second)
		if p, err := b.Find(t.Context(), spawned.ID().Name); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("Find of who was evicted = %v, %v, want nobody", p, err)
		}
		c.Heal()
		time.Sleep(10 * time.Second)
		p, err := b.Find(t.Context(), spawned.ID().Name)
		if err != nil || !p.ID().Equal(spawned.ID()) {
			t.Fatalf("after the heal: %v, %v, want %v", p, err, spawned.ID())
		}
		if got, err := double.Call(t.Context(), p, 21); got != 42 || err != nil {
			t.Errorf("after the heal: %d, %v", got, err)
		}
	})
}

// there are no addresses to be taken over, but names of nodes are: who comes
// back under the name of a run that died owns what it registers, and nothing of
// the old run is found or listed any more.
func TestRegistry_A22_nextRunOwnsTheName(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		w.crashes = true
		other, old := w.node("other"), w.node("host")
		w.spawn(old, "bob", serveDouble())
		w.spawn(old, "only-then", serveDouble())
		w.observe(func(list func() []discovery.Record) {
			w.crash(old)
			again := w.node("host")
			bob := w.spawn(again, "bob", serveDouble())
			w.wantAll(other, "bob", bob)
			w.wantAbsent(other, "only-then")
			w.wantListed(list, bob)
		})
		stillServes(w, w.find(other, "bob"))
	})
}

// suspicion is not death. A node that neither hears nor says anything for two
// seconds and more is suspected, and keeps its names and its contexts.
func TestRegistry_A45_slowIsNotDead(t *testing.T) {
	t.Parallel()
	var log testkit.Log
	o := simcluster.Options{Config: cluster.Config{LinkTimeout: 6 * time.Second}, Logger: log.Logger()}
	simcluster.Test(t, o, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		p := spawnOn(t, a, b, serveDouble(), stream.Serve(started))
		_, err := stream.Open(t.Context(), p, 0, func(ctx context.Context, _ *parent, _ int) error {
			for range 5 {
				c.Stall(a)
				c.Partition(a)
				time.Sleep(2300 * time.Millisecond)
				c.Heal()
				c.Release(a)
				time.Sleep(time.Second)
				if found, err := b.Find(ctx, p.ID().Name); err != nil || !found.ID().Equal(p.ID()) {
					t.Errorf("a second after a stall: %v, %v, want %v", found, err, p.ID())
				}
				time.Sleep(4 * time.Second)
			}
			return errors.Join(ctx.Err(), errOwn)
		})
		if !errors.Is(err, errOwn) || errors.As(err, new(*cluster.LinkLost)) {
			t.Errorf("the context ended with %v, want what its body returned", err)
		}
	})
	if len(records(&log, "node_suspect")) == 0 {
		t.Error("nobody was suspected")
	}
	if evicted := records(&log, "node_evicted"); len(evicted) > 0 {
		t.Errorf("the registrar logged %q", evicted)
	}
}

// that no registrar answers is no fault of actors that end meanwhile: their nursery
// does not say that they ignored its cancel.
func TestRegistry_A47_actorsEndWithoutRegistrar(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		n := c.Node("a")
		if err := n.Nursery(t.Context(), func(ctx context.Context, nursery *cluster.Nursery) error {
			_, err := nursery.Spawn(ctx, "spawned", serveDouble())
			if err == nil {
				_, err = nursery.Start(ctx, "started", doubler, cluster.Place{})
			}
			c.Partition(n)
			nursery.Cancel(nil)
			return err
		}); err != nil {
			t.Error(err)
		}
		c.Heal()
	})
}
