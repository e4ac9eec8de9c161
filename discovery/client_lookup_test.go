package discovery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

func (n *testNode) wantQueried(when, name string, want identity.ActorID) {
	n.t.Helper()
	if got, err := n.Query(n.t.Context(), name); err != nil || !got.Equal(want) {
		n.t.Errorf("%s: Query(%q) = %v, %v, want %v", when, name, got, err, want)
	}
}

// wantRequests checks that f makes exactly want requests.
func (n *testNode) wantRequests(what string, want int64, f func()) {
	n.t.Helper()
	before := n.bus.requests.Load()
	f()
	if got := n.bus.requests.Load() - before; got != want {
		n.t.Errorf("%s: %d requests, want %d", what, got, want)
	}
}

// wantUnsubscribed checks that no client subscribes to notifications about the name.
func (w *world) wantUnsubscribed(when, name string) {
	w.Helper()
	synctest.Wait()
	subjects, _ := newSubjects("")                             // The default realm is valid.
	ctx, stop := context.WithTimeout(w.Context(), time.Second) // A subscriber would never answer.
	defer stop()
	if _, err := w.attach().Request(ctx, subjects.Name(name), nil); !errors.Is(err, fault.ErrUnreachable) {
		w.Errorf("%s: request to the subscribers of %q: %v, want none", when, name, err)
	}
}

func TestClient_A36_queryAsksARegistrarOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n, m := w.node("n"), w.node("m")
		bob := m.register("bob")
		synctest.Wait() // The notifications have arrived.
		n.wantRequests("the first Query", 1, func() { n.wantQueried("at first", "bob", bob) })
		m.bus.frozen.Store(true) // It would not answer.
		n.wantRequests("further ones", 0, func() {
			for range 10 {
				n.wantQueried("then", "bob", bob)
			}
		})
		m.bus.frozen.Store(false)
		if got, err := n.Query(w.Context(), "unknown"); !errors.Is(err, fault.ErrNotFound) {
			w.Errorf("Query = %v, %v, want %v", got, err, fault.ErrNotFound)
		}
		if got, err := n.Query(w.Context(), ""); err == nil {
			w.Errorf("Query of no name = %v, want an error", got)
		}
		w.wantUnsubscribed("no actor has the name", "unknown")
	})
}

func TestClient_A14_findWaitAndQueryChooseTheSame(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n := w.node("n")
		m := w.node("m")
		o := w.node("o")
		for i, at := range []*testNode{m, n, o, m} {
			time.Sleep(time.Millisecond)
			newest := at.register("bob")
			synctest.Wait() // The notification arrives.
			for _, who := range []*testNode{n, m, o} {
				who.wantFound("bob", newest)
				who.wantQueried(fmt.Sprint("bob ", i), "bob", newest)
				if got, err := who.WaitFor(w.Context(), "bob"); err != nil || !got.Equal(newest) {
					w.Errorf("WaitFor = %v, %v, want %v", got, err, newest)
				}
			}
		}
	})
}

func TestClient_notificationsKeepQueriesUpToDate(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n := w.node("n")
		m := w.node("m")
		o := w.node("o")
		older := m.register("bob")
		n.wantQueried("alone", "bob", older)
		time.Sleep(time.Millisecond)
		newer := o.register("bob")
		synctest.Wait()
		n.wantQueried("a newer one came", "bob", newer)
		if err := o.Deregister(newer.UUID, Why{})(w.Context()); err != nil {
			w.Fatal(err)
		}
		synctest.Wait()
		n.wantQueried("it went", "bob", older)
		newer = o.register("bob")
		synctest.Wait()
		n.wantQueried("another came", "bob", newer)
		o.kill()
		n.wantFound("bob", older) // Find notices the crash and reports it.
		n.wantQueried("its node was killed", "bob", older)
	})
}

func TestClient_refreshRepairsLostNotifications(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		n, m := w.node("n"), w.node("m")
		older := m.register("bob")
		n.wantQueried("alone", "bob", older)
		wait(refreshFirst + refreshTick)
		w.broker.Cut(r.bus.MemoryBus, n.bus.MemoryBus)
		newer := m.register("bob")
		synctest.Wait()
		w.broker.Heal(r.bus.MemoryBus, n.bus.MemoryBus)
		n.wantQueried("the notification was lost", "bob", older)
		wait(refreshEvery + refreshTick)
		n.wantQueried("10 s later", "bob", newer)

		w.broker.Cut(r.bus.MemoryBus, n.bus.MemoryBus)
		if err := m.Deregister(newer.UUID, Why{})(w.Context()); err != nil {
			w.Fatal(err)
		}
		synctest.Wait()
		w.broker.Heal(r.bus.MemoryBus, n.bus.MemoryBus)
		n.wantFound("bob", older) // Find verifies the cached actor.
		n.wantQueried("since Find has found out", "bob", older)
	})
}

func TestClient_A19_asksARegistrarIfAllCachedActorsAreDead(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		n := w.node("n")
		m := w.node("m")
		o := w.node("o")
		old := m.register("bob")
		n.wantQueried("alone", "bob", old)
		w.broker.Cut(r.bus.MemoryBus, n.bus.MemoryBus) // Notifications are lost.
		m.kill()
		bob := o.register("bob")
		synctest.Wait()
		w.broker.Heal(r.bus.MemoryBus, n.bus.MemoryBus)
		n.wantFound("bob", bob)
	})
}

func TestClient_A47_knownNamesWithoutRegistrars(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		n := w.node("n")
		m := w.node("m")
		o := w.node("o")
		older := m.register("bob")
		time.Sleep(time.Millisecond)
		newer := o.register("bob")
		n.wantQueried("with a registrar", "bob", newer)
		if err := r.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		for range 3 {
			wait(20 * time.Second) // Refreshing fails meanwhile.
			n.wantQueried("without", "bob", newer)
			n.wantFound("bob", newer)
		}
		o.kill()
		n.wantFound("bob", older)
		n.wantQueried("without, after a crash", "bob", older)
		m.kill()
		for _, name := range []string{"bob", "eve"} {
			_, errFind := n.Find(w.Context(), name)
			_, errQuery := n.Query(w.Context(), name)
			_, errAll := n.FindAll(w.Context(), name)
			for _, err := range []error{errFind, errQuery, errAll} {
				if !errors.Is(err, fault.ErrUnreachable) || errors.Is(err, fault.ErrNotFound) || !strings.Contains(err.Error(), "no registrar answered") {
					w.Errorf("lookup of %q = %v, want that no registrar answered", name, err)
				}
			}
		}
	})
}

func TestClient_A47_muteRegistrarsDelayLittle(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		n, m := w.node("n"), w.node("m")
		bob := m.register("bob")
		synctest.Wait() // The notifications have arrived.
		n.wantQueried("at first", "bob", bob)
		w.broker.Cut(n.bus.MemoryBus, r.bus.MemoryBus)
		n.lookups.mu.Lock()
		n.lookups.view.invalidate("bob")
		n.lookups.mu.Unlock()
		start := time.Now()
		n.wantQueried("no registrar answers", "bob", bob)
		if d := time.Since(start); d != shortQueryWait {
			w.Errorf("Query took %v, want %v", d, shortQueryWait)
		}
		start = time.Now()
		n.wantQueried("again", "bob", bob)
		n.wantFound("bob", bob)
		if d := time.Since(start); d > 0 {
			w.Errorf("Query and Find took %v, want no wait", d)
		}
	})
}

func TestClient_A17_liveContextIsProof(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n, m := w.node("n"), w.node("m")
		bob := m.register("bob")
		synctest.Wait() // The notifications have arrived.
		linked := true
		n.cfg.Linked = func(actor identity.ActorID) bool { return linked && actor.Equal(bob) }
		n.wantFound("bob", bob)
		n.wantRequests("Find of a linked peer", 0, func() { n.wantFound("bob", bob) })
		linked = false
		n.wantRequests("Find of another", 1, func() { n.wantFound("bob", bob) })
	})
}

func TestClient_nodeNotificationsHideAndRestoreAtOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n := w.node("n")
		m := w.node("m")
		o := w.node("o")
		older := o.register("bob")
		time.Sleep(time.Millisecond)
		bob := m.register("bob")
		synctest.Wait() // The notifications have arrived.
		n.wantQueried("at first", "bob", bob)
		m.bus.frozen.Store(true)
		wait(3 * time.Second) // Registrars miss heartbeats.
		n.wantRequests("a registrar told", 0, func() { n.wantQueried("its node is suspect", "bob", older) })
		m.bus.frozen.Store(false)
		wait(time.Second)
		n.wantQueried("its node is back", "bob", bob)
	})
}

func TestClient_unusedNamesAreForgotten(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n, m := w.node("n"), w.node("m")
		bob := m.register("bob")
		synctest.Wait() // The notifications have arrived.
		n.wantQueried("at first", "bob", bob)
		before := n.bus.requests.Load()
		wait(nameTTL)
		if got := n.bus.requests.Load() - before; got < 6 || got > 8 { // A refresh after 1 s, and every 8 to 10.
			w.Errorf("%d requests in a minute, want 6 to 8", got)
		}
		w.wantUnsubscribed("after a minute", "bob")
		n.wantRequests("another minute", 0, func() { wait(time.Minute) })
		n.wantQueried("again", "bob", bob)
		if err := n.Close(w.Context()); err != nil {
			w.Error(err)
		}
		w.wantUnsubscribed("after Close", "bob")
	})
}

func TestClient_concurrentLookupsShareAQuery(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		n, m := w.node("n"), w.node("m")
		bob := m.register("bob")
		synctest.Wait() // The notifications have arrived.
		slow := w.broker
		for _, d := range [][2]*faultyBus{{n.bus, r.bus}, {r.bus, n.bus}} {
			slow.SetFault(d[0].MemoryBus, d[1].MemoryBus, faultDelay(10*time.Millisecond))
		}
		n.wantRequests("100 queries", 2, func() { // Callers that arrive during a query share the next one.
			done := make(chan struct{})
			for range 100 {
				n.wg.Go(func() {
					n.wantQueried("at once", "bob", bob)
					done <- struct{}{}
				})
			}
			for range 100 {
				<-done
			}
		})
	})
}

func TestClient_canceledLookupDelaysNoOther(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		n, m := w.node("n"), w.node("m")
		bob := m.register("bob")
		synctest.Wait() // The notifications have arrived.
		w.broker.Cut(n.bus.MemoryBus, r.bus.MemoryBus)
		cause := errors.New("no more interest")
		ctx, stop := context.WithCancelCause(w.Context())
		time.AfterFunc(100*time.Millisecond, func() {
			w.broker.Heal(n.bus.MemoryBus, r.bus.MemoryBus)
			stop(cause)
		})
		done := make(chan error)
		n.wg.Go(func() {
			_, err := n.Query(ctx, "bob")
			done <- err
		})
		synctest.Wait()
		n.wantQueried("behind one that gives up", "bob", bob)
		if err := <-done; err != nil && !errors.Is(err, cause) { // It may still get the other's result.
			w.Errorf("the one that gave up got %v, want %v", err, cause)
		}
	})
}

// If a new actor takes a name before the old one ends, every lookup finds one of them, even if the registrar's
// answer is out of date when it arrives.
func TestClient_findsTheReplacementOfAnActor(t *testing.T) {
	for what, find := range map[string]func(ctx context.Context, n *testNode) (identity.ActorID, error){
		"Find":  func(ctx context.Context, n *testNode) (identity.ActorID, error) { return n.Find(ctx, "bob") },
		"Query": func(ctx context.Context, n *testNode) (identity.ActorID, error) { return n.Query(ctx, "bob") },
		"FindAll": func(ctx context.Context, n *testNode) (id identity.ActorID, err error) {
			all, err := n.FindAll(ctx, "bob")
			if len(all) == 1 {
				id = all[0]
			}
			return id, err
		},
	} {
		for _, own := range []bool{true, false} {
			inBubble(t, func(w *world) {
				r := w.fresh()
				n, m := w.node("n"), w.node("m")
				at := m
				if own {
					at = n
				} else if what == "Query" {
					return // Query does not verify actors.
				}
				old, replaced := at.register("bob"), make(chan identity.ActorID, 1)
				w.broker.SetFault(r.bus.MemoryBus, n.bus.MemoryBus, faultDelay(20*time.Millisecond))
				time.AfterFunc(10*time.Millisecond, func() {
					replaced <- m.register("bob")
					at.Deregister(old.UUID, Why{})
				})
				if got, err := find(w.Context(), n); err != nil || !got.Equal(<-replaced) {
					w.Errorf("%s of a replaced actor, own: %t: %v, %v", what, own, got, err)
				}
			})
		}
	}
}

func TestQuery_blamesRegistrarsOnlyIfTheBusWorks(t *testing.T) {
	inBubble(t, func(w *world) {
		for _, works := range []bool{true, false} {
			n := w.node("a")
			n.bus.denied.Store(!works)
			_, err := n.Query(w.Context(), "bob")
			if err == nil || strings.Contains(err.Error(), "NATS is connected") != works {
				w.Errorf("the bus works: %v; Query = %v", works, err)
			}
		}
	})
}

func TestSearch_probesASilentNodeOnceInARound(t *testing.T) {
	inBubble(t, func(w *world) {
		n, silent := w.node("a"), aNode("b")
		probes := w.count(n.subjects.Probe(silent.UUID))
		s := &search{client: n.Client, tries: 1, dead: make(map[identity.UUID]bool)}
		for range 3 {
			if lives, err := s.try(w.Context(), anEntry("bob", silent, 1)); lives || err != nil {
				w.Fatalf("try = %v, %v", lives, err)
			}
		}
		if got := probes.Load(); got != 1 {
			w.Errorf("%d probes for three actors of one node, want 1", got)
		}
	})
}

func TestVerify_ownActorNeedsNoBus(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n := w.node("a")
		bob := n.register("bob")
		n.bus.silent.Store(true)
		if lives, err := n.verify(w.Context(), Entry{Actor: bob}, 1); !lives || err != nil {
			w.Errorf("verify = %v, %v, want true", lives, err)
		}
	})
}

func TestVerify_linkedActorNeedsNoProbe(t *testing.T) {
	inBubble(t, func(w *world) {
		c, err := Join(w.Context(), ClientConfig{Bus: w.attach(), Node: aNode("a"), Linked: func(identity.ActorID) bool { return true }})
		if err != nil {
			w.Fatal(err)
		}
		w.Cleanup(func() { _ = c.Close(context.Background()) }) // There is no registrar to confirm it.
		if lives, err := c.verify(w.Context(), anEntry("bob", aNode("b"), 1), 1); !lives || err != nil {
			w.Errorf("verify = %v, %v, want true", lives, err)
		}
	})
}
