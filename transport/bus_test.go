package transport_test

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

func TestBus_keepsOrder(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		a, b := be.Bus(), be.Bus()
		got := bustest.Subscribe(t, b, "s", "")
		const n = 5000
		go func() {
			buffer := make([]byte, 0, 8) // Reused, since Publish copies.
			for i := range n {
				buffer = strconv.AppendInt(buffer[:0], int64(i), 10)
				if err := a.Publish("s", "", buffer); err != nil {
					t.Errorf("Publish() = %v", err)
				}
			}
		}()
		for i := range n {
			if m := testkit.Receive(t, "message", got); string(m.Data) != strconv.Itoa(i) {
				t.Fatalf("message %d is %q", i, m.Data)
			}
		}
	})
}

func TestBus_requestGetsAnswer(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		a, b := be.Bus(), be.Bus()
		bustest.Echo(t, b, "echo")
		errs := make(chan error)
		for i := range 50 {
			go func() {
				want := strconv.Itoa(i)
				got, err := a.Request(testkit.Soon(t), "echo", []byte(want))
				if err == nil && string(got) != want {
					err = errors.New("got " + string(got) + ", want " + want)
				}
				errs <- err
			}()
		}
		for range 50 {
			if err := testkit.Receive(t, "answer", errs); err != nil {
				t.Error(err)
			}
		}
		if got, err := a.Request(testkit.Soon(t), "echo", nil); len(got) != 0 || err != nil {
			t.Errorf("Request() = %q, %v, want an empty answer", got, err)
		}
	})
}

func TestBus_requestEndsWithContext(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		a, b := be.Bus(), be.Bus()
		asked := bustest.Subscribe(t, b, "silent", "")
		ctx, cancel := context.WithCancelCause(testkit.Soon(t))
		cause := errors.New("enough")
		go func() {
			<-asked
			cancel(cause)
		}()
		if _, err := a.Request(ctx, "silent", nil); !errors.Is(err, cause) {
			t.Errorf("Request() = %v, want %v", err, cause)
		}
	})
}

func TestBus_noSubscriber_H23(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		a, b := be.Bus(), be.Bus()
		start := time.Now()
		if _, err := a.Request(testkit.Soon(t), "nobody", nil); !errors.Is(err, fault.ErrUnreachable) {
			t.Errorf("Request() = %v, want %v", err, fault.ErrUnreachable)
		}
		if took := time.Since(start); be.IsVirtual && took > time.Second {
			t.Errorf("Request() took %v", took)
		}
		mine, others := bustest.Subscribe(t, a, "back.*", ""), bustest.Subscribe(t, b, "back.*", "")
		bustest.Publish(t, a, "nobody", "back.1", "x")
		if m := testkit.Receive(t, "notice", mine); m.Subject != "back.1" || len(m.Data) != 0 {
			t.Errorf("notice %q on %q, want an empty one on back.1", m.Data, m.Subject)
		}
		bustest.Publish(t, a, "back.2", "", "end")
		if m := testkit.Receive(t, "end", others); m.Subject != "back.2" {
			t.Errorf("another bus got %q on %q", m.Data, m.Subject)
		}
	})
}

func TestBus_queueSharesMessages(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		a := be.Bus()
		const n = 300
		var shared atomic.Int64
		for range 3 {
			b := be.Bus()
			_, err := b.Subscribe("work.>", "q", func(_, _ string, _ []byte) { shared.Add(1) })
			if err != nil {
				t.Fatal(err)
			}
			bustest.Flush(t, b)
		}
		all := bustest.Subscribe(t, a, "work.*", "")
		for i := range n {
			bustest.Publish(t, a, "work."+strconv.Itoa(i), "", "")
		}
		for range n {
			testkit.Receive(t, "message", all)
		}
		testkit.Eventually(t, "all shared", func() bool { return shared.Load() >= n })
		if got := shared.Load(); got != n {
			t.Errorf("queue got %d messages, want %d", got, n)
		}
	})
}

func TestBus_wildcards(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		bus := be.Bus()
		one, rest := bustest.Subscribe(t, bus, "a.*.c", ""), bustest.Subscribe(t, bus, "a.>", "")
		for _, subject := range []string{"a", "a.b", "a.b.c", "a.b.c.d", "b.b.c", "a.x.c", "a.end"} {
			bustest.Publish(t, bus, subject, "", "")
		}
		for _, want := range []string{"a.b", "a.b.c", "a.b.c.d", "a.x.c", "a.end"} {
			if m := testkit.Receive(t, want, rest); m.Subject != want {
				t.Errorf("a.> got %q, want %q", m.Subject, want)
			}
		}
		for _, want := range []string{"a.b.c", "a.x.c"} {
			if m := testkit.Receive(t, want, one); m.Subject != want {
				t.Errorf("a.*.c got %q, want %q", m.Subject, want)
			}
		}
		for _, bad := range []string{"", "a..b", ".a", "a.", "a.>.b", "a b"} {
			if _, err := bus.Subscribe(bad, "", nil); err == nil {
				t.Errorf("Subscribe(%q) succeeded", bad)
			}
		}
	})
}

func TestBus_dataBelongsToHandler(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		bus := be.Bus()
		got := make(chan []byte, 2)
		for range 2 {
			_, err := bus.Subscribe("s", "", func(_, _ string, data []byte) {
				got <- bytes.Clone(data)
				clear(data)
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		bustest.Publish(t, bus, "s", "", "mine")
		for range 2 {
			if data := testkit.Receive(t, "message", got); string(data) != "mine" {
				t.Errorf("got %q, want mine", data)
			}
		}
	})
}

func TestBus_unsubscribe(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		a, b := be.Bus(), be.Bus()
		unsubscribe := bustest.Echo(t, b, "echo")
		if _, err := a.Request(testkit.Soon(t), "echo", nil); err != nil {
			t.Errorf("Request() = %v", err)
		}
		unsubscribe()
		unsubscribe()
		bustest.Flush(t, b)
		if _, err := a.Request(testkit.Soon(t), "echo", nil); !errors.Is(err, fault.ErrUnreachable) {
			t.Errorf("Request() = %v, want %v", err, fault.ErrUnreachable)
		}
	})
}

func TestBus_tooLarge_H22(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		bus := be.Bus()
		bustest.Echo(t, bus, "echo")
		data := make([]byte, bus.MaxPayload()+1)
		err := bus.Publish("echo", "", data)
		if tooLarge, ok := errors.AsType[*fault.TooLarge](err); !ok || tooLarge.Size != len(data) || tooLarge.Limit != bus.MaxPayload() {
			t.Errorf("got %v, want a TooLarge with both sizes", err)
		}
		if got, err := bus.Request(testkit.Soon(t), "echo", data[1:]); len(got) != len(data)-1 || err != nil {
			t.Errorf("Request() of the largest payload = %d bytes, %v", len(got), err)
		}
	})
}

func TestBus_close(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		a := be.Bus()
		b := be.Bus()
		c := be.Bus()
		bustest.Echo(t, b, "echo")
		asked := bustest.Subscribe(t, c, "silent", "")
		pending := make(chan error)
		go func() {
			_, err := b.Request(testkit.Soon(t), "silent", nil)
			pending <- err
		}()
		testkit.Receive(t, "request", asked)
		if err := b.Err(); err != nil {
			t.Errorf("Err() = %v before Close", err)
		}
		for range 2 {
			if err := b.Close(); err != nil {
				t.Errorf("Close() = %v", err)
			}
		}
		_, subscribeErr := b.Subscribe("s", "", func(string, string, []byte) {})
		_, requestErr := b.Request(testkit.Soon(t), "s", nil)
		for op, err := range map[string]error{
			"pending request": testkit.Receive(t, "pending request", pending),
			"subscribe":       subscribeErr,
			"request":         requestErr,
			"publish":         b.Publish("s", "", nil),
			"flush":           b.Flush(testkit.Soon(t)),
			"err":             b.Err(),
		} {
			if !errors.Is(err, fault.ErrClosed) {
				t.Errorf("%s = %v, want %v", op, err, fault.ErrClosed)
			}
		}
		testkit.Eventually(t, "subscription gone", func() bool {
			ctx, stop := context.WithTimeout(testkit.Soon(t), 100*time.Millisecond)
			defer stop()
			_, err := a.Request(ctx, "echo", nil)
			return errors.Is(err, fault.ErrUnreachable)
		})
	})
}

func TestBus_closeWaitsForHandler(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		bus := be.Bus()
		entered, release := make(chan bool), make(chan bool)
		var ended atomic.Bool
		_, err := bus.Subscribe("s", "", func(_, _ string, _ []byte) {
			close(entered)
			<-release
			ended.Store(true)
		})
		if err != nil {
			t.Fatal(err)
		}
		bustest.Publish(t, bus, "s", "", "")
		testkit.Receive(t, "handler", entered)
		time.AfterFunc(20*time.Millisecond, func() { close(release) })
		if err := bus.Close(); err != nil || !ended.Load() {
			t.Errorf("Close() = %v, handler ended: %v", err, ended.Load())
		}
	})
}
