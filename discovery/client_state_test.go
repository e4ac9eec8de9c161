package discovery

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
)

func TestNextEpoch_risesEvenIfTheClockGoesBack(t *testing.T) {
	clock, state := time.Unix(2_000_000_000, 0), new(fake.Store)
	var last uint64
	for _, back := range []time.Duration{0, 0, time.Hour, 24 * time.Hour, -time.Hour} {
		epoch, err := nextEpoch(clock.Add(-back), state) // Another start.
		if err != nil {
			t.Fatal(err)
		}
		if epoch <= last {
			t.Errorf("clock back %v: epoch %d after %d", back, epoch, last)
		}
		last = epoch
	}
	for _, text := range []string{"", "\x00\x00", "-1", "99999999999999999999999", "12 13"} {
		state := &fake.Store{Data: []byte(text)}
		if _, err := nextEpoch(time.Now(), state); err == nil || string(state.Data) != text {
			t.Errorf("%q: %v, left %q, want an error and the same", text, err, state.Data)
		}
	}
}

// A node whose state cannot be loaded or saved fails to start.
func TestJoin_failsWithItsState(t *testing.T) {
	inBubble(t, func(w *world) {
		full := errors.New("no space left")
		for _, s := range []Store{&fake.Store{LoadErr: full}, &fake.Store{SaveErr: full}} {
			_, err := Join(w.Context(), ClientConfig{Bus: w.attach(), Node: aNode("n"), State: s})
			if !errors.Is(err, full) {
				w.Errorf("Join = %v, want %v", err, full)
			}
		}
	})
}

// A new instance may have the name of one that still answers, and both stay. If the newer one dies, lookups return
// the actor of the older one.
func TestClient_A14_newcomerUnderTheNameOfALiveInstance(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		dir := new(fake.Store)
		join := func() *testNode {
			bus, id := w.attach(), aNode("n")
			c, err := Join(w.Context(), ClientConfig{Bus: bus, Node: id, State: dir})
			if err != nil {
				w.Fatal(err)
			}
			w.Cleanup(func() { _ = c.Close(w.Context()) })
			return &testNode{c, w.T, bus, id}
		}
		n, m := w.node("m"), join()
		first := m.register("bob")
		time.Sleep(time.Millisecond)
		again := join()
		second := again.register("bob")
		wait(5 * time.Second)
		r.wantNames("with two instances", "bob", "bob")
		n.wantFound("bob", second)
		all, err := n.FindAll(w.Context(), "bob")
		if err != nil || len(all) != 2 {
			w.Errorf("FindAll = %v, %v, want both", all, err)
		}
		again.kill()
		n.wantFound("bob", first)
		if again.head.Epoch <= m.head.Epoch {
			w.Errorf("epoch %d after %d", again.head.Epoch, m.head.Epoch)
		}
	})
}
