package cluster_test

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// testTimeout bounds every wait of the tests. It says nothing about speed.
const testTimeout = testkit.Timeout

// A world is a cluster under test.
type world struct {
	*testing.T
	url    string         // The address of its NATS server; empty if it runs in memory.
	broker *broker.Broker // Its NATS server, if the world has started one.
	first  *cluster.Node
	nodes  []*cluster.Node
	gone   map[*cluster.Node]bool

	isBubble bool // Its time is virtual.
	crashes  bool // Its nodes may crash, so a missing node counts as dead after a short time.
}

// eachFabric runs test over a fabric in memory, in virtual time, and over real
// NATS. Afterwards every table is empty and nothing that we started still runs.
func eachFabric(t *testing.T, test func(w *world)) {
	t.Helper()
	t.Run("memory", func(t *testing.T) {
		inBubble(t, test)
	})
	t.Run("nats", func(t *testing.T) {
		overNATS(t, test)
	})
}

// overNATS runs test on a real broker.
func overNATS(t *testing.T, test func(w *world)) {
	t.Helper()
	b := startBroker(t)
	defer asBefore(t, "subscriptions", b.Subscriptions)()
	defer asBefore(t, "connections", b.Clients)()
	defer noLeaks(t)()
	w := &world{T: t, url: b.URL(), broker: b}
	defer w.close()
	test(w)
}

// startNATS starts a broker with a registrar until the test ends.
func startNATS(t testing.TB) (url string) {
	t.Helper()
	return startBroker(t).URL()
}

func startBroker(t testing.TB) *broker.Broker {
	t.Helper()
	if testing.Short() {
		t.Skip("-short leaves out the tests over real NATS")
	}
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	b, err := broker.Start(ctx, broker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	bus, err := transport.Dial(ctx, transport.DialConfig{URL: b.URL(), Name: "registrar"})
	if err != nil {
		t.Fatal(err)
	}
	r, err := discovery.NewRegistrar(ctx, discovery.RegistrarConfig{Name: "r", Bus: bus})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (&journal.Locator{Bus: bus, Match: r.Match}).Serve(); err != nil {
		t.Fatal(err)
	}
	_, _ = bus.Request(ctx, "nobody", nil) // The first one subscribes to the answers, for good.
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		if err := r.Close(ctx); err != nil {
			t.Error(err)
		}
		if err := bus.Close(); err != nil {
			t.Error(err)
		}
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b
}

// node starts one more node.
func (w *world) node(name string) *cluster.Node { return w.with(cluster.Config{Name: name}) }

func (w *world) with(cfg cluster.Config) *cluster.Node {
	w.Helper()
	cfg.Join, cfg.Heartbeat = w.url, cmp.Or(cfg.Heartbeat, 50*time.Millisecond)
	if w.isBubble {
		cfg.LinkTimeout = cmp.Or(cfg.LinkTimeout, 2*time.Second)
	} else { // Long timeouts, so that no live node counts as lost on a busy machine.
		cfg.LinkTimeout, cfg.ResumeGrace = cmp.Or(cfg.LinkTimeout, testTimeout), cmp.Or(cfg.ResumeGrace, testTimeout)
		cfg.OpenTimeout, cfg.CancelGrace = cmp.Or(cfg.OpenTimeout, testTimeout), cmp.Or(cfg.CancelGrace, testTimeout)
		if w.crashes {
			cfg = cfg.WithRefusal(250 * time.Millisecond)
		}
	}
	if w.url == "" && cfg.Bus == nil {
		cfg.Peer = w.first
	}
	n, err := cluster.Start(w.ctx(), cfg)
	if err != nil {
		w.Fatal(err)
	}
	if w.first == nil {
		w.first = n
	}
	w.nodes = append(w.nodes, n)
	return n
}

// ctx returns a context that ends with the test, or after testTimeout.
func (w *world) ctx() context.Context {
	ctx, cancel := context.WithTimeout(w.Context(), testTimeout)
	w.Cleanup(cancel)
	return ctx
}

// close checks that nothing is left in the tables, and closes the nodes.
func (w *world) close() {
	for _, n := range w.nodes {
		w.eventually(func() error {
			if s := n.Stats(); s.Contexts+s.Requests+s.Tasks+s.Arriving+s.Strays != 0 {
				return fmt.Errorf("node %v still holds %+v", n.ID(), s)
			}
			return nil
		})
	}
	for _, n := range slices.Backward(w.nodes) {
		if err := n.Close(); err != nil && !w.Failed() && !w.gone[n] {
			w.Errorf("close %v: %v", n.ID(), err)
		}
	}
}

// eventually waits until check returns nil.
func (w *world) eventually(check func() error) {
	w.Helper()
	deadline := time.Now().Add(testTimeout)
	for {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			w.Error(err)
			return
		}
		runtime.Gosched()
		<-time.After(time.Millisecond)
	}
}

// forget says that the test has closed n itself.
func (w *world) forget(n *cluster.Node) {
	w.nodes = slices.DeleteFunc(w.nodes, func(o *cluster.Node) bool { return o == n })
}

// crash makes n vanish.
func (w *world) crash(n *cluster.Node) {
	if w.gone == nil {
		w.gone = make(map[*cluster.Node]bool)
	}
	w.gone[n] = true
	n.Crash()
}

// spawn spawns an actor.
func (w *world) spawn(n *cluster.Node, name string, endpoints ...cluster.Endpoint) *cluster.Portal {
	w.Helper()
	p, err := n.Spawn(w.ctx(), name, endpoints...)
	if err != nil {
		w.Fatal(err)
	}
	return p
}

// find finds an actor from another node.
func (w *world) find(n *cluster.Node, name string) *cluster.Portal {
	w.Helper()
	find := n.WaitFor // A busy machine may be too late with the proof that Find wants.
	if w.isBubble {
		find = n.Find
	}
	p, err := find(w.ctx(), name)
	if err != nil {
		w.Fatal(err)
	}
	return p
}

// within fails the test unless ch gets a value in time.
func within[T any](w *world, what string, ch <-chan T) (v T) {
	w.Helper()
	select {
	case v = <-ch:
	case <-time.After(testTimeout):
		w.Fatalf("%s did not happen within %v\n%s", what, testTimeout, stacks())
	}
	return v
}

// await waits for all of wg. One who has failed may never be done.
func (w *world) await(what string, wg *sync.WaitGroup) {
	w.Helper()
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	within(w, what, done)
}

func stacks() string {
	buf := make([]byte, 1<<20)
	return string(buf[:runtime.Stack(buf, true)])
}
