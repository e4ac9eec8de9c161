package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// A registry is a broker with a registrar, which are closed when the test ends.
type registry struct {
	*discovery.Registrar
	url  string
	dial func(url, name string) *transport.NATS // The test closes it, or a node.
}

func newRegistry(t *testing.T) *registry {
	t.Helper()
	t.Cleanup(noLeaks(t))
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	b, err := broker.Start(ctx, broker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	r := &registry{url: b.URL(), dial: func(url, name string) *transport.NATS {
		t.Helper()
		bus, err := transport.Dial(ctx, transport.DialConfig{URL: url, Name: name})
		if err != nil {
			t.Fatal(err)
		}
		return bus
	}}
	bus := r.dial(r.url, "registrar")
	if r.Registrar, err = discovery.NewRegistrar(ctx, discovery.RegistrarConfig{Name: "r", Bus: bus}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		if err := errors.Join(r.Close(ctx), bus.Close(), b.Close()); err != nil {
			t.Error(err)
		}
	})
	return r
}

// Who moves much data, or cannot move it, is not taken for dead (pitfall 45).
func TestNode_stalledDataDelaysNoHeartbeat(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	r := newRegistry(t)
	way := testkit.NewProxy(t, r.url)
	data := r.dial("nats://"+way.Addr, "data")
	n, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: "one", Bus: data, Control: r.dial(r.url, "control")})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if _, err := n.Spawn(t.Context(), "actor", serveDouble()); err != nil {
		t.Fatal(err)
	}
	events := r.Watch()
	defer events.Close()
	way.Stall()
	stalled := time.Now()
	load := make([]byte, 64<<10)
	for data.Err() == nil { // Until the connection is found to be dead.
		if data.Publish("load", "", load) != nil { // Its queue is full.
			<-time.After(time.Millisecond)
		}
		if time.Since(stalled) > testTimeout {
			t.Fatalf("the stall was not noticed within %v", testTimeout)
		}
	}
	t.Logf("stalled for %v", time.Since(stalled))
	for len(events.Events()) > 0 {
		if e := <-events.Events(); e.Type != discovery.EventNodeSuspect && e.Type != discovery.EventNodeRestored { // A busy machine may be late with a heartbeat.
			t.Errorf("the registrar saw %+v", e)
		}
	}
	if got := r.List(discovery.Query{Name: "actor"}); len(got) != 1 {
		t.Errorf("the registrar lists %v", got)
	}
	way.Cut()
}

// The registrar hears of the end of this connection, by its name.
func TestNode_A20_endIsToldByItsControlConnection(t *testing.T) {
	t.Parallel()
	r := newRegistry(t)
	ear := r.dial(r.url, "ear")
	defer ear.Close()
	ended := make(chan string, 10)
	stop, err := ear.Disconnects(func(name string) { ended <- name })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	n, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: "one", Join: r.url})
	if err != nil {
		t.Fatal(err)
	}
	want := "tandem:" + n.ID().Node.UUID.String()
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	for {
		select {
		case name := <-ended:
			if name == want {
				return
			}
		case <-time.After(testTimeout):
			t.Fatalf("nothing of %s", want)
		}
	}
}
