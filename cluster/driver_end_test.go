package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// An endpoint closes its own node.
func TestDriver_endpointClosesItsNode(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", block.Serve(func(context.Context, cluster.None) (cluster.None, error) {
			if err := a.Close(); !errors.As(err, new(*cluster.TooSlow)) {
				t.Errorf("Close: %v", err)
			}
			return cluster.None{}, nil
		}))
		_, err := block.Call(w.ctx(), w.find(b, "actor"), cluster.None{})
		t.Log(err)
		w.forget(a)
	})
}

// Close while a peer does not read: its error names late tasks, and
// nothing else; there are none.
func TestDriver_closeWhileAPeerIsStalled(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		give := cluster.Func[int, []byte]("give")
		p := spawnOn(t, a, b, give.Serve(func(context.Context, int) ([]byte, error) {
			time.Sleep(time.Second)
			return make([]byte, 60<<10), nil
		}))
		var wg sync.WaitGroup
		for range 12 { // More than the window takes at first.
			wg.Go(func() { _, _ = give.Call(t.Context(), p, 1) })
		}
		time.Sleep(500 * time.Millisecond)
		c.Stall(b)
		time.Sleep(time.Second)
		if s := a.Stats(); s.Contexts+s.Tasks != 0 {
			t.Fatalf("%+v", s)
		}
		begun := time.Now()
		if err := a.Close(); err != nil {
			t.Errorf("Close of an idle node, after %v: %v", time.Since(begun), err)
		}
		c.Release(b)
		wg.Wait()
	})
}

// What nobody reads is counted, also if it comes when
// the block has ended, or waits where an endpoint returns.
func TestDriver_discardedIsCounted(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			err := c.Started(ctx, 1)
			for i := range 3 {
				err = errors.Join(err, c.Send(ctx, i))
			}
			time.Sleep(2 * time.Second)
			for i := range 5 {
				err = errors.Join(err, c.Send(ctx, i))
			}
			return "", err
		}))
		_, err := stream.Open(w.ctx(), w.find(b, "actor"), 1, func(ctx context.Context, c *parent, _ int) error {
			time.Sleep(time.Second)
			return c.Send(ctx, "nobody reads this")
		})
		if x, y := a.Stats().Discarded, b.Stats().Discarded; x != 1 || y != 8 || err != nil {
			t.Errorf("the child's node discarded %d, want 1; the parent's %d, want 8; %v", x, y, err)
		}
	})
}

// Cancel does not wait, as it says, though the peer takes nothing.
func TestDriver_cancelDoesNotWait(t *testing.T) {
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		sink := cluster.Func[[]byte, cluster.None]("sink")
		a, b := c.Node("a"), c.Node("b")
		p := spawnOn(t, a, b, stream.Serve(started), sink.Serve(func(context.Context, []byte) (cluster.None, error) { return cluster.None{}, nil }))
		_, err := stream.Open(t.Context(), p, 1, func(ctx context.Context, s *parent, _ int) error {
			c.Stall(a)
			var wg sync.WaitGroup
			for range 5000 {
				wg.Go(func() { _, _ = sink.Call(t.Context(), p, make([]byte, 3<<10)) })
			}
			time.Sleep(time.Millisecond) // Before the next heartbeat: the lane is full.
			begun := time.Now()
			s.Cancel(ctx, nil)
			if d := time.Since(begun); d > 0 {
				t.Errorf("Cancel took %v", d)
			}
			c.Release(a)
			wg.Wait()
			<-ctx.Done()
			return ctx.Err()
		})
		t.Log(err)
	})
}

func TestDriver_chaos(t *testing.T) {
	chaos(t, seeds(2))
}

func TestLongDriver_chaos(t *testing.T) {
	t.Parallel()
	chaos(t, seeds(40*testkit.Long(t)))
}

// chaos checks that whatever happens, all that is opened ends, and the links serve afterwards.
func chaos(t *testing.T, drawn []uint64) {
	for _, seed := range drawn {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			simcluster.Test(t, simcluster.Options{Seed: seed}, func(t *testing.T, c *simcluster.Cluster) {
				r := rand.New(rand.NewPCG(seed, 1))
				nodes := []*cluster.Node{c.Node("a"), c.Node("b"), c.Node("c")}
				var portals []*cluster.Portal
				for i, n := range nodes {
					p, err := n.Spawn(t.Context(), fmt.Sprint("actor", i), serveDouble(), stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
						if err := c.Started(ctx, 1); err != nil {
							return "", err
						}
						for i := range 40 {
							if err := c.Send(ctx, i); err != nil {
								return "", err
							}
							if arg%3 == 0 {
								time.Sleep(time.Duration(arg) * time.Millisecond)
							}
						}
						return "yo", nil
					}))
					if err != nil {
						t.Fatal(err)
					}
					_ = p
				}
				for i := range nodes {
					for j := range nodes {
						p, err := nodes[j].Find(t.Context(), fmt.Sprint("actor", i))
						if err != nil {
							t.Fatal(err)
						}
						portals = append(portals, p)
					}
				}
				var wg sync.WaitGroup
				slow := make(chan string, 10000)
				for g := range 12 {
					r := rand.New(rand.NewPCG(seed, uint64(g)+10))
					wg.Go(func() {
						for range 30 {
							begun := time.Now()
							p := portals[r.IntN(len(portals))].WithBuffer(cluster.Buffer{Size: 1 + r.IntN(6), Overrun: cluster.OverrunPolicy(r.IntN(3))})
							limit := time.Duration(1+r.IntN(4000)) * time.Millisecond
							ctx, cancel := context.WithTimeout(t.Context(), limit)
							mode := r.IntN(5)
							_, err := stream.Open(ctx, p, r.IntN(60), func(ctx context.Context, c *parent, _ int) error {
								k := 0
								all := c.All(ctx)
								if mode == 4 {
									u, err := c.Subscribe()
									if err != nil {
										return err
									}
									all = u.All(ctx)
								}
								for range all {
									k++
									if mode == 1 && k == 5 {
										c.Cancel(ctx, nil)
									}
									if mode == 2 && k == 3 {
										return nil
									}
									if mode == 3 {
										_ = c.State()
									}
								}
								return nil
							})
							cancel()
							if d := time.Since(begun); d > limit+14*time.Second {
								slow <- fmt.Sprintf("mode %d took %v: %v", mode, d, err)
							}
							time.Sleep(time.Duration(r.IntN(500)) * time.Millisecond)
						}
					})
				}
				for range 25 {
					x, y := nodes[r.IntN(3)], nodes[r.IntN(3)]
					switch r.IntN(7) {
					case 0:
						if x != y {
							c.Cut(x, y)
						}
					case 1:
						c.Partition(x)
					case 2:
						c.Heal()
					case 3:
						c.Blip(time.Duration(r.IntN(3000)) * time.Millisecond)
					case 4:
						if x != y {
							x.LoseLink(y)
						}
					case 5:
						c.FaultAll(simcluster.Fault{Drop: 0.1 * r.Float64(), Duplicate: 0.1, Reorder: 0.2, Jitter: 20 * time.Millisecond})
					case 6:
						c.Stall(x)
						time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond)
						c.Release(x)
					}
					time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
				}
				c.Heal()
				c.FaultAll(simcluster.Fault{})
				wg.Wait()
				close(slow)
				for s := range slow {
					t.Error(s)
				}
				time.Sleep(15 * time.Second)
				for _, p := range portals {
					if v, err := double.Call(t.Context(), p, 2); v != 4 || err != nil {
						t.Errorf("afterwards: %v", err)
					}
				}
			})
		})
	}
}
