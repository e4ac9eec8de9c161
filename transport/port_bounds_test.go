package transport_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// A slowBus publishes only with permission, and keeps the subjects.
type slowBus struct {
	transport.Bus
	permits chan error // nil lets one message pass, an error refuses it
	mu      sync.Mutex // guards subjects
	subject []string
}

func (b *slowBus) Publish(subject, reply string, data []byte) error {
	if err := <-b.permits; err != nil {
		return err
	}
	b.mu.Lock()
	b.subject = append(b.subject, strings.Split(subject, ".")[4])
	b.mu.Unlock()
	return b.Bus.Publish(subject, reply, data)
}

// trySend is like send, but leaves publishing to the writer of the port.
func trySend(t testing.TB, from, to *end, class transport.Class, data string) {
	t.Helper()
	if room, err := from.Offer(to.id, class, nil, []byte(data)); room != nil || err != nil {
		t.Fatalf("Offer() = %v, %v", room, err)
	}
	from.Wake()
}

// permit lets every message pass, one each millisecond, until stop.
func permit(slow *slowBus) (stop func()) {
	done := make(chan bool)
	var permitting sync.WaitGroup
	permitting.Go(func() {
		for {
			select {
			case slow.permits <- nil:
				time.Sleep(time.Millisecond)
			case <-done:
				return
			}
		}
	})
	return func() {
		close(done)
		permitting.Wait()
	}
}

// stalled returns two ends in a bubble. The bus of a needs permits, and one data batch is already waiting for one.
// The bus is released at the end of the test.
func stalled(t *testing.T) (slow *slowBus, a, b *end) {
	t.Helper()
	memory := transport.NewMemory()
	buses := []transport.Bus{memory.Attach(), memory.Attach()}
	slow = &slowBus{Bus: buses[0], permits: make(chan error)}
	for _, bus := range buses {
		t.Cleanup(func() { _ = bus.Close() })
	}
	a, b = listen(t, slow), listen(t, buses[1])
	t.Cleanup(sync.OnceFunc(func() { close(slow.permits) }))
	trySend(t, a, b, transport.Data, "in flight")
	synctest.Wait()
	return slow, a, b
}

func TestPort_waitingFramesShareMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, a, b := stalled(t)
		data := strings.Repeat("x", 128)
		for range 500 { // 65,000 bytes with their lengths: two messages.
			send(t, a, b, transport.Data, data)
		}
		for range 1 + 2 {
			slow.permits <- nil
		}
		expect(t, b, a, transport.Data, "in flight")
		for range 500 {
			expect(t, b, a, transport.Data, data)
		}
		synctest.Wait() // The last frame arrives before its Publish returns.
		if s := a.Stats(); s.BatchesSent != 3 || s.FramesSent != 501 || s.WaitingBytes != 0 {
			t.Errorf("Stats() = %+v, want 3 batches of 501 frames", s)
		}
	})
}

func TestPort_controlOvertakesData_C30(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, a, b := stalled(t)
		big := make([]byte, 100<<10)
		ctx, giveUp := context.WithTimeout(t.Context(), time.Second)
		defer giveUp()
		for a.Send(ctx, b.id, transport.Data, big) == nil {
		}
		send(t, a, b, transport.Control, "cancel")
		slow.permits <- nil
		slow.permits <- nil
		slow.permits <- nil
		synctest.Wait()
		slow.mu.Lock()
		defer slow.mu.Unlock()
		if got := strings.Join(slow.subject, " "); got != "dat ctl dat" {
			t.Errorf("sent %s, want dat ctl dat", got)
		}
	})
}

func TestPort_fullControlIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, a, b := stalled(t)
		var err error
		data := make([]byte, 100<<10)
		n := 0
		for ; err == nil; n++ {
			err = a.Send(t.Context(), b.id, transport.Control, data)
		}
		if want := 4<<20/len(data) + 2; !errors.Is(err, fault.ErrBusy) || n != want {
			t.Errorf("frame %d: %v, want %v at %d", n, err, fault.ErrBusy, want)
		}
		if got := a.Stats().WaitingBytes; got < 4<<20 || got > 5<<20 {
			t.Errorf("%d bytes wait", got)
		}
		send(t, a, b, transport.Control, "small ones have room of their own")
		slow.permits <- nil // The data batch in flight.
		slow.permits <- nil
		synctest.Wait()
		send(t, a, b, transport.Control, "room again")
	})
}

func TestPort_errorsLeaveRoomForAcknowledgments(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, a, b := stalled(t)
		for _, size := range []int{1 << 10, 32} {
			data, sent := make([]byte, size), 0
			for a.Send(t.Context(), b.id, transport.Control, data) == nil {
				sent += size
			}
			if sent < 3<<20 || sent > 9<<20 {
				t.Errorf("the port has taken %d bytes in frames of %d", sent, size)
			}
		}
	})
}

// fill sends data frames until one waits, and returns what becomes of it.
func fill(ctx context.Context, t *testing.T, a, b *end) <-chan error {
	t.Helper()
	result := make(chan error, 1)
	go func() {
		for {
			if err := a.Send(ctx, b.id, transport.Data, make([]byte, 64<<10)); err != nil {
				result <- err
				return
			}
		}
	}()
	synctest.Wait()
	if got := a.Stats().WaitingBytes; got < 1<<20 || got > 1<<20+100<<10 {
		t.Errorf("%d bytes wait, want about 1 MiB", got)
	}
	return result
}

func TestPort_fullDataWaitsForContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := stalled(t)
		ctx, cancel := context.WithCancelCause(t.Context())
		result := fill(ctx, t, a, b)
		cause := errors.New("enough")
		cancel(cause)
		if err := testkit.Receive(t, "Send", result); !errors.Is(err, cause) {
			t.Errorf("Send() = %v, want %v", err, cause)
		}
	})
}

func TestPort_fullDataWaitsForClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, a, b := stalled(t)
		result := fill(t.Context(), t, a, b)
		go func() {
			if err := a.Close(); err != nil {
				t.Errorf("Close() = %v", err)
			}
		}()
		if err := testkit.Receive(t, "Send", result); !errors.Is(err, fault.ErrClosed) {
			t.Errorf("Send() = %v, want %v", err, fault.ErrClosed)
		}
		if err := a.Send(t.Context(), b.id, transport.Control, nil); !errors.Is(err, fault.ErrClosed) {
			t.Errorf("Send() = %v, want %v", err, fault.ErrClosed)
		}
		slow.permits <- nil
	})
}

func TestPort_fullDataWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, a, b := stalled(t)
		stop := permit(slow)
		var sending sync.WaitGroup
		var sent atomic.Uint64
		var done atomic.Bool
		sending.Go(func() {
			for range 100 {
				send(t, a, b, transport.Data, strings.Repeat("x", 60<<10))
				sent.Add(1)
			}
			done.Store(true)
		})
		for range 5 {
			sending.Go(func() {
				for !done.Load() {
					send(t, a, b, transport.Data, strings.Repeat("x", 1<<10))
					sent.Add(1)
				}
			})
		}
		sending.Wait()
		if err := a.Flush(t.Context()); err != nil {
			t.Errorf("Flush() = %v", err)
		}
		if s, want := a.Stats(), 1+sent.Load(); s.FramesSent != want || s.FramesLost != 0 {
			t.Errorf("Stats() = %+v, want %d frames sent", s, want)
		}
		stop()
	})
}

func TestPort_laterSendersWaitTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, a, b := stalled(t)
		ctx, cancel := context.WithCancel(t.Context())
		result := fill(ctx, t, a, b)
		slow.permits <- nil // The waiting sender goes on only when half of the queue has left.
		slow.permits <- nil
		synctest.Wait()
		late, giveUp := context.WithTimeout(t.Context(), time.Second)
		defer giveUp()
		if err := a.Send(late, b.id, transport.Data, []byte("late")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Send() = %v, want %v", err, context.DeadlineExceeded)
		}
		cancel()
		testkit.Receive(t, "Send", result)
	})
}

func TestPort_refusedBatchesAreSentAgain_H18(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, a, b := stalled(t)
		send(t, a, b, transport.Data, "again 1")
		send(t, a, b, transport.Data, "again 2")
		slow.permits <- nil
		for range 5 {
			slow.permits <- transport.ErrDisconnected
		}
		synctest.Wait()
		send(t, a, b, transport.Data, "next")
		if s := a.Stats(); s.FramesSent != 1 || s.FramesLost != 0 {
			t.Errorf("Stats() = %+v, want one frame sent and none lost", s)
		}
		stop := permit(slow)
		for _, data := range []string{"in flight", "again 1", "again 2", "next"} {
			expect(t, b, a, transport.Data, data)
		}
		synctest.Wait()
		stop()
		if s := a.Stats(); s.FramesSent != 4 || s.FramesLost != 0 || len(b.frames) != 0 {
			t.Errorf("Stats() = %+v and %d more frames, want 4 sent once", s, len(b.frames))
		}
	})
}

func TestPort_flushWaitsForWhatWasSentBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, a, b := stalled(t)
		send(t, a, b, transport.Control, "before")
		flushed := make(chan error, 1)
		go func() { flushed <- a.Flush(t.Context()) }()
		synctest.Wait()
		slow.permits <- nil
		synctest.Wait()
		send(t, a, b, transport.Data, "after")
		if len(flushed) != 0 {
			t.Error("Flush returned before the control frame had left")
		}
		slow.permits <- nil
		if err := testkit.Receive(t, "Flush", flushed); err != nil {
			t.Errorf("Flush() = %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := a.Flush(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Flush() = %v, want %v", err, context.DeadlineExceeded)
		}
	})
}

func TestPort_closeSendsForASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, a, b := stalled(t)
		go func() {
			for range 4 { // 0.3 s for each message: four are in time.
				time.Sleep(300 * time.Millisecond)
				slow.permits <- nil
			}
		}()
		for range 10 {
			send(t, a, b, transport.Data, strings.Repeat("x", 65<<10))
		}
		start := time.Now()
		a.shut()
		if took := time.Since(start); took > 1200*time.Millisecond {
			t.Errorf("Close() took %v", took)
		}
		if s := a.Stats(); s.FramesSent != 4 || s.FramesLost != 7 || s.WaitingBytes != 0 {
			t.Errorf("Stats() = %+v, want 4 frames sent, 7 lost", s)
		}
	})
}

func TestPort_pushPublishesAndWakeDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, a, b := stalled(t)
		slow.permits <- nil
		expect(t, b, a, transport.Data, "in flight")
		time.Sleep(time.Second)
		for name, act := range map[string]func(){"Push": a.Push, "Wake": a.Wake} {
			if room, err := a.Offer(b.id, transport.Data, []byte("he"), []byte("llo")); room != nil || err != nil {
				t.Fatalf("Offer() = %v, %v", room, err)
			}
			returned := make(chan bool, 1)
			go func() {
				act()
				returned <- true
			}()
			synctest.Wait()
			if got := len(returned) == 1; got != (name == "Wake") {
				t.Errorf("%s has returned before the bus took the frame: %v", name, got)
			}
			slow.permits <- nil
			expect(t, b, a, transport.Data, "hello")
			testkit.Receive(t, name, returned)
			time.Sleep(time.Second)
		}
	})
}

func TestPort_closeWaitsForPush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, a, b := stalled(t)
		slow.permits <- nil
		time.Sleep(time.Second)
		pushed := make(chan error, 1)
		go func() { pushed <- a.Send(t.Context(), b.id, transport.Data, []byte("last")) }()
		synctest.Wait()
		closed := make(chan bool)
		go func() {
			a.shut()
			close(closed)
		}()
		time.Sleep(3 * time.Second) // Longer than Close sends; the bus is stalled.
		select {
		case <-closed:
			t.Error("Close returned while the bus was being given a frame")
		default:
		}
		slow.permits <- nil
		testkit.Receive(t, "Close", closed)
		if err := testkit.Receive(t, "Send", pushed); err != nil {
			t.Errorf("Send() = %v", err)
		}
		if s := a.Stats(); s.FramesSent != 2 || s.FramesLost != 0 {
			t.Errorf("Stats() = %+v, want two frames sent", s)
		}
	})
}
