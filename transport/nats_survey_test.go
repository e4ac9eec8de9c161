package transport_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

// wantHolds asks until it gets an answer, if one is wanted: a server may not answer in time.
func wantHolds(t *testing.T, bus *transport.NATS, subject string, wantHeld, wantKnown bool) {
	t.Helper()
	begin, ctx := time.Now(), testkit.Soon(t)
	holds, known := bus.Holds(ctx, subject)
	for wantKnown && !known && ctx.Err() == nil {
		begin = time.Now()
		holds, known = bus.Holds(ctx, subject)
	}
	if holds != wantHeld || known != wantKnown {
		t.Errorf("Holds(%s) = %v, %v, want %v, %v", subject, holds, known, wantHeld, wantKnown)
	}
	if took := time.Since(begin); took > 5*time.Second {
		t.Errorf("Holds(%s) took %v", subject, took)
	}
}

// hold subscribes and makes sure that the broker knows. It returns the
// function that undoes that.
func hold(t *testing.T, bus *transport.NATS, subject string) (undo func()) {
	t.Helper()
	unsubscribe, err := bus.Subscribe(subject, "", func(string, string, []byte) {})
	if err != nil {
		t.Fatal(err)
	}
	bustest.Flush(t, bus)
	return func() { unsubscribe(); bustest.Flush(t, bus) }
}

func TestHolds_A18_countsOnlyExactSubscriptions(t *testing.T) {
	b := bustest.StartBroker(t, broker.Config{})
	asker, node := named(t, b.URL(), "asker"), named(t, b.URL(), "node")
	undo := hold(t, node, "n.1.probe")
	hold(t, node, "n.2.*")
	hold(t, node, ">") // A wildcard does not count.
	wantHolds(t, asker, "n.1.probe", true, true)
	wantHolds(t, asker, "n.2.probe", false, true)
	wantHolds(t, asker, "n.3.probe", false, true)
	undo()
	wantHolds(t, asker, "n.1.probe", false, true)
	hold(t, node, "n.1.probe")
	wantHolds(t, asker, "n.1.probe", true, true)
	_ = node.Close()
	testkit.Eventually(t, "the connection is gone", func() bool { holds, known := asker.Holds(testkit.Soon(t), "n.1.probe"); return !holds && known })
}

// Registrars ask for many nodes at once when many are lost.
func TestHolds_takesLittleMemory(t *testing.T) {
	bus := named(t, bustest.StartBroker(t, broker.Config{}).URL(), "asker") // Its broker shares the memory.
	const surveys = 20
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range surveys {
		wantHolds(t, bus, "n.1.probe", false, true)
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / surveys; each > 200<<10 {
		t.Errorf("a survey of one server takes %d bytes", each)
	}
}

func TestHolds_pagesThroughManyConnections(t *testing.T) {
	bustest.Slow(t, "opens 150 connections")
	b := bustest.StartBroker(t, broker.Config{})
	asker := named(t, b.URL(), "asker")
	for i := range 150 { // More than two pages, each as an eavesdropper.
		hold(t, named(t, b.URL(), fmt.Sprint(i)), "n.>")
	}
	wantHolds(t, asker, "n.1.probe", false, true)
	hold(t, named(t, b.URL(), "last"), "n.1.probe")
	wantHolds(t, asker, "n.1.probe", true, true)
}

func TestHolds_asksAllServers(t *testing.T) {
	a, b := pair(t)
	asker, node := named(t, a.URL(), "asker"), named(t, b.URL(), "node")
	hold(t, node, "n.1.probe")
	testkit.Eventually(t, "it is known everywhere", func() bool { holds, known := asker.Holds(testkit.Soon(t), "n.1.probe"); return holds && known })
	wantHolds(t, asker, "n.2.probe", false, true)
	_ = node.Close() // Otherwise it would move to the other server.
	_ = b.Close()
	testkit.Eventually(t, "the other server is gone", func() bool { holds, known := asker.Holds(testkit.Soon(t), "n.1.probe"); return !holds && known })
}

// A server that hangs may have the subscription, so the answer is unknown.
func TestHolds_silentServerIsNotKnown(t *testing.T) {
	bustest.Slow(t, "waits for the timeout of a survey")
	a := bustest.StartBroker(t, broker.Config{ClusterName: "c"})
	proxy := testkit.NewProxy(t, a.ClusterAddr())
	b := bustest.StartBroker(t, broker.Config{ClusterName: "c", Routes: []string{"nats://" + proxy.Addr}})
	asker, node := named(t, a.URL(), "asker"), named(t, b.URL(), "node")
	undo := hold(t, node, "n.1.probe")
	testkit.Eventually(t, "the route carries", func() bool { holds, _ := asker.Holds(testkit.Soon(t), "n.1.probe"); return holds })
	undo()
	wantHolds(t, asker, "n.1.probe", false, true)
	proxy.Stall()
	wantHolds(t, asker, "n.1.probe", false, false)
}

func TestHolds_foreignServersAreRemembered(t *testing.T) {
	bustest.Slow(t, "waits for the timeout of a survey")
	url := foreign(t, nil)
	asker := named(t, url, "asker")
	wantHolds(t, asker, "n.1.probe", false, false) // The first survey only finds out which servers exist.
	wantHolds(t, asker, "n.1.probe", false, true)
	hold(t, asker, "n.1.probe")
	wantHolds(t, asker, "n.1.probe", true, true)
}

func TestHolds_deniedIsNotKnown(t *testing.T) {
	bustest.Slow(t, "waits for the timeout of a survey")
	asker := named(t, foreign(t, &server.Permissions{Publish: &server.SubjectPermission{Deny: []string{"$SYS.>"}}}), "asker")
	for range 2 {
		wantHolds(t, asker, "n.1.probe", false, false)
	}
	if err := asker.Denied(); err != nil {
		t.Error(err) // Surveys are optional, so their denial does not count.
	}
}
