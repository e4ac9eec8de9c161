package journal_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/transport"
)

// A testNode is a node that has nothing but a journal.
type testNode struct {
	*journal.Node
	id  identity.NodeID
	bus *transport.MemoryBus
}

// newTestNode starts a node that publishes its events until the test ends.
func newTestNode(t *testing.T, fabric *transport.Memory, name string) *testNode {
	t.Helper()
	n := &testNode{id: identity.NodeID{Name: name, UUID: identity.New()}, bus: fabric.Attach()}
	n.Node = journal.NewNode(n.id)
	if err := n.Serve(n.bus, "", journal.SearchAmong()); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { n.Publish(ctx) })
	t.Cleanup(func() {
		stop()
		wg.Wait()
		if err := n.bus.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

// cancel adds an important event, and routine adds a routine one.
func (n *testNode) cancel(reason string) { n.add(journal.ActorCanceled, reason) }
func (n *testNode) routine()             { n.add(journal.ContextOpened, "") }

func (n *testNode) add(kind journal.Kind, reason string) {
	n.Add(&journal.Event{Kind: kind, Actor: identity.ActorID{Name: "a", UUID: n.id.UUID, Node: n.id}, Reason: reason})
}

func collect(t *testing.T, bus journal.Bus) *journal.Collector {
	t.Helper()
	c, err := journal.Collect(journal.CollectorConfig{Bus: bus})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// reasons returns the sorted reasons of the important events in c.
func reasons(c *journal.Collector) (all []string) {
	for _, e := range c.Ring().All() {
		if e.Value.Reason != "" {
			all = append(all, e.Value.Node.Name+" "+e.Value.Reason)
		}
	}
	slices.Sort(all)
	return all
}

func TestCollector_hasTheEventsOfAllNodesSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fabric := transport.NewMemory()
		c := collect(t, fabric.Attach())
		a, b := newTestNode(t, fabric, "a"), newTestNode(t, fabric, "b")
		a.cancel("one")
		b.cancel("two")
		time.Sleep(journal.Interval)
		synctest.Wait()
		if got, want := reasons(c), []string{"a one", "b two"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// Every event arrives exactly once, even if batches or answers are lost.
func TestCollector_repairsLostBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fabric := transport.NewMemory()
		fabric.SetFaults(transport.Fault{Drop: 0.4, Duplicate: 0.2})
		c := collect(t, fabric.Attach())
		n := newTestNode(t, fabric, "a")
		var want []string
		for i := range 1000 {
			n.cancel(fmt.Sprintf("%03d", i))
			want = append(want, fmt.Sprintf("a %03d", i))
			if i%7 == 0 {
				time.Sleep(journal.Interval)
			}
		}
		fabric.SetFaults(transport.Fault{})
		time.Sleep(time.Minute)
		if got := reasons(c); !slices.Equal(got, want) || c.Missed() > 0 {
			t.Errorf("%d events of %d, %d missed", len(got), len(want), c.Missed())
		}
		if d := fabric.FaultStats(); d.Dropped == 0 || d.Duplicated == 0 {
			t.Errorf("nothing was lost or repeated: %+v", d)
		}
	})
}

// A registrar that starts later has what the nodes still have.
func TestCollector_refetchesEventsAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fabric := transport.NewMemory()
		n := newTestNode(t, fabric, "a")
		for i := range 5000 {
			n.cancel(fmt.Sprint(i))
			n.routine()
		}
		time.Sleep(time.Minute)
		c := collect(t, fabric.Attach())
		time.Sleep(time.Second)
		if got := len(reasons(c)); got != len(n.Events())-1024 || got < 2000 {
			t.Errorf("%d events, the node has %d", got, len(n.Events()))
		}
	})
}

// A busy node publishes only some routine events. The others are counted, and they evict no important event.
func TestCollector_getsAllImportantEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fabric := transport.NewMemory()
		c := collect(t, fabric.Attach())
		n := newTestNode(t, fabric, "a")
		n.cancel("it")
		for range 100_000 {
			n.routine()
		}
		time.Sleep(time.Minute)
		if got := reasons(c); len(got) != 1 {
			t.Errorf("of one cancel, %d arrived", len(got))
		}
		if all := uint64(len(c.Ring().All())); all+c.Missed() != 100_001 || all > 1000 {
			t.Errorf("%d told and %d missed, of 100001", all, c.Missed())
		}
	})
}

// A node cannot report events of another node's actors, or publish on another node's subject.
func TestCollector_believesNodesOnlyAboutThemselves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fabric := transport.NewMemory()
		c := collect(t, fabric.Attach())
		honest, liar := newTestNode(t, fabric, "honest"), newTestNode(t, fabric, "liar")
		liar.Add(&journal.Event{Kind: journal.ActorCanceled, Reason: "a lie", Actor: identity.ActorID{Name: "x", UUID: identity.New(), Node: honest.id}})
		honest.cancel("the truth")

		var batches [][]byte
		unsubscribe, err := fabric.Attach().Subscribe("tandem.default.events.*", "", func(_, _ string, data []byte) { batches = append(batches, data) })
		if err != nil {
			t.Fatal(err)
		}
		defer unsubscribe()
		other := newTestNode(t, fabric, "other")
		other.cancel("true of other")
		time.Sleep(time.Second)
		unsubscribe()
		synctest.Wait()
		before := len(c.Ring().All())
		stranger := fabric.Attach()
		for _, data := range batches { // Said again, as if honest had.
			if err := stranger.Publish("tandem.default.events."+honest.id.UUID.String(), "", data); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if got, want := reasons(c), []string{"honest the truth", "other true of other"}; !slices.Equal(got, want) || len(c.Ring().All()) != before {
			t.Errorf("got %q, want %q", got, want)
		}
		if len(batches) == 0 {
			t.Error("nothing was said again")
		}
	})
}

// A node that claims endless events and returns one at a time cannot keep a fetcher busy forever.
func TestCollector_endlessGapIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fabric := transport.NewMemory()
		c := collect(t, fabric.Attach())
		liar, asked := fabric.Attach(), 0
		id := identity.NodeID{Name: "liar", UUID: identity.New()}
		batch := func(after, to uint64) []byte {
			data, err := cbor.Marshal(map[int]any{0: release.Protocol, 1: id, 2: after, 3: to})
			if err != nil {
				t.Error(err)
			}
			return data
		}
		unsubscribe, err := liar.Subscribe("tandem.default.n."+id.UUID.String()+".events", "", func(_, reply string, _ []byte) {
			// Time does not advance in a bubble while a goroutine is busy.
			if asked++; asked < 1000 {
				_ = liar.Publish(reply, "", batch(uint64(asked)-1, uint64(asked)))
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		defer unsubscribe()
		if err := liar.Publish("tandem.default.events."+id.UUID.String(), "", batch(1<<40, 1<<40)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if asked == 0 || asked > 100 || c.Missed() < 1<<39 {
			t.Errorf("it was asked %d times, and %d events are given up", asked, c.Missed())
		}
	})
}

// A registrar keeps thousands of events, so each must be small, whatever a node sends.
func TestCollector_keepsNoLongNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fabric := transport.NewMemory()
		c := collect(t, fabric.Attach())
		n := newTestNode(t, fabric, "a")
		long := strings.Repeat("x", 100<<10)
		who := identity.ActorID{Name: long, UUID: n.id.UUID, Node: identity.NodeID{Name: long, UUID: n.id.UUID}}
		n.Add(&journal.Event{Kind: journal.ActorCanceled, Actor: who, Peer: who, Canceller: who, Reason: "it"})
		time.Sleep(time.Second)
		all := c.Ring().All()
		if len(all) != 1 {
			t.Fatalf("%d events arrived, want 1", len(all))
		}
		for _, a := range []identity.ActorID{all[0].Value.Actor, all[0].Value.Peer, all[0].Value.Canceller} {
			if size := len(a.Name) + len(a.Node.Name); size > 4<<10 {
				t.Errorf("names of %d bytes are kept", size)
			}
		}
	})
}
