package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metricnoop "go.opentelemetry.io/otel/metric/noop"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// All tests use this topic and this key.
const news, sports = "news", "sports"

// A world is a cluster in a bubble, with one registrar.
type world struct {
	*testing.T
	*transport.Memory
	registrar *transport.MemoryBus
}

func inWorld(t *testing.T, f func(w world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := world{T: t, Memory: transport.NewMemory()}
		w.registrar = w.Attach()
		r, err := discovery.NewRegistrar(t.Context(), discovery.RegistrarConfig{Name: "r", Realm: identity.DefaultRealm, Bus: w.registrar, Fresh: true})
		w.must(err)
		t.Cleanup(func() { w.must(errors.Join(r.Close(context.Background()), w.registrar.Close())) })
		f(w)
	})
}

func (w world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w world) wantError(err, want error) {
	w.Helper()
	if !errors.Is(err, want) {
		w.Errorf("got the error %v, want %v", err, want)
	}
}

// pass lets d pass, and all that is due then happen.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// A testNode has the parts of a node that topics need.
type testNode struct {
	*engine.Node
	w     world
	bus   *transport.MemoryBus
	log   testkit.Log
	close func()
}

func (w world) node(name string) *testNode {
	n := &testNode{w: w, bus: w.Attach()}
	types, err := fault.NewTypes()
	w.must(err)
	n.Node, err = engine.New(identity.NodeID{Name: name, UUID: identity.New()}, driver.Config{
		CancelGrace: 3 * time.Second, OpenTimeout: 10 * time.Second, Heartbeat: time.Second, LinkTimeout: 5 * time.Second,
		ResumeGrace: 10 * time.Second, MaxSpan: time.Minute, Buffer: actorcontext.Buffer{}.WithDefaults(), MaxTasks: 100, MaxMessage: 1 << 20,
		Types: types, Logger: n.log.Logger(), TracerProvider: tracenoop.NewTracerProvider(), MeterProvider: metricnoop.NewMeterProvider(),
	})
	w.must(err)
	w.must(n.Listen(n.bus, transport.PortConfig{Realm: identity.DefaultRealm, Grace: n.Cfg.ResumeGrace}))
	n.Registry, err = discovery.Join(w.Context(), discovery.ClientConfig{Bus: n.bus, Realm: identity.DefaultRealm, Node: n.ID.Node})
	w.must(err)
	n.Leases = lease.NewClient(lease.ClientConfig{Bus: n.bus, Node: n.ID.Node})
	n.Serve()
	n.close = sync.OnceFunc(func() {
		if err := n.End(func() error { return errors.Join(n.Disconnect(), n.bus.Close()) }); err != nil {
			w.Error(err)
		}
	})
	w.Cleanup(n.close)
	return n
}

func (n *testNode) hub() *Hub { return Of(n.Node, Lister{Bus: n.bus, Realm: identity.DefaultRealm}) }

func (n *testNode) publish(texts ...string) {
	n.w.Helper()
	for _, text := range texts {
		n.w.must(n.hub().Publish(n.w.Context(), news, sports, []byte(text)))
	}
}

func (n *testNode) subscribe(ctx context.Context) *Subscription {
	n.w.Helper()
	s, err := n.hub().Subscribe(ctx, news, sports, nil)
	n.w.must(err)
	return s
}

// read subscribes. After a wait, expect compares what has come since its last call with the texts, of which one must
// match. A gap of N values is "-N", and the end is "closed".
func (n *testNode) read() (expect func(wait time.Duration, anyOf ...string)) {
	s, got := n.subscribe(n.w.Context()), make(chan string, 100)
	go func() {
		err := s.Each(func(data []byte, lagged error) bool {
			if gap, ok := errors.AsType[*fault.Lagged](lagged); ok {
				data = fmt.Append(nil, "-", gap.Missed)
			}
			got <- string(data)
			return true
		})
		if errors.Is(err, fault.ErrClosed) {
			got <- "closed"
		}
	}()
	return func(wait time.Duration, anyOf ...string) {
		n.w.Helper()
		pass(wait)
		var items []string
		for len(got) > 0 {
			items = append(items, <-got)
		}
		if all := strings.Join(items, " "); !slices.Contains(anyOf, all) {
			n.w.Errorf("%v read %q, want one of %q", n.ID, all, anyOf)
		}
	}
}

// wantNoWarning fails if n has logged about a topic.
func (n *testNode) wantNoWarning() {
	n.w.Helper()
	if log := n.log.String(); strings.Contains(log, "topic="+news) {
		n.w.Errorf("%v has warned:\n%s", n.ID, log)
	}
}

// delay holds back the messages from one bus to another.
func (w world) delay(from, to *transport.MemoryBus, d time.Duration) {
	w.SetFault(from, to, transport.Fault{Delay: d})
}
