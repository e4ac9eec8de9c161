package discovery

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

func TestUnsent_isSentInBatches(t *testing.T) {
	var u unsent
	add := func(n int) {
		for range n {
			seq := uint64(1)
			if len(u.ops) > 0 {
				seq = u.ops[len(u.ops)-1].Seq + 1
			}
			u.add(op{Seq: seq, Actor: identity.New(), Name: "bob"}, seq*10)
		}
	}
	add(1000)
	var sent int
	for len(u.ops) > 0 {
		h, batch := u.take(head{Inc: 7})
		size := 0
		for i, o := range batch {
			size += o.Size()
			if want := uint64(sent + i + 1); o.Seq != want {
				t.Fatalf("operation %d comes at %d", o.Seq, want)
			}
		}
		sent += len(batch)
		if size > maxBatch || len(u.ops) > 0 && size+batch[0].Size() <= maxBatch {
			t.Errorf("a batch of %d bytes, want as many as fit %d", size, maxBatch)
		}
		if want := (head{Inc: 7, Seq: uint64(sent), Hash: uint64(sent * 10)}); h != want {
			t.Errorf("head %+v, want that of its last operation, %+v", h, want)
		}
	}
	if sent != 1000 || u.size != 0 {
		t.Errorf("%d sent, %d bytes left, want 1000 and none", sent, u.size)
	}
	for range 100_000 {
		add(1)
		if u.size > maxUnsent+1000 {
			t.Fatalf("%d bytes wait", u.size)
		}
	}
}

func TestClient_A04_manyRegisterAtOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.fresh(), w.node("n")
		events := r.Watch()
		defer events.Close()
		const actors = 2000
		var wg sync.WaitGroup
		for i := range actors {
			wg.Go(func() {
				bob := n.register(fmt.Sprint("bob", i))
				if i%2 == 0 {
					if err := n.Deregister(bob.UUID, Why{})(w.Context()); err != nil {
						w.Error(err)
					}
				}
			})
		}
		wg.Wait()
		if got := len(r.List(Query{})); got != actors/2 {
			w.Errorf("%d are registered, want %d", got, actors/2)
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if len(n.waiters) > 0 || len(n.unsent.ops) > 0 || n.unsent.queued {
			w.Errorf("%d wait, %d operations are not sent", len(n.waiters), len(n.unsent.ops))
		}
	})
}

func TestClient_droppedOperationsArePulled(t *testing.T) {
	inBubble(t, func(w *world) {
		r, n := w.fresh(), w.node("n")
		n.bus.stalled.Store(true)
		var wg sync.WaitGroup
		for i := range 200 {
			wg.Go(func() { n.register(fmt.Sprint("bob", i)) }) // One stalls; the others wait behind it.
		}
		synctest.Wait()
		n.mu.Lock()
		n.unsent = unsent{queued: n.unsent.queued} // As if there had been too many.
		n.mu.Unlock()
		n.bus.stalled.Store(false)
		wg.Wait()
		if got := len(r.List(Query{})); got != 200 {
			w.Errorf("%d are registered, want 200", got)
		}
		if d, ok := n.lookups.view.newestOwn("bob0"); !ok || time.Since(d.Registered) > ackWait {
			w.Error("the node does not know its own actor")
		}
	})
}

// A draining node validates registrations as before.
func TestClient_A23_registersWhileItDrainsAsBefore(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n := w.node("n")
		bob := n.register("bob")
		if err := n.Drain(Why{Reason: "update"})(w.Context()); err != nil {
			w.Fatal(err)
		}
		if err := n.Register(w.Context(), bob, []string{"search"}); err != nil {
			w.Error(err)
		}
		if got := n.lookups.view.own["bob"].Endpoints; !slices.Equal(got, []string{"greet", "search"}) {
			w.Errorf("endpoints %q, want both", got)
		}
		eve := bob
		eve.Name = "eve"
		if err := n.Register(w.Context(), eve, nil); !errors.Is(err, fault.ErrMisuse) {
			w.Errorf("Register under another name = %v, want %v", err, fault.ErrMisuse)
		}
		n.lookups.mu.Lock()
		for at := n.lookups.view.ownByID[bob.UUID]; len(n.lookups.view.ownByID) < maxEntries; {
			var id identity.UUID
			binary.BigEndian.PutUint32(id[:], uint32(len(n.lookups.view.ownByID)))
			n.lookups.view.ownByID[id] = at // Only the number of actors matters.
		}
		n.lookups.mu.Unlock()
		if err := n.Register(w.Context(), n.actor("one-too-many"), nil); !errors.Is(err, fault.ErrBusy) {
			w.Errorf("Register of one too many = %v, want %v", err, fault.ErrBusy)
		}
		_ = n.Deregister(bob.UUID, Why{})
		n.wantNotFound("bob")
	})
}

func TestDeregister_unknownActorNeedsNoRegistrar(t *testing.T) {
	inBubble(t, func(w *world) {
		if err := w.node("a").Deregister(identity.New(), Why{})(w.Context()); err != nil {
			w.Error(err)
		}
	})
}

func TestDeregister_doesNotWaitIfRegistrarsKnowAlready(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n := w.node("a")
		settled := n.Deregister(n.register("bob").UUID, Why{})
		wait(time.Second)
		begun := time.Now()
		if err := settled(w.Context()); err != nil || time.Since(begun) > 0 {
			w.Errorf("got %v after %v, want nil at once", err, time.Since(begun))
		}
	})
}

func TestClient_isNotLockedWhileItsDrainVisitsTheActors(t *testing.T) {
	inBubble(t, func(w *world) {
		w.fresh()
		n := w.node("n")
		bob := n.register("bob")
		settled := n.DrainExcept(Why{}, func(identity.UUID) bool {
			n.Deregister(bob.UUID, Why{}) // It stands for another goroutine.
			return false
		})
		if err := settled(w.Context()); err != nil || n.log.Seq != 2 {
			w.Errorf("%d operations, %v; want one registration and one end", n.log.Seq, err)
		}
	})
}

func TestRegister_refusesEndpointsThatExceedAMessage(t *testing.T) {
	inBubble(t, func(w *world) {
		node := identity.NodeID{Name: "a", UUID: identity.New()}
		w.fresh()
		c, err := Join(w.Context(), ClientConfig{Node: node, Bus: &meteredBus{MemoryBus: w.attach().MemoryBus, maxPayload: 64_000}})
		if err != nil {
			w.Fatal(err)
		}
		defer c.Close(w.Context())
		var endpoints []string
		for i := range 300 {
			endpoints = append(endpoints, fmt.Sprintf("e%0250d", i))
		}
		err = c.Register(w.Context(), identity.ActorID{Name: "wide", UUID: identity.New(), Node: node}, endpoints)
		if !errors.As(err, new(*fault.TooLarge)) {
			w.Errorf("Register() = %v", err)
		}
	})
}
