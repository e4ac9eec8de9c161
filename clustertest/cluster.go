package clustertest

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lease"
	"github.com/tandem-actors/tandem/transport"
)

// timeout limits each wait of a Cluster: for the registrar or a node to start, for contexts to end after a test, and
// for the registrar to close.
const timeout = 30 * time.Second

// Options configure a test cluster. The zero value is ready to use.
type Options struct {
	// Seed decides which messages random faults hit. If zero, it is 1.
	Seed uint64

	// Config is the configuration of the nodes that [Cluster.Node] starts.
	Config cluster.Config

	// Logger is the logger of the registrar. If nil, the registrar does not log.
	Logger *slog.Logger
}

// A Cluster is a registrar and nodes on a simulated network. It ends with its test.
// Its methods may be called by several goroutines at once. Only the goroutine of the
// test may call [Cluster.Node] and [Cluster.Start], as they can end the test.
//
// A nil node stands for the registrar. Methods that get a node of another cluster fail
// the test and do nothing else.
type Cluster struct {
	t            testing.TB
	options      Options
	fabric       *transport.Memory
	registrar    *discovery.Registrar
	registrarBus *transport.MemoryBus
	voter        *lease.Server
	dying        sync.WaitGroup // waits for killed nodes to close

	mu          sync.Mutex // guards all below
	closed      bool
	members     []*member   // in the order of their start; the first is the registrar
	reconnectAt time.Time   // when the broker restarts after a Blip
	timer       *time.Timer // calls reconnect
}

// A member is a node on the fabric, or the registrar.
type member struct {
	node        *cluster.Node // nil for the registrar
	bus         *transport.MemoryBus
	reconnectAt time.Time // when the member reconnects; zero while it is connected
	killed      bool
}

// Test runs f in virtual time with a new cluster. See [New] for how the cluster ends.
func Test(t *testing.T, o Options, f func(t *testing.T, c *Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, New(t, o)) })
}

// New returns a cluster without nodes. When the test ends, the cluster does this:
//
//   - It ends all faults.
//   - It waits up to 30 seconds until no node has open contexts or tasks. If one still
//     has, the test fails.
//   - It closes the nodes, the last one first, and then the registrar. If the Close of
//     a node returns an error, the test fails. A [*cluster.EndError] is only logged, because
//     the test may have closed what its actors save to.
//
// Killed nodes cannot fail the test. A failed test logs its seed and how many messages
// faults have hit.
//
// In a synctest bubble, the cluster uses the time of the bubble.
func New(t testing.TB, o Options) *Cluster {
	t.Helper()
	if o.Seed == 0 {
		o.Seed = 1
	}
	c := &Cluster{t: t, options: o, fabric: transport.NewMemory()}
	c.fabric.Seed(o.Seed)
	c.registrarBus = c.fabric.Attach()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	r, err := discovery.NewRegistrar(ctx, discovery.RegistrarConfig{Bus: c.registrarBus, Fresh: true, Logger: o.Logger})
	if err != nil {
		t.Fatalf("clustertest: %v", err)
	}
	c.registrar = r
	c.voter, err = lease.Serve(lease.ServerConfig{Bus: c.registrarBus, Realm: identity.DefaultRealm, Name: "test", MaxLease: lease.Max, Fresh: true})
	if err != nil {
		t.Fatalf("clustertest: %v", err)
	}
	c.members = []*member{{bus: c.registrarBus}}
	c.timer = time.AfterFunc(time.Hour, c.reconnect)
	c.timer.Stop() // arm starts the timer when a member is disconnected.
	t.Cleanup(c.close)
	return c
}

// Node starts a node with that name. If this fails, it ends the test.
func (c *Cluster) Node(name string) *cluster.Node {
	c.t.Helper()
	cfg := c.options.Config
	cfg.Name = name
	return c.Start(cfg)
}

// Start starts a node with that configuration. If this fails, it ends the test. Start
// replaces Join, Peer, Bus and Realm by those of this cluster. The test may close the
// node itself.
func (c *Cluster) Start(cfg cluster.Config) *cluster.Node {
	c.t.Helper()
	bus := c.attach()
	cfg.Join = ""
	cfg.Peer = nil
	cfg.Bus = bus
	cfg.Realm = ""
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	n, err := cluster.Start(ctx, cfg)
	if err != nil {
		c.drop(bus)
		c.t.Fatalf("clustertest: %v", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.find(bus).node = n
	return n
}

// attach adds a member for a new node and returns its bus. During a Blip, the bus starts disconnected.
func (c *Cluster) attach() *transport.MemoryBus {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &member{bus: c.fabric.Attach()}
	c.members = append(c.members, m)
	if d := time.Until(c.reconnectAt); d > 0 {
		c.disconnect(d, m)
	}
	return m.bus
}

// drop undoes attach.
func (c *Cluster) drop(bus *transport.MemoryBus) {
	_ = bus.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members = slices.DeleteFunc(c.members, func(m *member) bool { return m.bus == bus })
}

// find returns the member on bus. c.mu is held.
func (c *Cluster) find(bus *transport.MemoryBus) *member {
	i := slices.IndexFunc(c.members, func(m *member) bool { return m.bus == bus })
	return c.members[i]
}

// member returns the member of a node, or fails the test and returns nil. c.mu
// is held.
func (c *Cluster) member(n *cluster.Node) *member {
	c.t.Helper()
	i := slices.IndexFunc(c.members, func(m *member) bool { return m.node == n })
	if i < 0 {
		c.t.Errorf("clustertest: node %v is not of this cluster", n.ID())
		return nil
	}
	return c.members[i]
}

// close ends the cluster, as documented at New.
func (c *Cluster) close() {
	c.t.Helper()
	nodes := slices.DeleteFunc(c.endFaults(), func(m *member) bool { return m.node == nil || m.killed })
	if !c.t.Failed() {
		c.settle(nodes)
	}
	for _, m := range slices.Backward(nodes) {
		err := m.node.Close()
		if _, isEnd := err.(*cluster.EndError); isEnd { //nolint:errorlint // An error that is joined with it fails the test.
			c.t.Logf("clustertest: close node %v: %v", m.node.ID(), err)
		} else if err != nil {
			c.t.Errorf("clustertest: close node %v: %v", m.node.ID(), err)
		}
	}
	c.dying.Wait()
	c.voter.Close()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := c.registrar.Close(ctx); err != nil {
		c.t.Errorf("clustertest: %v", err)
	}
	_ = c.registrarBus.Close() // It returns nil.
	if c.t.Failed() {
		c.t.Logf("clustertest: seed %d, faults %+v", c.options.Seed, c.fabric.FaultStats())
	}
}

// endFaults ends all faults permanently, and returns the members.
func (c *Cluster) endFaults() []*member {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.timer.Stop()
	c.fabric.SetFaults(Fault{})
	for _, m := range c.members {
		for _, to := range c.members {
			c.fabric.Heal(m.bus, to.bus)
		}
		m.bus.Reconnect()
		m.bus.Release()
	}
	return slices.Clone(c.members)
}

// settle waits until the nodes have no contexts or tasks left, and fails the test after the timeout.
func (c *Cluster) settle(nodes []*member) {
	c.t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	deadline := time.Now().Add(timeout)
	for _, m := range nodes {
		s := m.node.Stats()
		for ; s.Contexts+s.Tasks+s.Strays > 0 && time.Now().Before(deadline); s = m.node.Stats() {
			<-tick.C
		}
		if s.Contexts+s.Tasks+s.Strays > 0 {
			c.t.Errorf("clustertest: node %v still holds %d contexts and runs %d tasks", m.node.ID(), s.Contexts, s.Tasks+s.Strays)
		}
	}
}
