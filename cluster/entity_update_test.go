package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

// The endpoints of lamps return the name of their node.
const (
	lampSwitch = cluster.Func[int, string]("switch")
	lampDim    = cluster.Func[int, string]("dim")
	lampFade   = cluster.Task[int, int, int, int, string]("fade")
	lampTypo   = cluster.Func[int, string]("dimm")
)

// lamps is a kind that is being updated. Only nodes named "new…" have dim and fade, and not for the keys "plain…".
type lamps struct {
	*world
	kind     cluster.Kind
	maxTasks int
	starts   atomic.Int64
	moves    atomic.Int64
	open     sync.Map // The keys that have not ended.
}

func (l *lamps) host(name string) *cluster.Node {
	k := l.kind
	k.Name, k.Serve = "lamp", l.serve
	k.Allow = func(identity.ActorID) bool { return true }
	return l.with(cluster.Config{Name: name, MaxTasks: l.maxTasks, Kinds: []cluster.Kind{k}})
}

func (l *lamps) serve(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
	l.starts.Add(1)
	key, node := cluster.Key(ctx), own.Node().ID().Name
	if other, isOpen := l.open.LoadOrStore(key, node); isOpen {
		l.Errorf("%s starts on %s, but has not ended on %s", key, node, other)
	}
	err := cluster.OnEnd(ctx, func(_ context.Context, reason error) error {
		if errors.Is(reason, cluster.ErrMoved) {
			l.moves.Add(1)
		}
		l.open.Delete(key)
		return nil
	})
	where := func(context.Context, int) (string, error) { return node, nil }
	all := []cluster.Endpoint{lampSwitch.Serve(where)}
	if strings.HasPrefix(node, "new") && !strings.HasPrefix(key, "plain") {
		all = append(all, lampDim.Serve(where), lampFade.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], _ int) (string, error) {
			return node, c.Started(ctx, 0)
		}))
	}
	return all, err
}

// callKeys calls f for keys with a prefix, one after the other, and returns the keys by their node.
func (l *lamps) callKeys(from *cluster.Node, f cluster.Func[int, string], prefix string, keys int) map[string][]string {
	l.Helper()
	byNode := map[string][]string{}
	for i := range keys {
		key := prefix + strconv.Itoa(i)
		node, err := f.Call(l.ctx(), from.Entity("lamp", key), 0)
		if err != nil {
			l.Fatalf("%s of %s: %v", f, key, err)
		}
		byNode[node] = append(byNode[node], key)
	}
	return byNode
}

func (l *lamps) expectNoEndpoint(from *cluster.Node, f cluster.Func[int, string], key string) {
	l.Helper()
	p := from.Entity("lamp", key)
	if _, err := f.Call(l.ctx(), p, 0); !p.Refused(err, cluster.ErrNoEndpoint) {
		l.Errorf("%s of %s: got %v, want ErrNoEndpoint", f, key, err)
	}
}

func TestUpdate_newKeysStartWhereTheirEndpointExists(t *testing.T) {
	for _, perOwner := range []bool{false, true} {
		inBubble(t, func(w *world) {
			l := &lamps{world: w, kind: cluster.Kind{PerOwner: perOwner}}
			nodes := []*cluster.Node{l.host("old1"), l.host("old2"), l.host("new1"), l.host("new2"), w.node("caller")}
			for _, from := range nodes {
				if got := l.callKeys(from, lampDim, from.ID().Name+"-", 40); len(got) != 2 {
					w.Errorf("the new nodes do not share the keys: %v", got)
				}
			}
			if got := l.starts.Load(); got != 202 || l.moves.Load() != 2 {
				w.Errorf("%d starts and %d moves for 200 keys, want one move from each old node", got, l.moves.Load())
			}
			if got := l.callKeys(nodes[4], lampSwitch, "any", 100); len(got) != 4 {
				w.Errorf("the old endpoint does not use all nodes: %v", got)
			}
		})
	}
}

func TestUpdate_callersOfNewKeysMayRace(t *testing.T) {
	inBubble(t, func(w *world) {
		l := &lamps{world: w}
		var wg sync.WaitGroup
		for _, from := range []*cluster.Node{l.host("old1"), l.host("old2"), l.host("new")} {
			for i := range 30 {
				ctx, p := w.ctx(), from.Entity("lamp", strconv.Itoa(i))
				wg.Go(func() {
					if _, err := lampDim.Call(ctx, p, 0); err != nil {
						w.Error(err)
					}
				})
				wg.Go(func() {
					if _, err := lampFade.Open(ctx, p, 0, func(context.Context, *cluster.Parent[int, int, string], int) error { return nil }); err != nil {
						w.Error(err)
					}
				})
			}
		}
		w.await("the calls", &wg)
	})
}

func TestUpdate_aRunningEntityStays(t *testing.T) {
	inBubble(t, func(w *world) {
		l := &lamps{world: w}
		keys := l.callKeys(l.host("old"), lampSwitch, "k", 20)["old"]
		updated := l.host("new")
		for _, key := range keys {
			l.expectNoEndpoint(updated, lampDim, key)
		}
		if got := l.starts.Load(); got != 20 {
			w.Errorf("%d starts for 20 keys", got)
		}
	})
}

func TestUpdate_keysMayDifferInTheirEndpoints(t *testing.T) {
	inBubble(t, func(w *world) {
		l := &lamps{world: w}
		l.host("old")
		l.host("new1")
		from := l.host("new2")
		l.callKeys(from, lampSwitch, "plain", 40)
		l.callKeys(from, lampDim, "a", 40)
		l.expectNoEndpoint(from, lampDim, "plain")
		if got := l.callKeys(from, lampDim, "b", 40); len(got) != 2 {
			w.Errorf("the new nodes do not share the keys: %v", got)
		}
	})
}

func TestUpdate_anUnknownEndpointTakesTheRoomOfOneEntity(t *testing.T) {
	inBubble(t, func(w *world) {
		l := &lamps{world: w, kind: cluster.Kind{Max: 1}}
		l.host("old")
		l.host("new1")
		from := l.host("new2")
		l.callKeys(from, lampSwitch, "k", 59)
		l.expectNoEndpoint(from, lampTypo, "typo")
		<-time.After(5 * time.Second) // Until then, the new entity expects a call and is not idle.
		l.expectNoEndpoint(from, lampDim, "plain")
		if got := l.starts.Load(); got != 61 {
			w.Errorf("%d starts for 61 keys", got)
		}
	})
}

func TestUpdate_anUnknownEndpointFailsForAllCallers(t *testing.T) {
	inBubble(t, func(w *world) {
		l := &lamps{world: w}
		var wg sync.WaitGroup
		for _, from := range []*cluster.Node{l.host("old1"), l.host("old2"), l.host("new")} {
			for i := range 20 {
				wg.Go(func() { l.expectNoEndpoint(from, cluster.Func[int, string](fmt.Sprint("typo", i)), strconv.Itoa(i%5)) })
			}
		}
		w.await("the calls", &wg)
	})
}

func TestUpdate_aCallWaitsForAFullNodeWithItsEndpoint(t *testing.T) {
	inBubble(t, func(w *world) {
		l := &lamps{world: w, kind: cluster.Kind{Max: 1}}
		from := l.host("old")
		l.host("new")
		var wg sync.WaitGroup
		for i := range 10 {
			wg.Go(func() {
				ctx, stop := context.WithTimeout(w.Context(), time.Minute)
				defer stop()
				if _, err := lampDim.Call(ctx, from.Entity("lamp", strconv.Itoa(i)), 0); err != nil {
					w.Error(err)
				}
			})
		}
		wg.Wait()
	})
}

func TestUpdate_aCallWaitsForANodeThatIsTooBusyToAnswer(t *testing.T) {
	inBubble(t, func(w *world) {
		l := &lamps{world: w, maxTasks: 1}
		from, began := l.host("old"), make(chan bool)
		slow := w.spawn(l.host("new"), "slow", lampSwitch.Serve(func(context.Context, int) (string, error) {
			close(began)
			<-time.After(time.Second)
			return "", nil
		}))
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { _, _ = lampSwitch.Call(w.ctx(), from.Portal(slow.ID()), 0) })
		<-began
		if _, err := lampDim.Call(w.ctx(), from.Entity("lamp", "k"), 0); errors.Is(err, cluster.ErrNoEndpoint) || l.starts.Load() != 2 {
			w.Errorf("got %v after %d starts", err, l.starts.Load())
		}
	})
}
