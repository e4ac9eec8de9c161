package discovery

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// A node without a bus for 30 s still finds its own and its cached actors, and reports no other node. It learns of
// changes soon after it has reconnected.
func TestClient_A47_withoutABusFor30Seconds(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		n, m := w.node("n"), w.node("m")
		own, bob := n.register("own"), m.register("bob")
		m.register("eve")
		synctest.Wait()
		n.wantFound("own", own)
		n.wantFound("bob", bob)
		n.wantQueried("before", "bob", bob)
		found := n.waiting("late")
		synctest.Wait()
		n.bus.cut.Store(true)
		start := time.Now()
		n.wantFound("own", own)
		n.wantQueried("meanwhile", "bob", bob)
		n.wantFound("bob", bob) // It cannot be verified, so the cache is trusted.
		if got, err := n.Find(w.Context(), "eve"); !errors.Is(err, fault.ErrUnreachable) || errors.Is(err, fault.ErrNotFound) {
			w.Errorf("Find without a bus = %v, %v, want that no registrar could be asked", got, err)
		}
		if err := n.Register(contextOf(w, time.Second), n.actor("another"), nil); err == nil {
			w.Error("Register without a bus, want an error")
		}
		if d := time.Since(start); d > minSearchTimeout+4*time.Second {
			w.Errorf("all that took %v, want little wait but that of Find and Register", d)
		}
		wait(30 * time.Second)
		if err := m.Deregister(bob.UUID, Why{})(w.Context()); err != nil {
			w.Fatal(err)
		}
		bob = m.register("bob")
		late := m.register("late")
		n.wantQueried("after 30 s", "own", own)
		n.bus.cut.Store(false)
		wait(refreshTick)
		n.wantQueried("a second after its return", "bob", bob)
		n.wantFound("bob", bob)
		if got := <-found; !got.Equal(late) {
			w.Errorf("WaitFor = %v, want %v", got, late)
		}
		wait(2 * time.Second)
		r.wantNames("after its return", "bob", "eve", "late", "own")
	})
}

// Even an outage between two ticks of refreshLoop may lose notifications, so it must invalidate the cache.
func TestClient_A47_shortOutageInvalidatesTheCache(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n, m := w.node("n"), w.node("m")
		bob := m.register("bob")
		n.wantQueried("before", "bob", bob)
		wait(2 * refreshFirst) // The next refresh is now far away.
		n.wantQueried("before", "bob", bob)
		n.bus.Disconnect()
		bob = m.register("bob")
		wait(refreshTick / 100)
		n.bus.Reconnect()
		n.wantQueried("right after it", "bob", bob)
	})
}

// A broker may be back before the registrar that started with it listens.
func TestClient_retriesWhileTheRegistrarStarts(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.registrar(nil)
		n, m := w.node("n"), w.node("m")
		bob := m.register("bob")
		n.bus.Disconnect()
		if err := r.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		wait(time.Second)
		n.bus.Reconnect()
		time.AfterFunc(300*time.Millisecond, func() { w.registrar(nil) })
		n.wantFound("bob", bob)
	})
}

// A bus keeps the error of a denied subscription. If no registrar listens either, lookups end.
func TestClient_lookupEndsOnABusWithALastingError(t *testing.T) {
	inBubble(t, func(w *world) {
		n := w.node("n")
		n.bus.denied.Store(true)
		for what, look := range map[string]func(context.Context, string) (identity.ActorID, error){"Find": n.Find, "Query": n.Query} {
			if got, err := look(contextOf(w, time.Minute), "bob"); !errors.Is(err, fault.ErrUnreachable) {
				w.Errorf("%s = %v, %v, want %v", what, got, err, fault.ErrUnreachable)
			}
		}
	})
}

func contextOf(w *world, d time.Duration) context.Context {
	ctx, stop := context.WithTimeout(w.Context(), d)
	w.Cleanup(stop)
	return ctx
}

// Registrars restart, so that there is one at most, and often none. A cached actor is found all the time, and each
// new registrar learns of it.
func TestClient_A47_registrarsRestart(t *testing.T) {
	inBubble(t, func(w *world) {
		n, m := w.node("n"), w.node("m")
		r := w.fresh()
		bob := m.register("bob")
		synctest.Wait()
		n.wantQueried("at first", "bob", bob)
		changes, err := n.Watch(w.Context(), "bob")
		if err != nil {
			w.Fatal(err)
		}
		done := make(chan struct{})
		n.wg.Go(func() {
			defer close(done)
			for actor, came := range changes {
				if !came {
					w.Errorf("Watch says that %v went", actor)
				}
			}
		})
		for round := range 5 {
			if err := r.Close(w.Context()); err != nil {
				w.Fatal(err)
			}
			for range 20 {
				n.wantFound("bob", bob)
				n.wantQueried("without", "bob", bob)
				time.Sleep(time.Duration(round*round) * 50 * time.Millisecond)
			}
			r = w.registrar(nil)
			for range 20 {
				n.wantFound("bob", bob)
				n.wantQueried("with a new one", "bob", bob)
				time.Sleep(100 * time.Millisecond)
			}
			r.wantNames("a new one", "bob")
		}
		if err := n.Close(w.Context()); err != nil {
			w.Error(err)
		}
		<-done
	})
}

// Lookups that run while their own client closes end at once.
func TestClient_closeEndsLookups(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		n, m := w.node("n"), w.node("m")
		m.register("bob")
		w.broker.Cut(n.bus.MemoryBus, r.bus.MemoryBus) // Registrars do not answer.
		errs := make(chan error)
		for _, look := range []func() error{
			func() error { _, err := n.Find(w.Context(), "bob"); return err },
			func() error { _, err := n.Query(w.Context(), "bob"); return err },
			func() error { _, err := n.FindAll(w.Context(), "bob"); return err },
			func() error { _, err := n.WaitFor(w.Context(), "bob"); return err },
		} {
			go func() { errs <- look() }()
		}
		time.Sleep(100 * time.Millisecond)
		start := time.Now()
		_ = n.Close(w.Context()) // No registrar gets its leave.
		for range 4 {
			if err := <-errs; !errors.Is(err, fault.ErrClosed) {
				w.Errorf("a lookup ended with %v, want %v", err, fault.ErrClosed)
			}
		}
		if d := time.Since(start); d > 2*leaveTries*leaveWait {
			w.Errorf("it took %v", d)
		}
		for _, look := range []func() error{
			func() error { _, err := n.Find(w.Context(), "bob"); return err },
			func() error { _, err := n.Query(w.Context(), "bob"); return err },
		} {
			if err := look(); !errors.Is(err, fault.ErrClosed) {
				w.Errorf("a lookup after Close: %v, want %v", err, fault.ErrClosed)
			}
		}
	})
}

// A lookup waits while its connection moves to another broker, and then finds the actor.
func TestClient_findsWhileItsConnectionMoves(t *testing.T) {
	inBubble(t, func(w *world) {
		w.registrar(nil)
		bob := w.node("m").register("bob")
		n := w.node("n")
		n.bus.cut.Store(true)
		time.AfterFunc(200*time.Millisecond, func() { n.bus.cut.Store(false) })
		n.wantFound("bob", bob)
	})
}

// When all brokers die, that of the actor may be the first, and its node becomes suspect. A lookup then has
// nothing to fall back on, so it waits for its connection.
func TestClient_waitsIfTheKnownActorBecomesSuspect(t *testing.T) {
	inBubble(t, func(w *world) {
		w.registrar(nil)
		m, n := w.node("m"), w.node("n")
		bob := m.register("bob")
		n.wantFound("bob", bob)
		n.bus.cut.Store(true)
		time.AfterFunc(time.Millisecond, func() { n.Suspect(bob.Node.UUID, "no responders") })
		time.AfterFunc(2500*time.Millisecond, func() { n.bus.cut.Store(false) })
		n.wantFound("bob", bob)
	})
}

// A lookup finds an actor whose node is moving to another broker, whether the actor is cached or not.
func TestClient_findsAnActorWhoseNodeReconnects(t *testing.T) {
	inBubble(t, func(w *world) {
		w.registrar(nil)
		m, n := w.node("m"), w.node("n")
		bob := m.register("bob")
		wait(3 * time.Second) // The actor no longer counts as new.
		for range 2 {
			m.bus.Disconnect()
			time.AfterFunc(200*time.Millisecond, m.bus.Reconnect)
			n.wantFound("bob", bob)
			wait(time.Second)
		}
		m.kill()
		begun := time.Now()
		n.wantNotFound("bob")
		if d := time.Since(begun); d > 3*time.Second {
			w.Errorf("a dead actor was reported as not found after %v", d)
		}
	})
}

// Work may be canceled because some other process is unreachable. Its lookup then fails with that cause, but does
// not report the node that it was probing.
func TestClient_canceledLookupReportsNoNode(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n, m := w.node("n"), w.node("m")
		bob := m.register("bob")
		n.wantFound("bob", bob)
		w.broker.SetFault(n.bus.MemoryBus, m.bus.MemoryBus, faultDelay(50*time.Millisecond))
		for name, look := range map[string]func(ctx context.Context) error{
			"Find":    func(ctx context.Context) error { _, err := n.Find(ctx, "bob"); return err },
			"FindAll": func(ctx context.Context) error { _, err := n.FindAll(ctx, "bob"); return err },
		} {
			ctx, stop := context.WithCancelCause(w.Context())
			time.AfterFunc(10*time.Millisecond, func() { stop(fault.ErrUnreachable) })
			if err := look(ctx); !errors.Is(err, fault.ErrUnreachable) {
				w.Errorf("%s = %v, want the cause of its ctx", name, err)
			}
			n.wantQueried("after "+name, "bob", bob)
		}
	})
}

// A canceled lookup returns the cause of its context, even while the connection is down.
func TestClient_lookupsEndWithTheirCtx(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n := w.node("n")
		n.bus.cut.Store(true)
		why := errors.New("changed my mind")
		for name, look := range map[string]func(ctx context.Context) error{
			"Find":    func(ctx context.Context) error { _, err := n.Find(ctx, "bob"); return err },
			"FindAll": func(ctx context.Context) error { _, err := n.FindAll(ctx, "bob"); return err },
			"Query":   func(ctx context.Context) error { _, err := n.Query(ctx, "bob"); return err },
			"WaitFor": func(ctx context.Context) error { _, err := n.WaitFor(ctx, "bob"); return err },
		} {
			for range 8 {
				ctx, stop := context.WithCancelCause(w.Context())
				time.AfterFunc(100*time.Millisecond, func() { stop(why) })
				if err := look(ctx); !errors.Is(err, why) {
					w.Errorf("%s = %v, want %v", name, err, why)
				}
			}
		}
	})
}

// FindAll returns all actors, or an error that says why not.
func TestClient_findAllReturnsNoPartialList(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n, m := w.node("n"), w.node("m")
		n.register("bob")
		m.register("bob")
		w.broker.SetFault(n.bus.MemoryBus, m.bus.MemoryBus, faultDelay(50*time.Millisecond))
		ctx, stop := context.WithCancel(w.Context())
		time.AfterFunc(20*time.Millisecond, stop)
		for _, when := range []string{"meanwhile", "before"} {
			if all, err := n.FindAll(ctx, "bob"); !errors.Is(err, context.Canceled) {
				w.Errorf("canceled %s, FindAll = %v, %v, want %v", when, all, err, context.Canceled)
			}
		}
	})
}
