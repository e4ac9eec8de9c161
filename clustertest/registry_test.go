package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const listedEcho = cluster.Func[string, string]("echo")

func showNode(n cluster.NodeInfo) string {
	return fmt.Sprintf("%s %s draining=%v reason=%v", n.ID.Name, n.State, n.Draining, n.Reason != "")
}

func showActor(a cluster.ActorInfo) string { return a.ID.Name + " " + a.State + " " + a.Reason }

// inRegistry runs f with two nodes, and a ctx that ends a watch which waits in vain.
func inRegistry(t *testing.T, f func(ctx context.Context, t *testing.T, c *clustertest.Cluster, a, b *cluster.Node)) {
	t.Helper()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
		defer stop()
		f(ctx, t, c, c.Node("a"), c.Node("b"))
	})
}

// followWatch returns a function that checks how the next items of a watch begin.
func followWatch[Info any](t *testing.T, watch iter.Seq2[Info, error], show func(Info) string) func(...string) {
	t.Helper()
	next, stop := iter.Pull2(watch)
	t.Cleanup(stop)
	return func(prefixes ...string) {
		t.Helper()
		for _, want := range prefixes {
			if info, err, _ := next(); err != nil || !strings.HasPrefix(show(info), want) {
				t.Fatalf("got %q, %v, want %q", show(info), err, want)
			}
		}
	}
}

func TestWatchNodes_reportsEachState(t *testing.T) {
	t.Parallel()
	inRegistry(t, func(ctx context.Context, t *testing.T, c *clustertest.Cluster, a, b *cluster.Node) {
		want := followWatch(t, a.WatchNodes(ctx), showNode)
		want("a up", "b up")
		c.Partition(b)
		want("b suspect draining=false reason=true", "b evicted draining=false reason=true")
		if nodes, err := a.Nodes(ctx); len(nodes) != 1 {
			t.Errorf("Nodes() = %v, %v, want only a", nodes, err)
		}
		c.Heal()
		want("b up draining=false reason=false")
		if err := errors.Join(b.Drain(ctx), b.Close(), c.Node("brief").Close()); err != nil {
			t.Fatal(err)
		}
		want("b up draining=true", "b left draining=true", "brief up", "brief left")
	})
}

func TestWatchActors_reportsEachState(t *testing.T) {
	t.Parallel()
	inRegistry(t, func(ctx context.Context, t *testing.T, c *clustertest.Cluster, a, b *cluster.Node) {
		must.Get(b.Spawn(ctx, "old", listedEcho.Serve(echo)))
		want := followWatch(t, a.WatchActors(ctx, cluster.ActorFilter{Node: "b"}), showActor)
		want("old up")
		must.Get(a.Spawn(ctx, "elsewhere", listedEcho.Serve(echo)))
		brief := must.Get(b.Spawn(ctx, "brief", listedEcho.Serve(echo)))
		if err := a.Portal(brief.ID()).Cancel(ctx, errors.New("enough")); err != nil {
			t.Fatal(err)
		}
		want("brief up", fmt.Sprintf("brief left canceled by %v: enough", a.ID()))
		c.Partition(b)
		want("old suspect", "old evicted")
		c.Heal()
		want("old up")

		c.Partition(a) // The watch misses the end, and learns it from the next list.
		c.Kill(b)
		time.AfterFunc(time.Minute, c.Heal)
		want("old evicted")
	})
}

func TestActors_selectsByNameNodeAndKind(t *testing.T) {
	t.Parallel()
	inRegistry(t, func(ctx context.Context, t *testing.T, c *clustertest.Cluster, a, b *cluster.Node) {
		room := cluster.Kind{Name: "room", Allow: func(identity.ActorID) bool { return true }}
		room.Serve = func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			return []cluster.Endpoint{listedEcho.Serve(echo)}, nil
		}
		other := room
		other.Name = "room:2"
		c.Start(cluster.Config{Name: "h", Kinds: []cluster.Kind{room, other}})
		for key, kind := range map[string]string{"é/*:%%": "room", strings.Repeat("x", 300): "room", "k": "room:2"} {
			must.Get(listedEcho.Call(ctx, a.Entity(kind, key), ""))
		}
		for kind, want := range map[string]int{"room": 2, "room:2": 1} { // An entity takes calls before it is listed.
			testkit.Eventually(t, "the entities are listed", func() bool {
				return len(must.Get(a.Actors(ctx, cluster.ActorFilter{Kind: kind}))) >= want
			})
		}
		must.Get(b.Spawn(ctx, "shop", listedEcho.Serve(echo)))
		must.Get(a.Spawn(ctx, "shop", listedEcho.Serve(echo)))
		for _, test := range []struct {
			filter cluster.ActorFilter
			want   []string
		}{
			{cluster.ActorFilter{Name: "shop"}, []string{"a||", "b||"}},
			{cluster.ActorFilter{Name: "sho"}, nil},
			{cluster.ActorFilter{Name: "shop", Node: "a"}, []string{"a||"}},
			{cluster.ActorFilter{Node: b.ID().Node.UUID.String()}, []string{"b||"}},
			{cluster.ActorFilter{Kind: "room"}, []string{"h|room|é/*:%%", "h|room|"}},
			{cluster.ActorFilter{Kind: "room:2"}, []string{"h|room:2|k"}},
		} {
			var got []string
			for _, actor := range must.Get(a.Actors(ctx, test.filter)) {
				got = append(got, actor.ID.Node.Name+"|"+actor.Kind+"|"+actor.Key)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("%+v selects %q, want %q", test.filter, got, test.want)
			}
		}
	})
}

func TestWatchActors_followsThousandsOfActors(t *testing.T) {
	t.Parallel()
	inRegistry(t, func(ctx context.Context, t *testing.T, c *clustertest.Cluster, a, b *cluster.Node) {
		var up, evicted []string
		for i := range 4200 { // Several pages, and too many for an event each.
			name := fmt.Sprintf("%04d", i)
			must.Get(b.Spawn(ctx, name, listedEcho.Serve(echo)))
			up, evicted = append(up, name+" up"), append(evicted, name+" evicted")
		}
		want := followWatch(t, a.WatchActors(ctx, cluster.ActorFilter{}), showActor)
		want(up...)
		c.Kill(b)
		time.Sleep(time.Minute)
		want(evicted...)
	})
}

func TestRegistry_failsWithTypedErrors(t *testing.T) {
	t.Parallel()
	inRegistry(t, func(ctx context.Context, t *testing.T, c *clustertest.Cluster, a, b *cluster.Node) {
		wantEnd := func(ctx context.Context, n *cluster.Node, f cluster.ActorFilter, want error) {
			t.Helper()
			var errs []error
			for _, err := range n.WatchActors(ctx, f) {
				errs = append(errs, err)
			}
			if len(errs) != 1 || !errors.Is(errs[0], want) {
				t.Errorf("the watch yields %v, want %v", errs, want)
			}
			if _, err := n.Actors(ctx, f); !errors.Is(err, want) {
				t.Errorf("the list fails with %v, want %v", err, want)
			}
		}
		wantEnd(ctx, a, cluster.ActorFilter{Name: "\xff"}, cluster.ErrMisuse)
		cause := errors.New("enough")
		limited, cancel := context.WithCancelCause(ctx)
		time.AfterFunc(time.Minute, func() { cancel(cause) })
		wantEnd(limited, a, cluster.ActorFilter{}, cause)
		time.AfterFunc(time.Minute, func() { _ = b.Close() })
		wantEnd(ctx, b, cluster.ActorFilter{}, cluster.ErrClosed)
		c.Partition(a)
		wantEnd(ctx, a, cluster.ActorFilter{}, cluster.ErrUnreachable)
	})
}
