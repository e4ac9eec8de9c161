package discovery

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// TestClient_overNATS checks registration, lookup and eviction over real NATS, in real time.
func TestClient_overNATS(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for an eviction in real time")
	}
	t.Parallel() // It starts after the tests in bubbles, which do not run in parallel.
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	server, err := broker.Start(ctx, broker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	dial := func() *transport.NATS {
		t.Helper()
		bus, fail := transport.Dial(ctx, transport.DialConfig{URL: server.URL()})
		if fail != nil {
			t.Fatal(fail)
		}
		t.Cleanup(func() { _ = bus.Close() })
		return bus
	}
	join := func(name string) (*Client, *transport.NATS, identity.NodeID) {
		t.Helper()
		bus, id := dial(), identity.NodeID{Name: name, UUID: identity.New()}
		c, fail := Join(ctx, ClientConfig{Bus: bus, Node: id})
		if fail != nil {
			t.Fatal(fail)
		}
		t.Cleanup(func() { _ = c.Close(context.Background()) })
		return c, bus, id
	}
	r, err := NewRegistrar(ctx, RegistrarConfig{Bus: dial()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close(context.Background()) })
	n, _, _ := join("n")
	m, bus, id := join("m")

	waited := make(chan error, 1)
	n.wg.Go(func() {
		_, err := n.WaitFor(ctx, "bob")
		waited <- err
	})
	bob := identity.ActorID{Name: "bob", UUID: identity.New(), Node: id}
	if err := m.Register(ctx, bob, nil); err != nil {
		t.Fatal(err)
	}
	if got := r.List(Query{}); len(got) != 1 || got[0].Actor != bob {
		t.Errorf("right after Register, List = %+v, want bob", got)
	}
	if err := <-waited; err != nil {
		t.Error(err)
	}
	events := r.Watch()
	defer events.Close()
	_ = bus.Close() // As a crash: no leave.
	killed := time.Now()
	if got, err := n.Find(ctx, "bob"); !errors.Is(err, fault.ErrNotFound) {
		t.Errorf("Find after the kill = %v, %v, want %v", got, err, fault.ErrNotFound)
	}
	for want := []EventType{EventNodeSuspect, EventActorEvicted, EventNodeEvicted}; len(want) > 0; {
		select {
		case e := <-events.Events():
			if e.Type == EventNodeUp {
				continue // The event about n may come late.
			}
			if e.Type != want[0] || e.Node != id {
				t.Errorf("event %+v, want %s of %v", e, want[0], id)
			}
			want = want[1:]
		case <-ctx.Done():
			t.Fatalf("no %s within %v", want[0], time.Since(killed))
		}
	}
	t.Log("evicted after", time.Since(killed))
}

// TestRegistrar_killOverNATS_A20 checks that a killed node is evicted when the broker reports closed connections. A
// single registrar needs two rounds of probes, and one of three also needs a vote.
func TestRegistrar_killOverNATS_A20(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for evictions in real time")
	}
	t.Parallel() // It starts after the tests in bubbles, which do not run in parallel.
	for _, registrars := range []int{1, 3} {
		t.Run(fmt.Sprint(registrars), func(t *testing.T) {
			t.Parallel()
			ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
			defer stop()
			server, err := broker.Start(ctx, broker.Config{})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = server.Close() })
			dial := func(name string) *transport.NATS {
				t.Helper()
				bus, fail := transport.Dial(ctx, transport.DialConfig{URL: server.URL(), Name: name})
				if fail != nil {
					t.Fatal(fail)
				}
				t.Cleanup(func() { _ = bus.Close() })
				return bus
			}
			var rs []*Registrar
			var seeds []string
			for range registrars {
				bus := dial("registrar")
				r, fail := NewRegistrar(ctx, RegistrarConfig{Bus: bus, Oracle: bus, Disconnects: bus.Disconnects, Gossip: &GossipConfig{Seeds: seeds}})
				if fail != nil {
					t.Fatal(fail)
				}
				t.Cleanup(func() { _ = r.Close(context.Background()) })
				seeds = append(seeds, r.GossipAddr())
				rs = append(rs, r)
			}
			id := identity.NodeID{Name: "n", UUID: identity.New()}
			bus := dial(ConnectionPrefix + id.UUID.String())
			c, err := Join(ctx, ClientConfig{Bus: bus, Node: id})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close(context.Background()) })
			if fail := c.Register(ctx, identity.ActorID{Name: "bob", UUID: identity.New(), Node: id}, nil); fail != nil {
				t.Fatal(fail)
			}
			for _, r := range rs { // Wait until all know each other and may evict.
				for s := r.Status(); s.Known < registrars || s.Degraded != "" || s.Nodes < 1; s = r.Status() {
					if ctx.Err() != nil {
						t.Fatalf("not ready: %+v", s)
					}
					time.Sleep(10 * time.Millisecond)
				}
			}
			if got := rs[0].Status().Advisories; got != "on" {
				t.Errorf("advisories %q, want on", got)
			}
			_ = bus.Close() // As a crash: no leave.
			killed := time.Now()
			for i, r := range rs {
				for s := r.Status(); s.Evicted < 1; s = r.Status() {
					if ctx.Err() != nil {
						t.Fatalf("not evicted: %+v", s)
					}
					time.Sleep(time.Millisecond)
				}
				t.Logf("registrar %d evicted it within %v", i, time.Since(killed).Round(time.Millisecond))
			}
		})
	}
}

// The rules for writers also hold over real NATS. Register is idempotent, deregistering an unknown actor is no
// error, and no node can write to the log of another.
func TestClient_A23_A24_A48_writers(t *testing.T) {
	t.Run("nats", func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
		defer stop()
		server, err := broker.Start(ctx, broker.Config{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = server.Close() })
		dial := func() *transport.NATS {
			bus, fail := transport.Dial(ctx, transport.DialConfig{URL: server.URL()})
			if fail != nil {
				t.Fatal(fail)
			}
			t.Cleanup(func() { _ = bus.Close() })
			return bus
		}
		r, err := NewRegistrar(ctx, RegistrarConfig{Bus: dial()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = r.Close(context.Background()) })
		join := func(name string) *Client {
			c, fail := Join(ctx, ClientConfig{Bus: dial(), Node: identity.NodeID{Name: name, UUID: identity.New()}})
			if fail != nil {
				t.Fatal(fail)
			}
			t.Cleanup(func() { _ = c.Close(context.Background()) })
			return c
		}
		n, forger := join("n"), join("forger")
		bob := identity.ActorID{Name: "bob", UUID: identity.New(), Node: n.cfg.Node}
		for range 3 {
			if err := n.Register(ctx, bob, []string{"greet"}); err != nil {
				t.Fatal(err)
			}
		}
		if err := n.Deregister(identity.New(), Why{})(ctx); err != nil {
			t.Errorf("Deregister of an unknown actor = %v", err)
		}
		if err := forger.Register(ctx, bob, nil); !errors.Is(err, fault.ErrMisuse) {
			t.Errorf("Register of another node's actor = %v, want %v", err, fault.ErrMisuse)
		}
		forgery := &message{Kind: kindUpdate, Update: &update{
			Head: head{Node: n.cfg.Node, Epoch: n.head.Epoch, Seq: 2}, Ops: []op{{Seq: 2, Actor: bob.UUID, Gone: &Why{}}},
		}}
		if err := forger.cfg.Bus.Publish(forger.subjects.Log(forger.cfg.Node.UUID.String()), "", forgery.Encode()); err != nil {
			t.Fatal(err)
		}
		eve := identity.ActorID{Name: "eve", UUID: identity.New(), Node: forger.cfg.Node}
		if err := forger.Register(ctx, eve, nil); err != nil { // It follows the forgery on the same subject.
			t.Fatal(err)
		}
		records := r.List(Query{})
		if len(records) != 2 || records[0].Actor != bob || records[1].Actor != eve {
			t.Errorf("listed are %+v, want bob and eve, each once", records)
		}
		if got := r.Status().Malformed; got != 1 {
			t.Errorf("%d messages were refused, want the one", got)
		}
	})
}
