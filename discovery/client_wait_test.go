package discovery

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// waiting starts a WaitFor and returns the actor that it found.
func (n *testNode) waiting(name string) <-chan identity.ActorID {
	found := make(chan identity.ActorID, 1)
	n.wg.Go(func() {
		actor, err := n.WaitFor(n.t.Context(), name)
		if err != nil {
			n.t.Error(err)
		}
		found <- actor
	})
	return found
}

func TestClient_A13_waitForIgnoresEndedActors(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n, m := w.node("n"), w.node("m")
		late := m.register("late")
		n.wantFound("late", late)
		if err := m.Deregister(late.UUID, Why{})(w.Context()); err != nil {
			w.Fatal(err)
		}
		found := n.waiting("late")
		wait(time.Minute)
		select {
		case got := <-found:
			w.Fatalf("WaitFor returned %v, which has left", got)
		default:
		}
		again, start := m.register("late"), time.Now()
		if got := <-found; !got.Equal(again) {
			w.Errorf("WaitFor = %v, want %v", got, again)
		}
		if d := time.Since(start); d > 0 {
			w.Errorf("it woke %v after the registration, want at once", d)
		}
	})
}

func TestClient_A21_waitForIgnoresDeadActors(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		n := w.node("n")
		m := w.node("m")
		m.register("bob")
		m.kill()
		ctx, stop := context.WithTimeout(w.Context(), 10*time.Second)
		defer stop()
		start := time.Now()
		if got, err := n.WaitFor(ctx, "bob"); err == nil {
			w.Errorf("WaitFor = %v, which is dead", got)
		}
		if d := time.Since(start); d != 10*time.Second {
			w.Errorf("it took %v, want until its deadline", d)
		}
		r.wantNames("after a lookup") // Evicted.
		w.wantUnsubscribed("after a wait that was canceled", "bob")
	})
}

func TestClient_A11_waitersWakeWithoutANotification(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		n, m := w.node("n"), w.node("m")
		found := n.waiting("late")
		wait(time.Second + time.Millisecond)
		w.broker.Cut(r.bus.MemoryBus, n.bus.MemoryBus)
		late := m.register("late")
		synctest.Wait()
		w.broker.Heal(r.bus.MemoryBus, n.bus.MemoryBus)
		start := time.Now()
		if got := <-found; !got.Equal(late) {
			w.Errorf("WaitFor = %v, want %v", got, late)
		}
		if d := time.Since(start); d > recheckInterval {
			w.Errorf("it woke after %v, want %v", d, recheckInterval)
		}
	})
}

// watching starts a Watch, and returns what it has yielded when it is called.
func (n *testNode) watching(ctx context.Context, name string) (seen func() []string, ended <-chan struct{}) {
	n.t.Helper()
	changes, err := n.Watch(ctx, name)
	if err != nil {
		n.t.Fatal(err)
	}
	all, done := make(chan string, 100), make(chan struct{})
	n.wg.Go(func() {
		defer close(done)
		for actor, came := range changes {
			all <- fmt.Sprintf("%v %t", actor, came)
		}
	})
	return func() (seen []string) {
		synctest.Wait()
		for len(all) > 0 {
			seen = append(seen, <-all)
		}
		return seen
	}, done
}

func wantSeen(t *testing.T, when string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: Watch yielded %q, want %q", when, got, want)
	}
}

func TestClient_watchYieldsEachChange(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		n := w.node("n")
		m := w.node("m")
		o := w.node("o")
		m.register("bob")
		time.Sleep(time.Millisecond)
		own := n.register("bob")
		ctx, stop := context.WithCancel(w.Context())
		defer stop()
		seen, ended := n.watching(ctx, "bob")
		wantSeen(t, "at first", seen(), "bob@m true", "bob@n true")
		time.Sleep(time.Millisecond)
		o.register("bob")
		o.register("eve")
		wantSeen(t, "one came", seen(), "bob@o true")
		if err := n.Deregister(own.UUID, Why{})(w.Context()); err != nil {
			w.Fatal(err)
		}
		wantSeen(t, "an own one went", seen(), "bob@n false")
		o.bus.frozen.Store(true)
		wait(3 * time.Second)
		wantSeen(t, "one is suspect", seen(), "bob@o false")
		o.bus.frozen.Store(false)
		wait(time.Second)
		wantSeen(t, "it answers again", seen(), "bob@o true")
		n.Suspect(m.id.UUID, "connection reset")
		wait(recheckInterval)
		wantSeen(t, "this node suspects one", seen(), "bob@m false")
		wait(avoidSuspectFor + recheckInterval)
		wantSeen(t, "and does not any more", seen(), "bob@m true")
		if err := r.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		wait(time.Minute)
		wantSeen(t, "without registrars", seen())
		w.registrar(nil)
		m.register("bob")
		wantSeen(t, "with another registrar", seen(), "bob@m true")
		stop()
		<-ended
		wait(nameTTL + refreshTick)
		w.wantUnsubscribed("a minute after the end", "bob")
		if _, err := n.Watch(w.Context(), ""); err == nil {
			w.Error("Watch of no name, want an error")
		}
	})
}

func TestClient_watchesEndWithTheClient(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n, m := w.node("n"), w.node("m")
		m.register("bob")
		n.register("bob")
		synctest.Wait()
		unknown, ended := n.watching(w.Context(), "unknown")
		wantSeen(t, "of an unknown name", unknown())
		bobs, endedToo := n.watching(w.Context(), "bob")
		if got := bobs(); len(got) != 2 {
			w.Errorf("Watch of two yielded %q", got)
		}
		wait(time.Minute)
		if err := n.Close(w.Context()); err != nil {
			w.Error(err)
		}
		<-ended
		<-endedToo
		wantSeen(t, "at the end", bobs()) // Close does not look as if the actors had ended.
		w.wantUnsubscribed("after Close", "unknown")
		w.wantUnsubscribed("after Close", "bob")
	})
}

func TestClient_breakEndsAWatch(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n, m := w.node("n"), w.node("m")
		m.register("bob")
		changes, err := n.Watch(w.Context(), "bob")
		if err != nil {
			w.Fatal(err)
		}
		for range 2 {
			for actor, came := range changes {
				if actor.Name != "bob" || !came {
					w.Errorf("Watch yields %v, %t", actor, came)
				}
				break
			}
		}
		if k := n.lookups.view.names["bob"]; k == nil || len(k.watchers) > 0 {
			w.Errorf("%+v is left, want no watchers", k)
		}
	})
}

// A consumer that cancels its watch within the loop gets no more actors, however many there are.
func TestClient_watchEndsInItsLoop(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n := w.node("n")
		n.register("bob")
		n.register("bob")
		ctx, stop := context.WithCancel(w.Context())
		defer stop()
		changes, err := n.Watch(ctx, "bob")
		if err != nil {
			w.Fatal(err)
		}
		for actor := range changes {
			if ctx.Err() != nil {
				w.Errorf("Watch yields %v after its ctx was canceled", actor)
			}
			stop()
		}
	})
}

func TestWatch_mayStopAtAnEnd(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n := w.node("a")
		n.register("bob")
		n.register("bob")
		changes, err := n.Watch(w.Context(), "bob")
		if err != nil {
			w.Fatal(err)
		}
		var got []bool
		for actor, lives := range changes {
			got = append(got, lives)
			if !lives {
				break
			}
			n.Deregister(actor.UUID, Why{})
		}
		if !slices.Equal(got, []bool{true, true, false}) {
			w.Errorf("the watch yields %v, want two starts and one end", got)
		}
	})
}
