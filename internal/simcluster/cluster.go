// Package simcluster implements the simulated cluster of package clustertest, which documents it.
//
// It lacks only the queue. So the tests of the packages on which the queue is built can import it without a cycle, and
// without compiling the servers once more.
package simcluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/transport"
)

// timeout limits each wait of a Cluster: for the registrar or a node to start, for contexts to end after a test, and
// for the registrar to close.
const timeout = 30 * time.Second

// Options configure a test cluster. The zero value is ready to use.
type Options struct {
	Seed   uint64         // Decides which messages random faults hit. If zero, it is 1.
	Config cluster.Config // For [Cluster.Node].
	Logger *slog.Logger   // Of the registrar. It may be nil.

	// StartHistory adds services to the registrar, and returns what stops them. It may be nil.
	StartHistory func(*discovery.Registrar, transport.Bus, *slog.Logger) (stop func() error, err error)
	// StartManager adds a manager to each node. It may be nil.
	StartManager func(*cluster.Node, *slog.Logger) (Manager, error)
}

// A Manager holds the runs of a node.
type Manager interface {
	// Stop cancels the runs. It is called before the node closes.
	Stop(why error)
	// Wait is called afterwards.
	Wait()
}

// noManager is the Manager of a node that takes no runs.
type noManager struct{}

func (noManager) Stop(error) {}
func (noManager) Wait()      {}

// A Cluster is a registrar and nodes on a simulated network. A nil node stands for the registrar.
type Cluster struct {
	t            testing.TB
	options      Options
	fabric       *transport.Memory
	registrar    *discovery.Registrar
	registrarBus *transport.MemoryBus
	voter        *lease.Server
	stopHistory  func() error   // nil without a history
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
	manager     Manager
	stopRuns    func() // stops the manager, once
	bus         *transport.MemoryBus
	reconnectAt time.Time // when the member reconnects; zero while it is connected
	killed      bool
}

// Test runs f in virtual time with a new cluster.
func Test(t *testing.T, o Options, f func(t *testing.T, c *Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, New(t, o)) })
}

// New returns a cluster without nodes, which ends with the test.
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
	if o.StartHistory != nil {
		if c.stopHistory, err = o.StartHistory(r, c.registrarBus, o.Logger); err != nil {
			t.Fatalf("clustertest: start the queue: %v", err)
		}
	}
	return c
}

// Node starts a node with that name.
func (c *Cluster) Node(name string) *cluster.Node {
	c.t.Helper()
	cfg := c.options.Config
	cfg.Name = name
	return c.Start(cfg)
}

// Start starts a node with that configuration.
func (c *Cluster) Start(cfg cluster.Config) *cluster.Node {
	c.t.Helper()
	bus := c.attach()
	cfg.Join = ""
	cfg.Peer = nil
	cfg.Bus = bus
	cfg.Realm = ""
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)) // The faults that a test injects would flood its output.
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	n, err := cluster.Start(ctx, cfg)
	if err != nil {
		c.drop(bus)
		c.t.Fatalf("clustertest: %v", err)
	}
	var manager Manager = noManager{}
	if c.options.StartManager != nil {
		if manager, err = c.options.StartManager(n, cfg.Logger); err != nil {
			c.drop(bus)
			c.t.Fatalf("clustertest: %v", errors.Join(err, n.Close()))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.find(bus)
	m.node, m.manager = n, manager
	m.stopRuns = sync.OnceFunc(func() { manager.Stop(cluster.ErrClosed) })
	n.Internal(door.Key{}).BeforeClose(func() { // The test may close the node itself.
		c.mu.Lock()
		isKilled := m.killed
		c.mu.Unlock()
		if !isKilled { // Otherwise its tasks must be canceled without a delay.
			m.stopRuns()
		}
	})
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

// close ends the cluster. It fails the test if a node that was not killed has work left, or does not close.
func (c *Cluster) close() {
	c.t.Helper()
	nodes := slices.DeleteFunc(c.endFaults(), func(m *member) bool { return m.node == nil || m.killed })
	var stopping sync.WaitGroup
	for _, m := range nodes { // All at once, or one would begin the runs that another gives back.
		stopping.Go(m.stopRuns)
	}
	stopping.Wait()
	if !c.t.Failed() {
		c.settle(nodes)
	}
	for _, m := range slices.Backward(nodes) {
		err := m.node.Close()
		m.manager.Wait()
		if isPartOfStop(err) {
			c.t.Logf("clustertest: close node %v: %v", m.node.ID(), err)
		} else if err != nil {
			c.t.Errorf("clustertest: close node %v: %v", m.node.ID(), err)
		}
	}
	c.dying.Wait()
	if c.stopHistory != nil {
		if err := c.stopHistory(); err != nil {
			c.t.Errorf("clustertest: close the history: %v", err)
		}
	}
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

// isPartOfStop reports whether err, from the close of a node, only tells what the stop has cost. A test may intend that.
func isPartOfStop(err error) bool {
	switch e := err.(type) { //nolint:errorlint // Any other error that is joined with these fails the test.
	case *cluster.EndError, *engine.LossError:
		return true
	case interface{ Unwrap() []error }:
		return !slices.ContainsFunc(e.Unwrap(), func(part error) bool { return !isPartOfStop(part) })
	}
	return false
}
