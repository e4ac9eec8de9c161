package integration_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	storage "github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/transport"
)

// A network has a registrar with a history, and nodes, on a bus in memory. A nil node stands for the registrar.
type network struct {
	t       *testing.T
	memory  *transport.Memory
	history *history.History
	dying   sync.WaitGroup
	traces  trace.TracerProvider // Of new nodes. It may be nil.

	registry    *discovery.Registrar
	stopHistory func()

	batchDoubt atomic.Value // Why it may not know all batches.

	isQueueFrozen atomic.Bool // The dispatcher gets no requests.

	mu     sync.Mutex // Guards what follows.
	buses  map[*cluster.Node]*transport.MemoryBus
	dead   []identity.UUID
	unsure string // Why the registrar may not know all nodes.
}

// newNetwork returns a network whose registrar keeps the queue.
func newNetwork(t *testing.T) *network {
	n := &network{t: t, memory: transport.NewMemory()}
	bus := n.memory.Attach()
	n.buses = map[*cluster.Node]*transport.MemoryBus{nil: bus}
	t.Cleanup(func() { n.dying.Wait(); _ = bus.Close() })
	r, err := discovery.NewRegistrar(t.Context(), discovery.RegistrarConfig{Bus: bus, Fresh: true})
	n.check(err)
	t.Cleanup(func() { _ = r.Close(context.Background()) })
	n.registry = r
	t.Cleanup(func() { n.stopHistory() })
	n.startHistory(storage.Config{})
	return n
}

// startHistory starts the history of the registrar, in place of the one that it has.
func (n *network) startHistory(files storage.Config) {
	if n.stopHistory != nil {
		n.stopHistory()
	}
	r, bus := n.registry, n.bus(nil)
	actors := func(is func(identity.ActorID) bool) []identity.ActorID { _, found := r.Match(is); return found }
	h := history.Open(history.Config{
		Store: files, Actors: actors, QueueFor: []string{"declared"},
		Bus: freezingBus{bus, &n.isQueueFrozen}, Self: history.Registrar{Name: "r", ID: identity.New()},
		Group: func() history.Group { return history.Group{Size: 1, IsReady: true} },
		Nodes: func() (map[identity.NodeID]bool, error) {
			isAlive := make(map[identity.NodeID]bool)
			for _, n := range r.Nodes() {
				isAlive[n.Node] = n.State != discovery.StateEvicted
			}
			return isAlive, uncertain.Because(n.doubt())
		},
	})
	c, err := journal.Collect(journal.CollectorConfig{Bus: bus, History: h})
	n.check(err)
	n.history = h
	n.check(h.Serve(c))
	stop, err := (&journal.Locator{Bus: bus, Match: r.Match, Collector: c}).Serve()
	n.check(err)
	list := func(_ context.Context, q journal.RunQuery) (journal.RunList, error) { return h.Page(q), nil }
	find := func(digits, owner string) ([]identity.UUID, error) {
		if doubt, ok := n.batchDoubt.Load().(string); ok {
			return nil, uncertain.Because(doubt)
		}
		return h.Batches(digits, owner)
	}
	stopBatches, err := batches.Serve(bus, "", batches.Source{List: list, Store: doubtingStore{h, find}})
	n.check(err)
	quick := func(_ context.Context, q journal.RunQuery) (journal.RunList, error) { return h.QuickPage(q), nil }
	stopIDs, err := runs.ServeIDs(bus, "", quick, find, batches.IDs{History: h}.Owns)
	n.check(err)
	n.stopHistory = sync.OnceFunc(func() { stopIDs(); stopBatches(); stop(); c.Close(); _ = h.Close() })
}

// A freezingBus drops the requests to the queue while that is frozen.
type freezingBus struct {
	*transport.MemoryBus
	isFrozen *atomic.Bool
}

func (b freezingBus) Subscribe(subject, group string, handle func(subject, reply string, data []byte)) (func(), error) {
	return b.MemoryBus.Subscribe(subject, group, func(subject, reply string, data []byte) {
		if _, isToQueue := queue.SenderOf("", subject); !isToQueue || !b.isFrozen.Load() {
			handle(subject, reply, data)
		}
	})
}

// A doubtingStore finds batches by another function.
type doubtingStore struct {
	batches.Store
	find runs.BatchFinder
}

func (s doubtingStore) Batches(digits, owner string) ([]identity.UUID, error) {
	return s.find(digits, owner)
}

func (n *network) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *network) Node(name string) *cluster.Node {
	bus := n.memory.Attach()
	node, err := cluster.Start(n.t.Context(), cluster.Config{Name: name, Bus: bus, TracerProvider: n.traces})
	n.check(err)
	n.t.Cleanup(func() {
		if err := node.Close(); err != nil && !n.isKilled(node.ID().Node.UUID) {
			n.t.Errorf("close %s: %v", name, err)
		}
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	n.buses[node] = bus
	return node
}

func (n *network) bus(node *cluster.Node) *transport.MemoryBus {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.buses[node]
}

func (n *network) Fault(from, to *cluster.Node, f transport.Fault) {
	n.memory.SetFault(n.bus(from), n.bus(to), f)
}

func (n *network) Cut(from, to *cluster.Node) { n.memory.Cut(n.bus(from), n.bus(to)) }

// Isolate cuts node off from all others.
func (n *network) Isolate(node *cluster.Node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for other, bus := range n.buses {
		if other != node {
			n.memory.Cut(bus, n.buses[node])
			n.memory.Cut(n.buses[node], bus)
		}
	}
}

func (n *network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, from := range n.buses {
		for _, to := range n.buses {
			n.memory.Heal(from, to)
		}
	}
}

func (n *network) Kill(node *cluster.Node) {
	n.bus(node).Kill()
	n.dying.Go(func() { _ = node.Close() })
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dead = append(n.dead, node.ID().Node.UUID)
}

// ReportGone says for a successor of a killed node that this has ended.
func (n *network) ReportGone(node *cluster.Node) {
	n.t.Helper()
	gone := queue.Gone{Node: node.ID().Node, By: identity.NodeID{Name: "successor", UUID: identity.New()}}
	_, err := (&queue.Client{Bus: n.bus(nil)}).ReportGone(n.t.Context(), gone)
	n.check(err)
}

func (n *network) doubt() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.unsure
}

func (n *network) isKilled(node identity.UUID) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Contains(n.dead, node)
}
