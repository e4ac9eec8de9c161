package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// tally counts what each node has served.
type tally struct {
	mu     sync.Mutex
	served map[string]int
	last   map[string]time.Time // When a call began there last.
}

const serve = cluster.Func[time.Duration, string]("serve")

// spawn starts an actor on n whose calls take the time that they are told.
func (c *tally) spawn(t *testing.T, n *cluster.Node) {
	t.Helper()
	name := n.ID().Name
	if _, err := n.Spawn(t.Context(), "shop", serve.Serve(func(ctx context.Context, d time.Duration) (string, error) {
		c.mu.Lock()
		c.served[name]++
		c.last[name] = time.Now()
		c.mu.Unlock()
		if d > 0 {
			select {
			case <-time.After(d):
			case <-ctx.Done():
			}
		}
		return name, nil
	})); err != nil {
		t.Fatal(err)
	}
}

// Actors on several nodes share the calls evenly, even if one of them is on the node of the callers.
// One that is frozen gets nothing new after a second.
func TestSpread_sharesCalls(t *testing.T) {
	for _, frozen := range []bool{false, true} {
		t.Run(fmt.Sprintf("frozen=%v", frozen), func(t *testing.T) {
			simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
				c.FaultAll(simcluster.Fault{Delay: time.Millisecond})
				count := &tally{served: make(map[string]int), last: make(map[string]time.Time)}
				nodes := []*cluster.Node{c.Node("a"), c.Node("b"), c.Node("c")}
				for _, n := range nodes {
					count.spawn(t, n)
				}
				given := make(map[string]time.Time) // When the frozen node got its last call.
				var frozenAt time.Time
				var wg sync.WaitGroup
				for range 64 {
					wg.Go(func() {
						for i := range 6000 / 64 {
							err := nodes[0].Spread(t.Context(), "shop", func(p *cluster.Portal) error {
								count.mu.Lock()
								given[p.ID().Node.Name] = time.Now()
								count.mu.Unlock()
								_, err := serve.Call(t.Context(), p, time.Duration(i%3)*10*time.Millisecond)
								return err
							})
							if _, lost := errors.AsType[*cluster.LinkLost](err); err != nil && (!frozen || !lost) {
								t.Error(err)
								return
							}
						}
					})
				}
				if frozen {
					time.Sleep(100 * time.Millisecond)
					frozenAt = time.Now()
					c.Stall(nodes[2])
					c.Cut(nodes[2], nodes[0])
					c.Cut(nodes[2], nodes[1])
				}
				wg.Wait()
				c.Heal()
				c.Release(nodes[2])
				if late := given["c"].Sub(frozenAt); frozen && late > time.Second {
					t.Errorf("a frozen node got work %v later", late)
				}
				count.mu.Lock() // The node that was frozen still serves.
				defer count.mu.Unlock()
				for _, n := range nodes {
					if part := count.served[n.ID().Name] * 100 / 6000; !frozen && (part < 28 || part > 39) {
						t.Errorf("node %v served %d %% of the calls, want a third", n.ID(), part)
					}
				}
			})
		})
	}
}

// Long jobs that begin at once are shared evenly, whoever had more short ones before.
func TestSpread_sharesJobs(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		count := &tally{served: make(map[string]int), last: make(map[string]time.Time)}
		client := c.Node("client")
		for _, name := range []string{"a", "b", "c"} {
			count.spawn(t, c.Node(name))
		}
		call := func(d time.Duration) {
			if err := client.Spread(t.Context(), "shop", func(p *cluster.Portal) error {
				_, err := serve.Call(t.Context(), p, d)
				return err
			}); err != nil {
				t.Error(err)
			}
		}
		for range 2 {
			call(0)
		}
		time.Sleep(time.Second)
		clear(count.served)
		var wg sync.WaitGroup
		for range 12 {
			wg.Go(func() { call(time.Second) })
		}
		wg.Wait()
		for name, n := range count.served {
			if n != 4 {
				t.Errorf("node %s got %d jobs of 12, want 4", name, n)
			}
		}
	})
}

// An actor that is busy has done nothing, even if it was asked in the wrong way before.
func TestSpread_refusalIsNoWork(t *testing.T) {
	t.Parallel()
	const buy = cluster.Task[int, int, int, int, int]("buy")
	eachFabric(t, func(w *world) {
		client := w.node("client")
		busy := func(context.Context, *cluster.Child[int, int, int], int) (int, error) { return 0, cluster.ErrBusy }
		for _, name := range []string{"a", "b"} {
			w.spawn(w.node(name), "shop", buy.Serve(busy))
		}
		for name, spread := range map[string]func(context.Context, string, func(*cluster.Portal) error) error{"Spread": client.Spread, "Try": client.Try} {
			asked := make(map[string]bool)
			err := spread(w.ctx(), "shop", func(p *cluster.Portal) error {
				asked[p.ID().Node.Name] = true
				if _, err := cluster.Func[int, int]("buy").Call(w.ctx(), p, 1); !p.Refused(err, cluster.ErrWrongKind) {
					t.Errorf("call of a task: %v", err)
				}
				if _, err := cluster.Func[int, int]("sell").Call(w.ctx(), p, 1); !p.Refused(err, cluster.ErrNoEndpoint) {
					t.Errorf("call of nothing: %v", err)
				}
				_, err := buy.Open(w.ctx(), p, 1, func(context.Context, *cluster.Parent[int, int, int], int) error { return nil })
				return err
			})
			if len(asked) != 2 || !errors.Is(err, cluster.ErrBusy) {
				t.Errorf("%s asked %v, want both; %v", name, asked, err)
			}
		}
		if err := client.Spread(w.ctx(), "nobody", nil); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("nobody has the name: %v", err)
		}
	})
}
