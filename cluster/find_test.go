package cluster_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// Find, WaitFor and Query choose the newest, FindAll has each
// once, over any fabric.
func TestFind_A14_A15_A36_theNewestOfAll(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a := w.node("a")
		b := w.node("b")
		c := w.node("c")
		older := w.spawn(a, "bob")
		for _, n := range []*cluster.Node{a, b, c} {
			w.eventually(func() error { return chooses(w, n, older.ID().UUID.String()) })
		}
		newer := w.spawn(b, "bob")
		for _, n := range []*cluster.Node{a, b, c} {
			w.eventually(func() error { return chooses(w, n, newer.ID().UUID.String()) }) // Once the news have arrived.
			all, err := n.FindAll(w.ctx(), "bob")
			if err != nil || len(all) != 2 || !all[0].ID().Equal(newer.ID()) || !all[1].ID().Equal(older.ID()) {
				w.Errorf("%v: FindAll = %v, %v, want both, the newest first", n.ID(), all, err)
			}
		}
		if err := newer.Cancel(w.ctx(), nil); err != nil {
			w.Fatal(err)
		}
		for _, n := range []*cluster.Node{a, b, c} {
			if p := w.find(n, "bob"); !p.ID().Equal(older.ID()) { // At once: it asks.
				w.Errorf("%v: Find = %v, want the one that lives", n.ID(), p.ID())
			}
			if p, err := n.Query(w.ctx(), "nobody"); !errors.Is(err, cluster.ErrNotFound) {
				w.Errorf("%v: Query = %v, %v, want %v", n.ID(), p, err, cluster.ErrNotFound)
			}
		}
	})
}

// chooses returns nil if all lookups of n choose the bob of that uuid.
func chooses(w *world, n *cluster.Node, uuid string) error {
	for _, look := range []func(context.Context, string) (*cluster.Portal, error){n.Find, n.WaitFor, n.Query} {
		p, err := look(w.ctx(), "bob")
		if err != nil {
			return err
		}
		if p.ID().UUID.String() != uuid {
			return errors.New("another one is chosen")
		}
	}
	return nil
}

// with a peer at hand nobody is asked; Query never asks a node. Each
// message takes 10 ms here.
func TestFind_A17_A36_takesNoNetwork(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		if _, err := b.Spawn(t.Context(), "bob", stream.Serve(started)); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Find(t.Context(), "bob"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second) // The news of its arrival causes another lookup, a second later.
		c.FaultAll(simcluster.Fault{Delay: 10 * time.Millisecond})
		takes := func(what string, want time.Duration, look func(context.Context, string) (*cluster.Portal, error)) {
			t.Helper()
			start := time.Now()
			if _, err := look(t.Context(), "bob"); err != nil {
				t.Errorf("%s: %v", what, err)
			}
			if d := time.Since(start); d != want {
				t.Errorf("%s took %v, want %v", what, d, want)
			}
		}
		takes("Query", 0, a.Query)
		takes("Find without a context", 20*time.Millisecond, a.Find)
		p, err := a.Find(t.Context(), "bob")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Open(t.Context(), p, 1, func(ctx context.Context, _ *parent, _ int) error {
			time.Sleep(time.Minute) // The heartbeats keep the proof fresh.
			takes("Find of a peer", 0, a.Find)
			takes("Find of a peer by waiting", 0, a.WaitFor)
			c.Cut(b, a)
			time.Sleep(1900 * time.Millisecond) // Not lost yet, but not proved any more.
			if _, err := a.Find(ctx, "bob"); err == nil || errors.Is(err, cluster.ErrNotFound) {
				t.Errorf("Find of a peer that is not heard = %v, want that it may be alive", err)
			}
			return errors.New("enough")
		}); err == nil {
			t.Error("Open = nil, want an error")
		}
		c.Heal()
	})
}

// A loss of the link takes nobody out of sight who is there again: 5 seconds it was.
func TestFind_findsAtOnceAfterALoss(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		if _, err := b.Spawn(t.Context(), "bob", stream.Serve(started)); err != nil {
			t.Fatal(err)
		}
		p, err := a.Find(t.Context(), "bob")
		if err != nil {
			t.Fatal(err)
		}
		_, err = stream.Open(t.Context(), p, 1, func(ctx context.Context, _ *parent, _ int) error {
			c.Cut(b, a)
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.As(err, new(*cluster.LinkLost)) {
			t.Fatalf("Open = %v, want a LinkLost", err)
		}
		c.Heal()
		start := time.Now()
		if _, err := a.Find(t.Context(), "bob"); err != nil {
			t.Errorf("after the loss: %v", err)
		}
		if d := time.Since(start); d > time.Second {
			t.Errorf("Find took %v, want no wait", d)
		}
	})
}

// Watch yields who is there, who comes and who goes, over any fabric.
func TestNode_watch(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		first := w.spawn(b, "bob")
		ctx, stop := context.WithCancel(w.ctx())
		changes, err := a.Watch(ctx, "bob")
		if err != nil {
			w.Fatal(err)
		}
		type change struct {
			uuid string
			came bool
		}
		seen := make(chan change, 10)
		var wg sync.WaitGroup
		wg.Go(func() {
			for p, came := range changes {
				seen <- change{p.ID().UUID.String(), came}
			}
		})
		want := func(what string, p *cluster.Portal, came bool) {
			w.Helper()
			if got := within(w, what, seen); got != (change{p.ID().UUID.String(), came}) {
				w.Errorf("%s: Watch yields %v, want %v, %t", what, got, p.ID().UUID, came)
			}
		}
		want("who is there", first, true)
		second := w.spawn(a, "bob")
		want("who comes", second, true)
		if err := first.Cancel(w.ctx(), nil); err != nil {
			w.Fatal(err)
		}
		want("who goes", first, false)
		stop()
		wg.Wait()
		if _, err := a.Watch(w.ctx(), ""); err == nil {
			w.Error("Watch of no name, want an error")
		}
	})
}

// a Find that runs while the actor's node closes ends in time, and finds
// nobody who is gone.
func TestFind_A13_whileTheNodeCloses(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		if _, err := b.Spawn(t.Context(), "bob"); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Find(t.Context(), "bob"); err != nil {
			t.Fatal(err)
		}
		c.FaultAll(simcluster.Fault{Delay: 20 * time.Millisecond, Jitter: 50 * time.Millisecond})
		var wg sync.WaitGroup
		closed := make(chan struct{})
		for i := range 20 {
			wg.Go(func() {
				time.Sleep(time.Duration(i) * 10 * time.Millisecond)
				begun, start := isDone(closed), time.Now()
				p, err := a.Find(t.Context(), "bob")
				if err != nil && !errors.Is(err, cluster.ErrNotFound) || begun && err == nil {
					t.Errorf("Find %d = %v, %v (the node was closed before: %t)", i, p, err, begun)
				}
				if d := time.Since(start); d > 2*time.Second {
					t.Errorf("Find %d took %v", i, d)
				}
			})
		}
		time.Sleep(50 * time.Millisecond)
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		close(closed)
		wg.Wait()
		synctest.Wait()
	})
}

func isDone(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
