package discovery

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/transport"
)

var (
	largeNodes = flag.Int("large.nodes", 150, "nodes of TestLongLargeCluster")
	largeIdle  = flag.Duration("large.idle", time.Minute, "for how much virtual time they are idle")
)

const actorsPerLargeNode = 10

// Real clients and three real registrars run in virtual time, on a bus in memory. Computing takes no time there, so the
// test shows the protocol's delays and messages, and not what a machine can carry.
func TestLongLargeCluster(t *testing.T) {
	testkit.Long(t)
	if *largeNodes < largeCluster {
		t.Fatalf("-large.nodes must be at least %d", largeCluster)
	}
	sim.Bubble(t, func(t *testing.T) {
		w := &largeWorld{T: t, bus: transport.NewMemory().Attach()}
		defer w.close()
		for i := range w.registrars {
			w.startRegistrar(i)
		}
		wait(nodeLease)
		w.phase("all join within a second", nodeLease, w.startNodes)
		w.phase("settling", 0, func() { wait(lateFor) })
		w.phase("idle", 0, func() { wait(*largeIdle) })
		w.phase("a registrar restarts", 2*nodeLease, func() {
			_ = w.registrars[1].Close(withoutNotice()) // It reports that it has told nobody.
			w.startRegistrar(1)
		})
		w.phase("settling", 0, func() { wait(lateFor + nodeLease) })
		w.phase("a node is killed", time.Second, w.killNode)
		w.phase("a node is frozen", nodeLease+pollTimeout, func() { w.freezeNode() })
		w.phase("a third of the nodes is killed", 2*massFailureHold, func() {
			for range len(w.nodes) / 3 {
				w.killNode()
			}
		})
	})
}

// A largeWorld is the cluster of TestLongLargeCluster.
type largeWorld struct {
	*testing.T
	bus        *transport.MemoryBus // All share it, because closing a bus visits every subscription.
	gossip     sim.Gossip
	registrars [3]*Registrar
	advise     [3]func(connection string)
	nodes      []*Client
	dead       int      // So many of the first nodes are killed or frozen.
	held       sync.Map // The probe subjects of frozen nodes.

	toRegistrars, toNodes atomic.Int64 // messages that subscriptions have received in this phase
}

// A largeBus is the connection of one process of a largeWorld.
type largeBus struct {
	Bus
	received  *atomic.Int64
	isStopped atomic.Bool
}

func (b *largeBus) Publish(subject, reply string, data []byte) error {
	if b.isStopped.Load() {
		return nil
	}
	return b.Bus.Publish(subject, reply, data)
}

func (b *largeBus) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	if b.isStopped.Load() {
		return nil, fault.ErrClosed
	}
	return b.Bus.Request(ctx, subject, data)
}

func (b *largeBus) Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (func(), error) {
	return b.Bus.Subscribe(subject, queue, func(subject, reply string, data []byte) {
		if !b.isStopped.Load() {
			b.received.Add(1)
			handle(subject, reply, data)
		}
	})
}

// Holds implements Oracle for nodes that do not answer. A live node that fails its probes gets no lease.
func (w *largeWorld) Holds(_ context.Context, subject string) (holds, known bool) {
	_, holds = w.held.Load(subject)
	return holds, true
}

// withoutNotice returns a context with which Close does not announce the end.
func withoutNotice() context.Context {
	ctx, stop := context.WithCancel(context.Background())
	stop()
	return ctx
}

func (w *largeWorld) startRegistrar(i int) {
	var seeds []string
	if i > 0 {
		seeds = append(seeds, w.registrars[0].GossipAddr())
	}
	r, err := NewRegistrar(w.Context(), RegistrarConfig{
		Name: fmt.Sprint("r", i), Bus: &largeBus{Bus: w.bus, received: &w.toRegistrars}, Gossip: over(w.gossip.Join(), seeds...), Oracle: w,
		Disconnects: func(notify func(string)) (func(), error) {
			w.advise[i] = notify
			return func() {}, nil
		},
	})
	if err != nil {
		w.Fatal(err)
	}
	w.registrars[i] = r
}

func (w *largeWorld) startNodes() {
	var registering sync.WaitGroup
	defer registering.Wait()
	for i := range *largeNodes {
		id := identity.NodeID{Name: fmt.Sprint("n", i), UUID: identity.New()}
		c, err := Join(w.Context(), ClientConfig{Bus: &largeBus{Bus: w.bus, received: &w.toNodes}, Node: id})
		if err != nil {
			w.Fatal(err)
		}
		w.nodes = append(w.nodes, c)
		registering.Go(func() {
			for a := range actorsPerLargeNode {
				if err := c.Register(w.Context(), identity.ActorID{Name: fmt.Sprint("a", a), UUID: identity.New(), Node: id}, nil); err != nil {
					w.Error(err)
				}
			}
		})
		if (i+1)%(*largeNodes/100+1) == 0 { // Timers that are due together make the simulation faster.
			wait(10 * time.Millisecond)
		}
	}
}

// freezeNode stops the next live node, which keeps its subscriptions.
func (w *largeWorld) freezeNode() *Client {
	c := w.nodes[w.dead]
	w.dead++
	c.cfg.Bus.(*largeBus).isStopped.Store(true)
	w.held.Store(c.subjects.Probe(c.cfg.Node.UUID), true)
	return c
}

// killNode ends the next live node, and reports its closed connection.
func (w *largeWorld) killNode() {
	c := w.freezeNode()
	_ = c.Close(withoutNotice()) // It cannot tell a registrar.
	w.held.Delete(c.subjects.Probe(c.cfg.Node.UUID))
	for _, notify := range w.advise {
		notify(ConnectionPrefix + c.cfg.Node.UUID.String())
	}
}

// phase runs do. Within limit after that, each registrar must list all live nodes and have evicted exactly the dead ones.
func (w *largeWorld) phase(name string, limit time.Duration, do func()) {
	begun := time.Now()
	do()
	deadline, live := time.Now().Add(limit), len(w.nodes)-w.dead
	for _, r := range w.registrars {
		// Evictions also counts the actors of nodes that have refuted their eviction.
		for s := r.Status(); s.Actors != live*actorsPerLargeNode || s.Evictions != uint64(w.dead*actorsPerLargeNode); s = r.Status() {
			if !time.Now().Before(deadline) {
				w.Fatalf("%s: with %d live and %d dead nodes, the status after %v is %+v", name, live, w.dead, time.Since(begun), s)
			}
			wait(100 * time.Millisecond)
		}
	}
	w.Logf("%s: %v, %d nodes; %d messages to a registrar, and %d to a node",
		name, time.Since(begun), live, w.toRegistrars.Swap(0)/3, w.toNodes.Swap(0)/int64(live))
}

func (w *largeWorld) close() {
	_ = w.bus.Close() // First, so that no node is told about the end of the others.
	for _, r := range w.registrars {
		if r != nil {
			_ = r.Close(withoutNotice())
		}
	}
	for _, c := range w.nodes {
		_ = c.Close(withoutNotice())
	}
}
