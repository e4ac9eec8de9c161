package discovery

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Register returns when every registrar has the actor. It waits only once for a registrar that is stuck.
func TestClient_A04_registerWaitsForAllRegistrars(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.registrar(nil), w.registrar(nil)
		n := w.node("n")
		wait(time.Second)
		took := func(name string) time.Duration {
			start := time.Now()
			n.register(name)
			return time.Since(start)
		}
		if d := took("bob"); d > 0 {
			w.Errorf("with two registrars that work it took %v", d)
		}
		a.wantNames("at once", "bob")
		b.wantNames("at once", "bob")
		b.bus.frozen.Store(true)
		if d := took("carol"); d != stragglerWait {
			w.Errorf("the first time that one is stuck it took %v, want %v", d, stragglerWait)
		}
		if d := took("dave"); d > 0 {
			w.Errorf("the second time it took %v", d)
		}
		b.bus.frozen.Store(false)
		wait(2 * time.Second)
		if d := took("eve"); d > 0 {
			w.Errorf("when it is back it took %v", d)
		}
		b.wantNames("when it is back", "bob", "carol", "dave", "eve")
	})
}

func TestAckTracker_A04_slowestRegistrarCounts(t *testing.T) {
	var c ackTracker
	if c.lowest() != 0 {
		t.Error("a new tracker has an acknowledgment")
	}
	one, two := identity.New(), identity.New()
	c.record(one, 5, 2)
	if c.lowest() != 0 {
		t.Error("one that has not said anything yet is not waited for")
	}
	c.record(two, 3, 2)
	c.record(one, 4, 2) // A delayed acknowledgment.
	if c.highest != 5 || c.lowest() != 3 {
		t.Errorf("%+v, want 5 and 3", c)
	}
	c.drop(5)
	if c.lowest() != 5 || len(c.acked) != 1 {
		t.Errorf("%+v after the drop, want 5", c)
	}
	for range 2 * maxAckers {
		c.record(identity.New(), 9, 2)
	}
	if len(c.acked) != maxAckers || c.lowest() != 5 {
		t.Errorf("%d are remembered, all have %d", len(c.acked), c.lowest())
	}
}

// A node that has just started also waits for all registrars, although it has heard only one of them.
func TestClient_A04_newNodeWaitsForAllRegistrars(t *testing.T) {
	inBubble(t, func(w *world) {
		n, registrar := w.node("n"), identity.New()
		_, err := n.bus.Subscribe(n.subjects.Log("*"), "", func(_, reply string, data []byte) {
			if m, fail := decodeMessage(data); fail == nil && reply != "" {
				ack := &message{Kind: kindAck, Node: registrar, Update: m.Update, State: 2}
				_ = n.bus.Publish(reply, "", ack.Encode())
			}
		})
		if err != nil {
			w.Fatal(err)
		}
		for i, want := range []time.Duration{stragglerWait, 0} {
			start := time.Now()
			n.register("bob")
			if time.Since(start) != want {
				w.Errorf("registration %d took %v with one of two that answers, want %v", i, time.Since(start), want)
			}
		}
	})
}

func TestAckTimer_asksLessOftenWhileRegistrarsAreSlow(t *testing.T) {
	t.Parallel()
	var timer ackTimer
	now := epoch
	requests := func(delay time.Duration) (n int) {
		for waited := ackRetry; waited <= delay; waited += ackRetry {
			now = now.Add(ackRetry)
			if timer.isDue(now, waited) {
				n++
			}
		}
		timer.acknowledge()
		return n
	}
	if first, second := requests(3*time.Second), requests(3*time.Second); first != 4 || second != 0 {
		t.Errorf("two slow calls ask %d and %d times, want 4 and 0", first, second)
	}
	for range 3 {
		requests(0)
	}
	if n := requests(ackRetry); n != 1 {
		t.Errorf("after quick answers, a call asks %d times within %v, want once", n, ackRetry)
	}
	requests(ackWait)
	now = now.Add(time.Minute)
	if n := requests(ackRetry); n != 1 {
		t.Errorf("a minute after a slow call, one asks %d times within %v, want once", n, ackRetry)
	}
}

func TestClient_asksSoonAgainIfAcknowledgmentsWereLost(t *testing.T) {
	inBubble(t, func(w *world) {
		n := w.node("n")
		endRegistrar, err := w.attach().Subscribe(n.subjects.Log("*"), "", func(string, string, []byte) {})
		if err != nil {
			w.Fatal(err)
		}
		pause := func() time.Duration {
			wait(time.Millisecond)
			n.mu.Lock()
			defer n.mu.Unlock()
			return ackRetry << n.ackTimer.doublings
		}
		wantReset := func(when string, event func()) {
			if err := n.Register(w.Context(), n.actor("bob"), nil); err == nil || pause() == ackRetry {
				w.Fatalf("with a silent registrar, Register returns %v, and the pause is %v", err, pause())
			}
			event()
			if got := pause(); got != ackRetry {
				w.Errorf("%s, the pause is %v, want %v", when, got, ackRetry)
			}
		}
		wantReset("after a reconnect", func() {
			n.bus.Disconnect()
			n.bus.Reconnect()
		})
		wantReset("after a request that no registrar got", func() {
			endRegistrar()
			n.sendHead(n.subjects.Ack(n.id.UUID))
		})
	})
}
