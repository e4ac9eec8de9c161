package transport_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

func TestPort_closedBusIsNoReasonToWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bus := transport.NewMemory().Attach()
		e := listen(t, bus)
		if err := bus.Close(); err != nil {
			t.Fatal(err)
		}
		if err := e.Send(t.Context(), identity.New(), transport.Data, nil); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		e.shut()
		if took := time.Since(start); took != 0 {
			t.Errorf("Close() took %v", took)
		}
		if s := e.Stats(); s.FramesLost != 1 || s.WaitingBytes != 0 {
			t.Errorf("Stats() = %+v, want one frame lost", s)
		}
	})
}

func TestPort_closeDoesNotWaitForSilentPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		busA, busB := memory.Attach(), memory.Attach()
		a, b := listen(t, busA), listen(t, busB)
		memory.Cut(busA, busB)
		ctx, stop := context.WithTimeout(t.Context(), 3050*time.Millisecond)
		defer stop()
		for a.Send(ctx, b.id, transport.Data, make([]byte, 60<<10)) == nil {
		}
		start := time.Now()
		a.shut()
		if took := time.Since(start); took < time.Second || took > 1010*time.Millisecond {
			t.Errorf("Close() took %v, want 1 s", took)
		}
		_, _ = busA.Close(), busB.Close()
	})
}

// A peer that closes right after the last frame has received it, so the sender need not wait for an
// acknowledgment.
func TestPort_closeAcknowledgesWhatHasArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		busA, busB := memory.Attach(), memory.Attach()
		a, b := listen(t, busA), listen(t, busB)
		send(t, a, b, transport.Control, "the result")
		expect(t, b, a, transport.Control, "the result")
		start := time.Now()
		b.shut()
		if took := time.Since(start); took != 0 {
			t.Errorf("Close() took %v", took)
		}
		synctest.Wait()
		if s := a.Stats(); s.KeptBytes != 0 {
			t.Errorf("%d bytes wait for a port that has them and is closed", s.KeptBytes)
		}
		a.shut()
		_, _ = busA.Close(), busB.Close()
	})
}

// Heard covers only earlier frames. Otherwise it would never be true for a node that keeps sending.
func TestPort_heardIgnoresLaterFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		busA, busB := memory.Attach(), memory.Attach()
		a, b := listen(t, busA), listen(t, busB)
		if !a.Heard()() {
			t.Error("Heard is false before anything was sent")
		}
		send(t, a, b, transport.Control, "the result")
		isHeard := a.Heard()
		expect(t, b, a, transport.Control, "the result")
		if isHeard() {
			t.Error("Heard is true before the acknowledgment")
		}
		time.Sleep(20 * time.Millisecond)
		send(t, a, b, transport.Data, "more")
		time.Sleep(10 * time.Millisecond)
		send(t, a, b, transport.Control, "and more")
		if !isHeard() || a.Heard()() {
			t.Errorf("heard: %v, and what followed: %v", isHeard(), a.Heard()())
		}
		expect(t, b, a, transport.Data, "more")
		expect(t, b, a, transport.Control, "and more")
		b.shut()
		send(t, a, b, transport.Control, "too late")
		isHeard = a.Heard()
		synctest.Wait()
		if isHeard() {
			t.Error("Heard is true although the peer has closed")
		}
		a.Forget(b.id)
		if !isHeard() || !a.Heard()() {
			t.Error("Heard waits for a forgotten peer")
		}
		if _, err := a.Beat(b.id, []byte("still there?")); err != nil || !a.Heard()() {
			t.Errorf("Heard waits for a heartbeat (%v)", err)
		}
		send(t, a, b, transport.Control, "in the same batch")
		if a.Heard()() {
			t.Error("Heard ignores a frame that shares a batch with a heartbeat")
		}
		a.shut()
		_, _ = busA.Close(), busB.Close()
	})
}

// A closing node flushes its port, and must not depend on the Push of whoever has offered a frame.
func TestPort_flushSendsWhatWasOnlyOffered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		busA, busB := memory.Attach(), memory.Attach()
		a, b := listen(t, busA), listen(t, busB)
		synctest.Wait() // The writer sleeps.
		if _, err := a.Ask(b.id, nil, []byte("an opening")); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
		defer stop()
		start := time.Now()
		err := a.Flush(ctx)
		if took := time.Since(start); err != nil || took != 0 {
			t.Errorf("Flush() = %v after %v", err, took)
		}
		a.shut()
		expect(t, b, a, transport.Control, "an opening")
		b.shut()
		_, _ = busA.Close(), busB.Close()
	})
}
