package transport_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

const frameSize = 128

// onFrame is a receiver that is called for each frame.
type onFrame func()

func (f onFrame) Receive(identity.UUID, transport.Class, []byte) { f() }
func (onFrame) Unreachable(identity.UUID)                        {}
func (onFrame) Lost(identity.UUID, error)                        {}

// A countdown is done when the last of many frames has arrived.
type countdown struct {
	left atomic.Int64
	done chan struct{}
}

func newCountdown(n int) *countdown {
	c := &countdown{done: make(chan struct{})}
	c.left.Store(int64(n))
	return c
}

func (c *countdown) count() {
	if c.left.Add(-1) == 0 {
		close(c.done)
	}
}

func (c *countdown) wait(b *testing.B) {
	b.Helper()
	select {
	case <-c.done:
	case <-time.After(time.Minute):
		b.Fatalf("%d frames are missing", c.left.Load())
	}
}

// rawPair connects two clients without a bus; the second one calls handle.
func rawPair(b *testing.B, url string, handle nats.MsgHandler) *nats.Conn {
	b.Helper()
	var conns [2]*nats.Conn
	for i := range conns {
		conn, err := nats.Connect(url)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(conn.Close)
		conns[i] = conn
	}
	sub, err := conns[1].Subscribe("raw", handle)
	if err != nil {
		b.Fatal(err)
	}
	if err := sub.SetPendingLimits(-1, -1); err != nil {
		b.Fatal(err)
	}
	if err := conns[1].Flush(); err != nil {
		b.Fatal(err)
	}
	return conns[0]
}

// listenBench returns a port on a bus of its own.
func listenBench(b *testing.B, url string, id identity.UUID, receiver transport.Receiver) *transport.Port {
	b.Helper()
	bus := bustest.Dial(b, url)
	port, err := transport.Listen(bus, "", id, receiver)
	if err != nil {
		b.Fatal(err)
	}
	bustest.Flush(b, bus)
	b.Cleanup(func() {
		_ = port.Close()
		_ = bus.Close()
	})
	return port
}

// BenchmarkStream compares a port with nats.go alone, in one direction. The
// port must be at least twice as fast.
func BenchmarkStream(b *testing.B) {
	addr := bustest.StartBroker(b, broker.Config{}).URL()
	data := make([]byte, frameSize)
	b.Run("raw", func(b *testing.B) {
		c := newCountdown(b.N)
		conn := rawPair(b, addr, func(*nats.Msg) { c.count() })
		b.SetBytes(frameSize)
		b.ResetTimer()
		for range b.N {
			if err := conn.Publish("raw", data); err != nil {
				b.Fatal(err)
			}
		}
		c.wait(b)
	})
	b.Run("port", func(b *testing.B) {
		c := newCountdown(b.N)
		to := identity.New()
		listenBench(b, addr, to, onFrame(c.count))
		port := listenBench(b, addr, identity.New(), onFrame(func() {}))
		ctx := context.Background()
		b.SetBytes(frameSize)
		b.ReportAllocs()
		b.ResetTimer()
		for range b.N {
			if err := port.Send(ctx, to, transport.Data, data); err != nil {
				b.Fatal(err)
			}
		}
		c.wait(b)
		b.ReportMetric(float64(b.N)/float64(port.Stats().BatchesSent), "frames/batch")
	})
}

// BenchmarkPingPong compares one frame there and one back with a request of
// nats.go alone. The port must take at most 1.05 times as long.
func BenchmarkPingPong(b *testing.B) {
	addr := bustest.StartBroker(b, broker.Config{}).URL()
	data := make([]byte, frameSize)
	b.Run("raw", func(b *testing.B) {
		conn := rawPair(b, addr, func(m *nats.Msg) { _ = m.Respond(m.Data) })
		b.ReportAllocs()
		b.ResetTimer()
		for range b.N {
			if _, err := conn.Request("raw", data, testkit.Timeout); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("port", func(b *testing.B) {
		ctx := context.Background()
		here, there := identity.New(), identity.New()
		var back atomic.Pointer[transport.Port]
		back.Store(listenBench(b, addr, there, onFrame(func() { _ = back.Load().Send(ctx, here, transport.Data, data) })))
		got := make(chan struct{}, 1)
		port := listenBench(b, addr, here, onFrame(func() { got <- struct{}{} }))
		b.ReportAllocs()
		b.ResetTimer()
		for range b.N {
			if err := port.Send(ctx, there, transport.Data, data); err != nil {
				b.Fatal(err)
			}
			<-got
		}
	})
}

func TestPort_sendDoesNotAllocate(t *testing.T) {
	memory := transport.NewMemory()
	bus := memory.Attach()
	defer bus.Close()
	port, err := transport.Listen(bus, "", identity.New(), onFrame(func() {}))
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	to := identity.New()
	data := make([]byte, frameSize)
	ctx := t.Context()
	for class := range transport.Class(2) {
		send := func() {
			if err := port.Send(ctx, to, class, data); err != nil {
				t.Errorf("Send() = %v", err)
			}
		}
		if n := testing.AllocsPerRun(2000, send); n != 0 { // So few frames fit the queue, and Send does not wait.
			t.Errorf("%v allocations for each frame of class %d", n, class)
		}
	}
}

// BenchmarkPingPong64 is BenchmarkPingPong with 64 at the same time. The port
// must be faster.
func BenchmarkPingPong64(b *testing.B) {
	const pairs = 64
	addr := bustest.StartBroker(b, broker.Config{}).URL()
	b.Run("raw", func(b *testing.B) {
		conn := rawPair(b, addr, func(m *nats.Msg) { _ = m.Respond(m.Data) })
		data := make([]byte, frameSize)
		atOnce(b, pairs, func(int) error {
			_, err := conn.Request("raw", data, testkit.Timeout)
			return err
		})
	})
	b.Run("port", func(b *testing.B) {
		ctx := context.Background()
		here, there := identity.New(), identity.New()
		var back atomic.Pointer[transport.Port]
		back.Store(listenBench(b, addr, there, onData(func(data []byte) { _ = back.Load().Send(ctx, here, transport.Data, data) })))
		var got [pairs]chan bool
		for i := range got {
			got[i] = make(chan bool, 1)
		}
		port := listenBench(b, addr, here, onData(func(data []byte) { got[data[0]] <- true }))
		var frames [pairs][frameSize]byte
		atOnce(b, pairs, func(i int) error {
			frames[i][0] = byte(i)
			if err := port.Send(ctx, there, transport.Control, frames[i][:]); err != nil {
				return err
			}
			<-got[i]
			return nil
		})
	})
}

// onData is a receiver that is given each frame.
type onData func(data []byte)

func (f onData) Receive(_ identity.UUID, _ transport.Class, data []byte) { f(data) }
func (onData) Unreachable(identity.UUID)                                 {}
func (onData) Lost(identity.UUID, error)                                 {}

// atOnce calls do b.N times, on n goroutines.
func atOnce(b *testing.B, n int, do func(i int) error) {
	b.Helper()
	var work sync.WaitGroup
	var left atomic.Int64
	left.Store(int64(b.N))
	b.ReportAllocs()
	b.ResetTimer()
	for i := range n {
		work.Go(func() {
			for left.Add(-1) >= 0 {
				if err := do(i); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	work.Wait()
}
