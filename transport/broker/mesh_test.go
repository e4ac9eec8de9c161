package broker_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/link/reconnect"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for ctx := testkit.Soon(t); !holds(); <-tick.C {
		if ctx.Err() != nil {
			t.Fatalf("%s: not yet", what)
		}
	}
}

// carries waits until a request gets from one bus to the other.
func carries(t *testing.T, from, to *transport.NATS) {
	t.Helper()
	subject := "echo." + strings.ReplaceAll(t.Name(), "/", "_")
	unsubscribe, err := to.Subscribe(subject, "", func(_, reply string, data []byte) { _ = to.Publish(reply, "", data) })
	if err != nil {
		t.Fatal(err)
	}
	defer unsubscribe()
	eventually(t, "the link carries", func() bool {
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		_, err := from.Request(ctx, subject, nil)
		return err == nil
	})
}

func route(b *broker.Broker) string { return "nats://" + b.ClusterAddr() }

// Separate brokers can be linked into one mesh while their clients stay connected.
func TestBroker_linksToOthersWhileItRuns(t *testing.T) {
	testkit.SkipIfShort(t)
	var all [3]*broker.Broker
	var buses [3]*transport.NATS
	for i := range all {
		all[i] = start(t, broker.Config{ClusterName: "c"})
		buses[i] = dial(t, all[i])
	}
	told := make(chan string, 100)
	stop, err := buses[0].Disconnects(func(name string) { told <- name })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	for i, b := range all {
		var others []string
		for j, other := range all {
			if i != j {
				others = append(others, route(other))
			}
		}
		for range 2 { // The second changes nothing.
			if err := b.Link(others); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, from := range buses {
		for j, to := range buses {
			carries(t, from, to)
			if i != j {
				eventually(t, fmt.Sprintf("%d is linked to %d", i, j), func() bool { return all[i].IsLinked(all[j].ID()) })
			}
		}
	}
	isTold := func() bool {
		victim, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: all[2].URL(), Name: "victim"})
		if err != nil {
			t.Fatal(err)
		}
		if err := victim.Close(); err != nil {
			t.Fatal(err)
		}
		return testkit.Hears(told, "victim")
	}
	// Advisories cross the new links too, once the subscriptions have spread.
	for tries := 1; !isTold(); tries++ {
		if tries == 20 {
			t.Fatal("nobody is told who disconnects from another broker")
		}
	}
	for _, bus := range buses {
		if err := bus.Err(); err != nil {
			t.Error(err)
		}
	}
}

// A broker stops dialing a route that was removed. If a broker comes back at that address, it can be linked again.
func TestBroker_forgetsRoutes(t *testing.T) {
	a, gone := start(t, broker.Config{ClusterName: "c"}), start(t, broker.Config{ClusterName: "c"})
	if err := a.Link([]string{route(gone)}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "linked", func() bool { return a.IsLinked(gone.ID()) && gone.IsLinked(a.ID()) })
	_ = gone.Close()
	eventually(t, "not linked", func() bool { return !a.IsLinked(gone.ID()) })
	if err := a.Link(nil); err != nil {
		t.Fatal(err)
	}
	b := start(t, broker.Config{ClusterName: "c"})
	if err := a.Link([]string{route(b)}); err != nil {
		t.Fatal(err)
	}
	carries(t, dial(t, a), dial(t, b))
	if err := a.Link([]string{"host"}); err == nil || !strings.Contains(err.Error(), `"host"`) {
		t.Errorf("Link() = %v", err)
	}
}

// Links may change at any moment, also while the server looks up which it still wants to
// dial; the race detector watches.
func TestBroker_linksChangeWhileItDials(t *testing.T) {
	nobody := []string{"nats://127.0.0.1:3", "nats://127.0.0.1:2", "nats://127.0.0.1:1"}
	b := start(t, broker.Config{ClusterName: "c", Routes: nobody})
	for i := range 100 {
		if err := b.Link([]string{fmt.Sprintf("nats://127.0.0.1:%d", 10+i%2)}); err != nil {
			t.Fatal(err)
		}
	}
}

// A client learns of the mesh's other brokers, and survives the death of its own.
func TestBroker_clientsMoveToAnother(t *testing.T) {
	a, b := start(t, broker.Config{ClusterName: "c"}), start(t, broker.Config{ClusterName: "c"})
	here, there := dial(t, a), dial(t, b)
	if err := b.Link([]string{route(a)}); err != nil {
		t.Fatal(err)
	}
	carries(t, here, there)
	_ = b.Close()
	eventually(t, "the connection is back", func() bool { return there.Err() == nil && a.Clients() == 2 })
	carries(t, here, there)
}

// Drain moves clients away before the broker stops, but only if there is another broker.
func TestBroker_drainMovesClients(t *testing.T) {
	a, b := start(t, broker.Config{ClusterName: "c"}), start(t, broker.Config{ClusterName: "c"})
	alone := dial(t, b)
	b.Drain(testkit.Soon(t))
	if err := alone.Err(); err != nil || b.Clients() != 1 {
		t.Errorf("drained without another broker: %v, %d clients", err, b.Clients())
	}
	if err := b.Link([]string{route(a)}); err != nil {
		t.Fatal(err)
	}
	here := dial(t, a)
	for range 10 {
		dial(t, b)
	}
	carries(t, here, alone)
	var draining sync.WaitGroup
	defer draining.Wait()
	draining.Go(func() { b.Drain(testkit.Soon(t)) })
	eventually(t, "a client announces its move to its peers", func() bool { return reconnect.IsExpected(alone) })
	draining.Wait()
	if got := b.Clients(); got != 0 {
		t.Errorf("%d clients have not gone", got)
	}
	eventually(t, "they are at the other", func() bool { return a.Clients() == 12 && alone.Err() == nil })
	if err := b.Close(); err != nil {
		t.Error(err)
	}
	carries(t, here, alone)
}

func TestBroker_drainEndsWithItsContext(t *testing.T) {
	a, b := start(t, broker.Config{ClusterName: "c"}), start(t, broker.Config{ClusterName: "c"})
	if err := b.Link([]string{route(a)}); err != nil {
		t.Fatal(err)
	}
	carries(t, dial(t, a), dial(t, b))
	ctx, stop := context.WithCancel(t.Context())
	stop()
	b.Drain(ctx)
	for range 2 {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	}
}
