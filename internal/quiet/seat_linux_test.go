package quiet

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"syscall"
	"testing"
	"time"
)

func open(t *testing.T) *Seat {
	t.Helper()
	s := new(Seat)
	s.Open()
	t.Cleanup(s.Close)
	return s
}

// sit takes s. If forGood is set, no deadline helps a wait that has missed its end.
func sit(t *testing.T, s *Seat, forGood bool) Ticket {
	t.Helper()
	s.mu.Lock()
	if s.account = (account{credit: maxCredit}); forGood {
		s.setDeadline(time.Hour)
	}
	s.mu.Unlock()
	ticket := s.Take()
	if ticket != seated {
		t.Fatalf("got ticket %d for a free seat with credit", ticket)
	}
	return ticket
}

func TestSeat_missesNoPass(t *testing.T) {
	s := open(t)
	for i := range 1000 {
		ticket, passed := sit(t, s, true), make(chan struct{})
		go func() { s.Pass(ticket); close(passed) }()
		if i%2 == 0 {
			runtime.Gosched()
		}
		if !s.Wait(t.Context(), ticket) {
			t.Fatalf("wait %d has ended without a pass", i)
		}
		<-passed
	}
}

func TestSeat_everyWaitEnds(t *testing.T) {
	for name, end := range map[string]func(s *Seat, cancel func()){
		"wake":     func(s *Seat, _ func()) { s.Wake(seated) },
		"close":    func(s *Seat, _ func()) { s.Close() },
		"cancel":   func(_ *Seat, cancel func()) { cancel() },
		"deadline": func(*Seat, func()) {},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			ticket := sit(t, s, name != "deadline")
			other := s.Take()
			s.Pass(other)
			if other != standing || s.Wait(ctx, other) {
				t.Errorf("a second goroutine has waited with ticket %d", other)
			}
			go end(s, cancel)
			if s.Wait(ctx, ticket) {
				t.Error("Wait reports a pass")
			}
			s.Pass(ticket) // Too late, which does no harm.
		})
	}
}

// The first calls are ordinary ones, and later ones raw.
func TestReadAndWrite_areLikeThoseOfSyscall(t *testing.T) {
	var pipe [2]int
	if err := syscall.Pipe2(pipe[:], syscall.O_NONBLOCK|syscall.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(pipe[0])
	defer syscall.Close(pipe[1])
	got := make([]byte, 1000)
	for size := 1; size <= len(got); size++ {
		want := bytes.Repeat([]byte{byte(size)}, size)
		if n, err := Write(uintptr(pipe[1]), want); n != size || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, size, err)
		}
		if n, err := Read(uintptr(pipe[0]), got); err != nil || !bytes.Equal(got[:n], want) {
			t.Fatalf("read %d of %d bytes: %v", n, size, err)
		}
		if _, err := Read(uintptr(pipe[0]), got); !errors.Is(err, syscall.EAGAIN) {
			t.Fatalf("read of an empty pipe: %v, want EAGAIN", err)
		}
	}
}
