package discovery

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// A meteredBus counts the requests of a client, and the actors in their answers.
type meteredBus struct {
	*transport.MemoryBus
	maxPayload       int
	requests, actors atomic.Int64
	isDeaf           atomic.Bool // Notifications about names are lost.
}

func (b *meteredBus) MaxPayload() int { return b.maxPayload }

func (b *meteredBus) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	b.requests.Add(1)
	answer, err := b.MemoryBus.Request(ctx, subject, data)
	if m, err := decodeMessage(answer); err == nil {
		b.actors.Add(int64(len(m.Found)))
	}
	return answer, err
}

func (b *meteredBus) Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (func(), error) {
	return b.MemoryBus.Subscribe(subject, queue, func(subject, reply string, data []byte) {
		if !b.isDeaf.Load() || !strings.Contains(subject, ".reg.name.") {
			handle(subject, reply, data)
		}
	})
}

// A crowd is a name with more actors than fit into two answers, and a client that uses the name.
type crowd struct {
	*world
	host   *testNode
	actors []identity.ActorID // The oldest first.
	caller *Client
	bus    *meteredBus // Of the caller.
}

// newCrowd starts that many registrars.
func newCrowd(w *world, registrars int) *crowd {
	size, maxPayload := 5000, 1<<20
	if testing.Short() {
		size, maxPayload = 625, 64<<10
	}
	attach := func() *meteredBus { return &meteredBus{MemoryBus: w.attach().MemoryBus, maxPayload: maxPayload} }
	for range registrars {
		r, err := NewRegistrar(w.Context(), RegistrarConfig{Bus: attach(), Fresh: true})
		if err != nil {
			w.Fatal(err)
		}
		w.Cleanup(func() { _ = r.Close(context.Background()) })
	}
	c := &crowd{world: w, host: w.node("host"), bus: attach()}
	for range size {
		c.actors = append(c.actors, c.host.register("pool"))
	}
	var err error
	if c.caller, err = Join(w.Context(), ClientConfig{Bus: c.bus, Node: identity.NodeID{Name: "caller", UUID: identity.New()}}); err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = c.caller.Close(context.Background()) })
	return c
}

// replaceOne ends the oldest actor, and registers a new one.
func (c *crowd) replaceOne() {
	c.host.Deregister(c.actors[0].UUID, Why{})
	c.actors = append(c.actors[1:], c.host.register("pool"))
	synctest.Wait()
}

// known returns the actors that the caller knows, the oldest first.
func (c *crowd) known() (actors []identity.ActorID) {
	entries, err := c.caller.QueryAll(c.Context(), "pool")
	if err != nil {
		c.Fatal(err)
	}
	for _, e := range slices.Backward(entries) {
		actors = append(actors, e.Actor)
	}
	return actors
}

// wantAll checks that the caller knows all actors, and how many it has fetched since the last check.
func (c *crowd) wantAll(when string, maxFetched int) {
	c.Helper()
	if got := c.known(); !slices.Equal(got, c.actors) {
		c.Fatalf("%s: the caller knows %d actors that are not exactly the %d of the name", when, len(got), len(c.actors))
	}
	if fetched := int(c.bus.actors.Swap(0)); fetched > maxFetched {
		c.Errorf("%s: the caller has fetched %d actors, want at most %d", when, fetched, maxFetched)
	}
}

func TestQueryAll_learnsAllActorsOnceAndThenOnlyChanges(t *testing.T) {
	inBubble(t, func(w *world) {
		c := newCrowd(w, 2)
		synctest.Wait() // A notification that crossed the first query would cause another.
		c.wantAll("at first", len(c.actors))
		synctest.Wait()
		c.bus.requests.Store(0)
		for range 3 {
			c.replaceOne()
			c.wantAll("after a change", 0)
		}
		if n := c.bus.requests.Load(); n > 0 {
			w.Errorf("changes have caused %d queries", n)
		}
		wait(2 * refreshEvery)
		c.wantAll("after refreshes", 0)
		c.bus.isDeaf.Store(true)
		c.replaceOne()
		wait(2 * refreshEvery)
		c.wantAll("after lost notifications", len(c.actors)/10)
	})
}

// Changes that cross the answers of a query are not lost.
func TestQueryAll_convergesWhileActorsChange(t *testing.T) {
	inBubble(t, func(w *world) {
		c := newCrowd(w, 2)
		c.broker.SetFaults(faultDelay(3 * time.Millisecond))
		var asking sync.WaitGroup
		asking.Go(func() {
			for range 5 {
				_, _ = c.caller.fetch(w.Context(), "pool", longTimeout)
			}
		})
		for range 10 {
			c.host.Deregister(c.actors[0].UUID, Why{})
			c.actors = append(c.actors[1:], c.host.register("pool"))
		}
		asking.Wait()
		wait(100 * time.Millisecond)
		c.wantAll("after the changes", 2*len(c.actors))
	})
}

func TestView_appliesTheChangesOfSeveralRegistrars(t *testing.T) {
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	first, second := anEntry("bob", node, 1), anEntry("bob", node, 2)
	again := first
	again.Registered = first.Registered.Add(time.Hour)
	for name, tc := range map[string]struct {
		changes []change
		want    []Entry
	}{
		"duplicates":             {[]change{{second, true}, {second, true}, {first, true}}, []Entry{second, first}},
		"a late start":           {[]change{{second, true}, {second, false}, {second, true}}, []Entry{first}},
		"an end before a start":  {[]change{{second, false}, {second, true}}, []Entry{first}},
		"a new registration":     {[]change{{first, false}, {again, true}, {first, false}}, []Entry{again}},
		"the same without a gap": {[]change{{second, true}, {again, true}}, []Entry{again, second}},
	} {
		for _, readsBetween := range []bool{false, true} {
			v := newView(identity.NodeID{})
			k, _ := v.entry(viewStart, "bob")
			v.storeAnswer(viewStart, viewStart, k, k.version, []Entry{first}, 0)
			for _, c := range tc.changes {
				v.applyChange(c)
				if readsBetween {
					k.list()
				}
			}
			if got := k.list(); !slices.EqualFunc(got, tc.want, func(a, b Entry) bool { return CompareAge(a, b) == 0 }) {
				t.Errorf("%s: got %v, want %v", name, got, tc.want)
			}
		}
	}
}

// A registrar that starts cannot report the end of an actor that it has never known.
func TestQueryAll_dropsActorsThatEndedWhileNoRegistrarRan(t *testing.T) {
	inBubble(t, func(w *world) {
		old := w.fresh()
		host := w.node("host")
		caller := w.node("caller")
		ended, stays := host.register("pool"), host.register("pool")
		if all, err := caller.QueryAll(w.Context(), "pool"); err != nil || len(all) != 2 {
			w.Fatalf("the caller knows %v, want two actors: %v", all, err)
		}
		wait(2 * refreshFirst)
		if err := old.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		host.Deregister(ended.UUID, Why{})
		wait(0)
		w.registrar(nil)
		wait(refreshAfterRollCall + 2*refreshTick)
		if all, err := caller.QueryAll(w.Context(), "pool"); err != nil || len(all) != 1 || all[0].Actor != stays {
			w.Errorf("the caller knows %v, want only %v: %v", all, stays, err)
		}
	})
}

func TestClient_learnsOfASuspectNodeOnTheSubjectOfAName(t *testing.T) {
	inBubble(t, func(w *world) {
		n, suspect := w.node("a"), identity.New()
		n.handleName("bob", (&message{Kind: kindName, Name: "bob", Node: suspect, State: nodeSuspect}).Encode())
		n.lookups.mu.Lock()
		defer n.lookups.mu.Unlock()
		if !n.lookups.view.isAvoided(time.Now(), suspect) {
			w.Error("lookups do not avoid the node")
		}
	})
}
