package transport_test

import (
	"context"
	"encoding/binary"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

// exchange sends n numbered frames each way, and checks that all arrive once and in order. Meanwhile it calls
// trouble(0) to trouble(4), evenly spread over the frames that a receives.
func exchange(t *testing.T, a, b *end, n int, trouble func(i int)) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), 2*testkit.Timeout)
	defer stop()
	var work sync.WaitGroup
	for _, way := range [][2]*end{{a, b}, {b, a}} {
		work.Go(func() {
			buffer := make([]byte, 128)
			for i := range n {
				binary.BigEndian.PutUint64(buffer, uint64(i))
				if err := way[0].Send(ctx, way[1].id, transport.Data, buffer); err != nil {
					t.Errorf("Send() = %v", err)
					return
				}
			}
		})
	}
	receive := func(e *end, at func(i int)) {
		timeout := time.NewTimer(testkit.Timeout)
		defer timeout.Stop()
		for i := range n {
			at(i)
			select {
			case f := <-e.frames:
				if got := binary.BigEndian.Uint64(f.data); got != uint64(i) {
					t.Errorf("frame %d, want %d", got, i)
					return
				}
			case <-timeout.C:
				t.Errorf("frame %d did not come within %v", i, testkit.Timeout)
				return
			}
		}
	}
	work.Go(func() { receive(b, func(int) {}) })
	receive(a, func(i int) {
		if i%(n/6) == n/12 && i/(n/6) < 5 {
			trouble(i / (n / 6))
		}
	})
	work.Wait()
	if len(a.lost)+len(b.lost)+len(a.frames)+len(b.frames) != 0 {
		t.Errorf("%d links lost, %d frames too many", len(a.lost)+len(b.lost), len(a.frames)+len(b.frames))
	}
}

// settled waits until all has been acknowledged.
func settled(t *testing.T, ends ...*end) {
	t.Helper()
	for _, e := range ends {
		testkit.Eventually(t, "acknowledged", func() bool { s := e.Stats(); return s.KeptBytes == 0 && s.WaitingBytes == 0 })
	}
}

func TestPort_unreliableBus_H18(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		buses := [2]*transport.MemoryBus{memory.Attach(), memory.Attach()}
		for _, bus := range buses {
			t.Cleanup(func() { _ = bus.Close() })
		}
		a, b := listen(t, buses[0]), listen(t, buses[1])
		memory.SetFaults(transport.Fault{Drop: 0.1, Duplicate: 0.1, Reorder: 0.1, Delay: time.Millisecond, Jitter: 5 * time.Millisecond})
		exchange(t, a, b, sim.Often(30_000), func(i int) {
			memory.Cut(buses[i%2], buses[1-i%2])
			time.Sleep(500 * time.Millisecond)
			memory.Heal(buses[i%2], buses[1-i%2])
		})
		settled(t, a, b)
		if s := a.Stats(); s.BatchesResent == 0 || s.Duplicates == 0 || s.Gaps == 0 {
			t.Errorf("Stats() = %+v: the bus was too good", s)
		}
	})
}

func TestPort_silenceLosesTheLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		busA := memory.Attach()
		busB := memory.Attach()
		busC := memory.Attach()
		for _, bus := range []*transport.MemoryBus{busA, busB, busC} {
			t.Cleanup(func() { _ = bus.Close() })
		}
		a := listen(t, busA)
		b := listen(t, busB)
		c := listen(t, busC)
		send(t, a, b, transport.Data, "before")
		expect(t, b, a, transport.Data, "before")
		settled(t, a)
		memory.Cut(busA, busB)
		start := time.Now()
		send(t, a, b, transport.Data, "never")
		send(t, a, c, transport.Data, "others are not affected")
		expect(t, c, a, transport.Data, "others are not affected")
		if node := testkit.Receive(t, "Lost", a.lost); node != b.id {
			t.Errorf("Lost(%v), want %v", node, b.id)
		}
		if took := time.Since(start); took < 10*time.Second || took > 11*time.Second {
			t.Errorf("lost after %v, want 10 s", took)
		}
		if s := a.Stats(); s.FramesLost != 1 || s.KeptBytes > 1000 {
			t.Errorf("Stats() = %+v, want one frame lost", s)
		}
		memory.Heal(busA, busB)
		send(t, a, b, transport.Data, "after")
		if node := testkit.Receive(t, "Lost", b.lost); node != a.id {
			t.Errorf("Lost(%v), want %v", node, a.id)
		}
		expect(t, b, a, transport.Data, "after")
		settled(t, a, b, c)
	})
}

func TestPort_graceIsConfigured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		bus := memory.Attach()
		defer bus.Close()
		e := &end{id: identity.New(), lost: make(chan identity.UUID, 1), missing: make(chan identity.UUID, 100), t: t}
		port, err := transport.PortConfig{Grace: 2 * time.Second}.Listen(bus, e.id, e)
		if err != nil {
			t.Fatal(err)
		}
		defer port.Close()
		start, absent := time.Now(), identity.New()
		if err := port.Send(t.Context(), absent, transport.Data, nil); err != nil {
			t.Fatal(err)
		}
		testkit.Receive(t, "Lost", e.lost)
		if took := time.Since(start); took < 2*time.Second || took > 3*time.Second {
			t.Errorf("lost after %v, want 2 s", took)
		}
		if _, err := (transport.PortConfig{Grace: -1}).Listen(bus, e.id, e); err == nil {
			t.Error("Listen() with a negative grace succeeded")
		}
	})
}

func TestPort_forgetIsReportedBeforeLaterFrames(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		a, b := listen(t, be.Bus()), listen(t, be.Bus())
		send(t, a, b, transport.Data, "before")
		expect(t, b, a, transport.Data, "before")
		for range 20 {
			a.Forget(b.id)
			send(t, a, b, transport.Data, "after")
			expect(t, b, a, transport.Data, "after")
			select {
			case <-b.lost:
			default:
				t.Fatal("a frame came before the loss")
			}
		}
		send(t, b, a, transport.Data, "the other way is not affected")
		expect(t, a, b, transport.Data, "the other way is not affected")
		settled(t, a, b)
		if len(a.lost)+len(b.lost) != 0 {
			t.Error("more links lost than forgotten")
		}
	})
}

func TestPort_forgetMakesRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		busA, busB := memory.Attach(), memory.Attach()
		for _, bus := range []*transport.MemoryBus{busA, busB} {
			t.Cleanup(func() { _ = bus.Close() })
		}
		a, b := listen(t, busA), listen(t, busB)
		memory.Cut(busA, busB)
		result := make(chan error, 1)
		go func() {
			for range 2 << 20 / (64 << 10) { // More than the first window and the queue hold together.
				if err := a.Send(t.Context(), b.id, transport.Data, make([]byte, 64<<10)); err != nil {
					result <- err
					return
				}
			}
			result <- nil
		}()
		synctest.Wait()
		if s := a.Stats(); s.KeptBytes < 64<<10 || s.KeptBytes > 128<<10 || s.WaitingBytes < 1<<19 || s.WaitingBytes > 2<<20 {
			t.Errorf("%d bytes kept, %d waiting, want one frame and about 1 MiB", s.KeptBytes, s.WaitingBytes)
		}
		a.Forget(b.id)
		if err := testkit.Receive(t, "Send", result); err != nil {
			t.Errorf("Send() = %v", err)
		}
		memory.Heal(busA, busB)
		settled(t, a)
		if got := testkit.Receive(t, "Lost", b.lost); got != a.id {
			t.Errorf("Lost(%v), want %v", got, a.id)
		}
	})
}

func TestPort_pingPongCostsNoAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		busA, busB := memory.Attach(), memory.Attach()
		a, b := listen(t, busA), listen(t, busB)
		for range 1000 {
			send(t, a, b, transport.Control, "ping")
			expect(t, b, a, transport.Control, "ping")
			send(t, b, a, transport.Data, "pong")
			expect(t, a, b, transport.Data, "pong")
			time.Sleep(time.Millisecond)
		}
		settled(t, a, b)
		if x, y := a.Stats(), b.Stats(); x.BatchesSent != 1000 || y.BatchesSent != 1000 || x.AcksSent+y.AcksSent > 1 || x.BatchesResent+y.BatchesResent > 0 {
			t.Errorf("%+v, %+v: want 1000 batches each, and one ack", x, y)
		}
		_, _ = busA.Close(), busB.Close()
	})
}

func TestPort_stalledPeerDelaysNoOther_F15(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		busA := memory.Attach()
		busB := memory.Attach()
		busC := memory.Attach()
		for _, bus := range []*transport.MemoryBus{busA, busB, busC} {
			t.Cleanup(func() { _ = bus.Close() })
		}
		a := listen(t, busA)
		b := listen(t, busB)
		c := listen(t, busC)
		memory.Cut(busA, busB)
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		for a.Send(ctx, b.id, transport.Data, make([]byte, 60<<10)) == nil {
		}
		start := time.Now()
		send(t, a, c, transport.Data, "x")
		expect(t, c, a, transport.Data, "x")
		if took := time.Since(start); took != 0 {
			t.Errorf("another lane waited for %v", took)
		}
	})
}

func TestPort_muchIsAcknowledgedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		busA, busB := memory.Attach(), memory.Attach()
		a, b := listen(t, busA), listen(t, busB)
		start := time.Now()
		const n = 200 // Three windows.
		for range n {
			if err := a.Send(t.Context(), b.id, transport.Data, make([]byte, 64<<10)); err != nil {
				t.Fatal(err)
			}
		}
		for range n {
			testkit.Receive(t, "frame", b.frames)
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("a stream had to wait for acks for %v", took)
		}
		_, _ = busA.Close(), busB.Close()
	})
}

// A gated receiver does not return from Receive before it is opened.
type gated struct {
	*end
	open chan bool
}

func (g *gated) Receive(from identity.UUID, class transport.Class, data []byte) {
	<-g.open
	g.end.Receive(from, class, data)
}

func TestPort_stalledReceiverLosesNothing_H18(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		busA, busB := memory.Attach(), memory.Attach()
		a := listen(t, busA)
		b := &gated{&end{id: identity.New(), frames: make(chan frame, 1000), lost: make(chan identity.UUID, 10), t: t}, make(chan bool)}
		port, err := transport.Listen(busB, "", b.id, b)
		if err != nil {
			t.Fatal(err)
		}
		const n = 500
		var sending sync.WaitGroup
		sending.Go(func() {
			for i := range n {
				frame := binary.BigEndian.AppendUint64(nil, uint64(i))
				if err := a.Send(testkit.Soon(t), b.id, transport.Data, append(frame, make([]byte, 30<<10)...)); err != nil {
					t.Errorf("Send() = %v", err)
				}
			}
		})
		time.Sleep(5 * time.Second)
		if s := a.Stats(); s.FramesSent > 160 || s.KeptBytes > 5<<20 {
			t.Errorf("Stats() = %+v, want at most a window on its way", s)
		}
		close(b.open)
		for i := range n {
			if f := testkit.Receive(t, "frame", b.frames); binary.BigEndian.Uint64(f.data) != uint64(i) {
				t.Fatalf("frame %d, want %d", binary.BigEndian.Uint64(f.data), i)
			}
		}
		sending.Wait()
		settled(t, a)
		if s := a.Stats(); s.BatchesResent < 5 || s.BatchesResent > 8 || len(a.lost) != 0 {
			t.Errorf("Stats() = %+v, want only probes sent again, in 5 s about 7", s)
		}
		if err := port.Close(); err != nil {
			t.Error(err)
		}
		_, _ = busA.Close(), busB.Close()
	})
}

func TestPort_garbageIsDropped_H14_H17(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		a, b := listen(t, be.Bus()), listen(t, be.Bus())
		stranger := be.Bus()
		for i := range 100 {
			data := string([]byte{release.Protocol}) + strings.Repeat(string(rune('a'+i%20)), 16) + strings.Repeat("\xff", i)
			for _, leaf := range []string{".ctl.", ".dat."} {
				if err := stranger.Publish("tandem.default.n."+b.id.String()+leaf+a.id.String(), "", []byte(data)); err != nil {
					t.Fatal(err)
				}
			}
			send(t, a, b, transport.Data, "good")
			expect(t, b, a, transport.Data, "good")
		}
		testkit.Eventually(t, "counted", func() bool { return b.Stats().Malformed == 200 })
	})
}
