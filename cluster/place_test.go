package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// A node starts only what it declares, for whom it allows it.
func TestStart_G35_refused(t *testing.T) {
	t.Parallel()
	private := doubler
	private.Name, private.Allow = "private", nil
	choosy := doubler
	choosy.Name, choosy.Allow = "choosy", func(caller identity.ActorID) bool { return caller.Name == "friend" }
	inBubble(t, func(w *world) {
		n, friend := w.node("a"), w.node("friend")
		w.with(cluster.Config{Name: "b", Kinds: []cluster.Kind{private, choosy}})
		try := func(n *cluster.Node, kind cluster.Kind) (err error) {
			_ = n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
				_, err = nursery.Start(ctx, "actor", kind, cluster.Place{Any: true})
				nursery.Cancel(nil)
				return nil
			})
			return err
		}
		for _, kind := range []cluster.Kind{private, choosy, doubler} {
			if err := try(n, kind); !errors.Is(err, cluster.ErrNotFound) {
				w.Errorf("%s: %v, want ErrNotFound", kind.Name, err)
			}
		}
		if err := try(friend, choosy); err != nil {
			w.Errorf("who is allowed: %v", err)
		}
	})
}

// Actors go to the node that is named, has the label, or has the least to do.
func TestStart_placement(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n := w.node("a")
		busy := w.with(cluster.Config{Name: "b", Kinds: []cluster.Kind{doubler}, Labels: []string{"gpu"}})
		w.with(cluster.Config{Name: "c", Kinds: []cluster.Kind{doubler}})
		for range 3 {
			w.spawn(busy, "other", serveDouble())
		}
		err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
			defer nursery.Cancel(nil)
			for _, tt := range []struct {
				place cluster.Place
				node  string
			}{{cluster.Place{}, "a"}, {cluster.Place{Any: true}, "c"}, {cluster.Place{Label: "gpu"}, "b"}, {cluster.Place{Node: "b"}, "b"}, {cluster.Place{Node: "c"}, "c"}} {
				p, err := nursery.Start(ctx, "actor", doubler, tt.place)
				if err != nil {
					return err
				}
				if got := p.ID().Node.Name; got != tt.node {
					w.Errorf("%+v: on %s, want %s", tt.place, got, tt.node)
				}
			}
			_, err := nursery.Start(ctx, "actor", doubler, cluster.Place{Label: "tape"})
			if !errors.Is(err, cluster.ErrNotFound) {
				w.Errorf("no such label: %v", err)
			}
			return nil
		})
		if err != nil {
			w.Error(err)
		}
	})
}

// Who gives up before a host has been chosen hears why, not that there is none.
func TestStart_canceledWhileChoosing(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, cl *simcluster.Cluster) {
		n, host := cl.Node("a"), cl.Start(cluster.Config{Name: "b", Kinds: []cluster.Kind{doubler}})
		cl.Fault(n, host, simcluster.Fault{Delay: 10 * time.Millisecond})
		for after := 5 * time.Millisecond; ; after += 10 * time.Millisecond {
			err := n.Nursery(t.Context(), func(ctx context.Context, nursery *cluster.Nursery) error {
				defer nursery.Cancel(nil)
				ctx, cancel := context.WithTimeoutCause(ctx, after, errOwn)
				defer cancel()
				_, err := nursery.Start(ctx, "actor", doubler, cluster.Place{Node: "b"})
				return err
			})
			if err == nil {
				return
			}
			if !errors.Is(err, errOwn) || errors.Is(err, cluster.ErrNotFound) {
				t.Fatalf("given up after %v: %v, want its cause alone", after, err)
			}
		}
	})
}

// A Config whose kinds nobody could start is refused.
func TestStart_kindsAreChecked(t *testing.T) {
	t.Parallel()
	for _, kinds := range [][]cluster.Kind{{{Name: "x"}}, {{Serve: doubler.Serve}}, {doubler, doubler}} {
		if n, err := cluster.Start(t.Context(), cluster.Config{Kinds: kinds}); !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("%v: %v", kinds, err)
			_ = n.Close()
		}
	}
}

// K-09: who is linked to an actor that ends with its owner's nursery hears that it was
// the owner, and why, wherever the actor is.
func TestStart_K09_ownerIsTheCanceller(t *testing.T) {
	t.Parallel()
	kind := cluster.Kind{Name: "linked", Allow: anybody, Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
		return []cluster.Endpoint{stream.Serve(started)}, nil
	}}
	everywhere(t, func(w *world, n *cluster.Node, place cluster.Place) {
		other := w.node("c")
		up, ends := make(chan struct{}), make(chan error, 1)
		err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
			if _, err := nursery.Start(ctx, "actor", kind, place); err != nil {
				return err
			}
			go func() {
				_, err := stream.Open(w.ctx(), w.find(other, "actor"), 0, func(ctx context.Context, _ *parent, _ int) error {
					close(up)
					<-ctx.Done()
					return ctx.Err()
				})
				ends <- err
			}()
			<-up
			return errOwn
		})
		c, ok := errors.AsType[*cluster.Canceled](<-ends)
		if err != errOwn || !ok || !c.Canceller.Equal(n.ID()) || c.Reason() != errOwn.Error() {
			w.Errorf("%+v: the nursery returned %v, who was linked got %v, want the cancel by %v", place, err, c, n.ID())
		}
	}, kind)
}
