package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A census knows where the actors of its kind run, and fails the test if one runs twice. An actor runs
// until it has cleaned up.
type census struct {
	*testing.T
	cleanup time.Duration
	failure error // What each cleanup returns.

	mu     sync.Mutex
	nodes  map[string]string // By actor.
	starts int
}

func (c *census) kind() cluster.Kind {
	return cluster.Kind{Name: "worker", Allow: func(identity.ActorID) bool { return true }, Serve: func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		me, _ := cluster.Self(ctx)
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.nodes == nil {
			c.nodes = make(map[string]string)
		}
		if other, ok := c.nodes[me.Name]; ok {
			c.Errorf("%v starts while it runs on %s", me, other)
		}
		c.nodes[me.Name] = me.Node.Name
		c.starts++
		own.Go(func(ctx context.Context) error {
			<-ctx.Done()
			<-time.After(c.cleanup)
			c.mu.Lock()
			defer c.mu.Unlock()
			delete(c.nodes, me.Name)
			return c.failure
		})
		return nil, nil
	}}
}

// on returns how many actors run on a node, or on all if node is empty.
func (c *census) on(node string) (actors int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range c.nodes {
		if node == "" || name == node {
			actors++
		}
	}
	return actors
}

// supervise starts actors from owner, and calls meanwhile. It returns an error unless all actors run within a minute
// after that.
func (c *census) supervise(owner *cluster.Node, s cluster.Supervision, actors int, place cluster.Place, meanwhile func()) error {
	return owner.Supervise(c.Context(), s, func(ctx context.Context, nursery *cluster.Nursery) error {
		defer nursery.Cancel(nil)
		for i := range actors {
			if _, err := nursery.Start(ctx, fmt.Sprint("worker-", i), c.kind(), place); err != nil {
				return err
			}
		}
		meanwhile()
		for began := time.Now(); c.on("") < actors && ctx.Err() == nil; <-time.After(100 * time.Millisecond) {
			if time.Since(began) > time.Minute {
				return fmt.Errorf("%d of %d actors run", c.on(""), actors)
			}
		}
		return nil
	})
}

func (c *census) host(in *clustertest.Cluster, name string) *cluster.Node {
	return in.Start(cluster.Config{Name: name, Kinds: []cluster.Kind{c.kind()}})
}

// retire drains and closes a node. No actor may run there when Drain has returned.
func (c *census) retire(n *cluster.Node) {
	c.Helper()
	if err := n.Drain(c.Context()); !errors.Is(err, c.failure) || c.on(n.ID().Name) > 0 {
		c.Errorf("after the drain of %v, %d actors run there: %v", n.ID(), c.on(n.ID().Name), err)
	}
	if err := n.Close(); err != nil {
		c.Error(err)
	}
}

func TestSupervise_G35_rollingRestart(t *testing.T) {
	t.Parallel()
	rollingRestart(t, 1, 1)
}

func TestLongSupervise_rollingRestart(t *testing.T) {
	t.Parallel()
	rollingRestart(t, 2, 1+uint64(testkit.Long(t)))
}

// rollingRestart checks that 100 actors survive a rolling restart of their five nodes. The seed decides the order, the
// pauses, how long actors take to end, and what the network does.
func rollingRestart(t *testing.T, firstSeed, lastSeed uint64) {
	for seed := firstSeed; seed <= lastSeed; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			clustertest.Test(t, clustertest.Options{Seed: seed}, func(t *testing.T, c *clustertest.Cluster) {
				random := rand.New(rand.NewPCG(seed, 0))
				upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(2) * random.Int64N(int64(d))) }
				all, owner := &census{T: t, cleanup: upTo(2 * time.Second)}, c.Node("owner")
				var hosts [5]*cluster.Node
				for i := range hosts {
					hosts[i] = all.host(c, fmt.Sprint("host-", i))
				}
				err := all.supervise(owner, cluster.Supervision{}, 100, cluster.Place{Any: true}, func() {
					c.FaultAll(clustertest.Fault{Delay: upTo(10 * time.Millisecond), Jitter: upTo(10 * time.Millisecond), Drop: float64(seed%3) / 200, Duplicate: float64(seed%2) / 50})
					for _, i := range random.Perm(len(hosts)) {
						all.retire(hosts[i])
						<-time.After(upTo(time.Second))
						all.host(c, hosts[i].ID().Name)
						<-time.After(upTo(time.Second))
					}
				})
				if err != nil || all.starts < 200 {
					t.Errorf("after %d starts: %v", all.starts, err)
				}
			})
		})
	}
}

// A drain is no restart under any strategy, even if the actors fail while they end. They spread over the
// other nodes.
func TestSupervise_G35_drainDoesNotCount(t *testing.T) {
	t.Parallel()
	for _, strategy := range []cluster.Strategy{cluster.OneForOne, cluster.OneForAll, cluster.RestForOne} {
		for _, failure := range []error{nil, errors.New("server closed")} {
			clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				all := &census{T: t, cleanup: time.Second, failure: failure}
				a := all.host(c, "a")
				err := all.supervise(c.Node("owner"), cluster.Supervision{Strategy: strategy, Restarts: -1}, 12, cluster.Place{Any: true}, func() {
					all.host(c, "b")
					all.host(c, "c")
					c.FaultAll(clustertest.Fault{Delay: time.Millisecond})
					all.retire(a)
					<-time.After(time.Second)
					if all.on("") != 12 || min(all.on("b"), all.on("c")) < 2 {
						t.Errorf("strategy %d: %d actors on b, %d on c", strategy, all.on("b"), all.on("c"))
					}
				})
				if errors.Is(err, cluster.ErrRestarts) || (err == nil) != (failure == nil) { // They also fail at the end of the nursery.
					t.Errorf("strategy %d, failure %v: %v", strategy, failure, err)
				}
			})
		}
	}
}

// An actor waits for its only node to come back, but not forever.
func TestSupervise_G35_waitsForItsPlace(t *testing.T) {
	t.Parallel()
	for away, want := range map[time.Duration]error{30 * time.Second: nil, 2 * time.Minute: cluster.ErrRestarts} {
		clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			all := &census{T: t}
			a := all.host(c, "a")
			err := all.supervise(c.Node("owner"), cluster.Supervision{}, 5, cluster.Place{Node: "a"}, func() {
				all.retire(a)
				<-time.After(away)
				all.host(c, "a")
			})
			if !errors.Is(err, want) {
				t.Errorf("away for %v: got %v, want %v", away, err, want)
			}
		})
	}
}

// However a node is lost, that is one restart, and its actors start again only when they have ended there.
func TestSupervise_G35_S4_lossOfANode(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(c *clustertest.Cluster, owner, host *cluster.Node){
		"closed":      func(_ *clustertest.Cluster, _, host *cluster.Node) { _ = host.Close() },
		"killed":      func(c *clustertest.Cluster, _, host *cluster.Node) { c.Kill(host) },
		"partitioned": func(c *clustertest.Cluster, _, host *cluster.Node) { c.Partition(host) },
		"deaf":        func(c *clustertest.Cluster, owner, host *cluster.Node) { c.Cut(owner, host) },
		"mute":        func(c *clustertest.Cluster, owner, host *cluster.Node) { c.Cut(host, owner) },
		"without a broker": func(c *clustertest.Cluster, _, host *cluster.Node) {
			for range 3000 { // For 30 seconds.
				c.Reset(host)
				<-time.After(10 * time.Millisecond)
			}
		},
	} {
		for restarts, want := range map[int]error{1: nil, -1: cluster.ErrRestarts} {
			clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				all, owner := &census{T: t, cleanup: 2 * time.Second}, c.Node("owner")
				a := c.Start(cluster.Config{Name: "a", Kinds: []cluster.Kind{all.kind()}, ResumeGrace: 20 * time.Second}) // Longer than its owner's.
				err := all.supervise(owner, cluster.Supervision{Restarts: restarts}, 10, cluster.Place{Any: true}, func() {
					all.host(c, "b")
					<-time.After(time.Second)
					lose(c, owner, a)
					<-time.After(10 * time.Second)
				})
				if !errors.Is(err, want) || want == nil && all.starts != 20 {
					t.Errorf("%s, %d restarts allowed: %d starts, and %v", name, restarts, all.starts, err)
				}
			})
		}
	}
}

// Nodes that are lost together are one restart. An owner cannot tell that from being cut off itself.
func TestSupervise_G35_S8_lossOfManyNodes(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(c *clustertest.Cluster, owner *cluster.Node, hosts []*cluster.Node){
		"the owner is cut off": func(c *clustertest.Cluster, owner *cluster.Node, _ []*cluster.Node) { c.Partition(owner) },
		"all but one are killed": func(c *clustertest.Cluster, _ *cluster.Node, hosts []*cluster.Node) {
			for _, host := range hosts[1:] {
				c.Kill(host)
			}
		},
	} {
		clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			all, owner := &census{T: t}, c.Node("owner")
			hosts := make([]*cluster.Node, 5)
			for i := range hosts {
				hosts[i] = all.host(c, fmt.Sprint("host-", i))
			}
			err := all.supervise(owner, cluster.Supervision{Restarts: 1}, 10, cluster.Place{Any: true}, func() {
				lose(c, owner, hosts)
				<-time.After(8 * time.Second)
				c.Heal()
			})
			if err != nil || all.starts < 18 {
				t.Errorf("%s: %d starts, and %v", name, all.starts, err)
			}
		})
	}
}
