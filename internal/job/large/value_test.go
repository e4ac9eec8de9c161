package large

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

// sample returns n bytes without a period.
func sample(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

// fill begins to fill a value of that size. The channel gets the error.
func fill(ctx context.Context, size int, from io.Reader, s Sender) (*Value, <-chan error) {
	v, done := New(size), make(chan error, 1)
	go func() { done <- v.Fill(ctx, from, s) }()
	return v, done
}

// receive returns what Copy passes on, with that pause after each part.
func receive(ctx context.Context, v *Value, pause time.Duration) (got []byte, err error) {
	err = v.Copy(ctx, func(part []byte) error {
		time.Sleep(pause)
		got = append(got, part...)
		return nil
	})
	return got, err
}

func TestValue_L2_onlyASlowReceiverCostsMemory(t *testing.T) {
	t.Parallel()
	want := sample(9<<20 + 7)
	for _, c := range []struct {
		name        string
		pause, wait time.Duration
		timeout     time.Duration
		grows       bool
		within      time.Duration
	}{
		{"fast", time.Millisecond, MaxWait, time.Hour, false, time.Second},
		{"slow", 300 * time.Millisecond, MaxWait, time.Hour, true, firstWait},
		{"shared", 10 * time.Millisecond, 50 * time.Millisecond, time.Hour, true, 50 * time.Millisecond},
		{"deadline", 300 * time.Millisecond, MaxWait, time.Second, true, time.Second / 2},
		{"patient", time.Second, 0, time.Hour, false, time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				hasGrown, began := false, time.Now()
				v, done := fill(ctx, len(want), iotest.HalfReader(bytes.NewReader(want)), Sender{Wait: c.wait, Reserve: func(int) error { hasGrown = true; return nil }})
				took := make(chan time.Duration, 1)
				go func() {
					if err := <-done; err != nil {
						t.Error(err)
					}
					took <- time.Since(began)
				}()
				if got, err := receive(t.Context(), v, c.pause); err != nil || !bytes.Equal(got, want) {
					t.Errorf("got %d bytes and %v, want the %d that were sent", len(got), err, len(want))
				}
				if d := <-took; hasGrown != c.grows || d > c.within {
					t.Errorf("grown: %t, and the sender took %v; want %t and at most %v", hasGrown, d, c.grows, c.within)
				}
			})
		})
	}
}

func TestValue_L3_aValueThatBreaksOffIsAnError(t *testing.T) {
	t.Parallel()
	data := sample(3 << 20)
	v, done := fill(t.Context(), len(data)+1, bytes.NewReader(data), Sender{})
	if _, err := receive(t.Context(), v, 0); !errors.Is(err, io.ErrUnexpectedEOF) || !errors.Is(<-done, err) {
		t.Errorf("Copy: got %v, want an unexpected end", err)
	}
	v, done = fill(t.Context(), len(data)+1, bytes.NewReader(data), Sender{})
	if got, err := v.Whole(t.Context()); got != nil || !errors.Is(err, io.ErrUnexpectedEOF) || !errors.Is(<-done, err) {
		t.Errorf("Whole: got %d bytes and %v, want an unexpected end", len(got), err)
	}
	full := errors.New("no memory is left")
	v, done = fill(t.Context(), len(data), bytes.NewReader(data), Sender{Reserve: func(int) error { return full }})
	if _, err := v.Whole(t.Context()); !errors.Is(err, full) || !errors.Is(<-done, full) {
		t.Errorf("without memory: got %v, want %v", err, full)
	}
}

func TestValue_staysWholeUntilItIsTaken(t *testing.T) {
	t.Parallel()
	want := sample(3 << 20)
	v, done := fill(t.Context(), len(want), bytes.NewReader(want), Sender{})
	for range 2 {
		if got, err := v.Whole(t.Context()); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("got %d bytes and %v, want the %d that were sent", len(got), err, len(want))
		}
	}
	// An actor that needs it whole may refuse it, and the next one may fetch it.
	if got, err := receive(t.Context(), v, 0); err != nil || !bytes.Equal(got, want) || <-done != nil {
		t.Fatalf("Copy: got %d bytes and %v, want the %d that were sent", len(got), err, len(want))
	}
	if _, err := receive(t.Context(), v, 0); !errors.Is(err, errTaken) {
		t.Errorf("a second Copy: got %v, want %v", err, errTaken)
	}
}

func TestValue_aSlowSenderShowsProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		v, done := fill(t.Context(), 3<<20, r, Sender{})
		_, _ = w.Write([]byte("abc"))
		seen := errors.New("seen")
		if err := v.Copy(t.Context(), func([]byte) error { return seen }); !errors.Is(err, seen) {
			t.Errorf("got %v, want a part", err)
		}
		_, _ = w.Write([]byte("d"))
		if err := <-done; !errors.Is(err, seen) {
			t.Errorf("the sender got %v, want the error of the receiver", err)
		}
	})
}

func TestValue_refusesMoreThanItHasRoomFor(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]int{{10, 11}, {2 * Window, Window + 1}} {
		v := New(c[0])
		v.add(make([]byte, c[1]))
		if _, err := receive(t.Context(), v, 0); !errors.Is(err, errOverrun) {
			t.Errorf("%d bytes for a value of %d: got %v, want %v", c[1], c[0], err, errOverrun)
		}
	}
}

func TestValue_L4_isWithheldOnlyBeforeItsLastPart(t *testing.T) {
	t.Parallel()
	for part, want := range []bool{true, false} {
		v := New(2 * partSize)
		if err := v.Fill(t.Context(), bytes.NewReader(make([]byte, v.Size())), Sender{}); err != nil {
			t.Fatal(err)
		}
		given, got := 0, !want
		_ = v.Copy(t.Context(), func([]byte) error { // The count of parts shows how it has ended.
			if given == part {
				got = v.Withhold()
			}
			given++
			return nil
		})
		if got != want || given != part+1 {
			t.Errorf("during part %d, Withhold = %t, and the receiver got %d parts", part, got, given)
		}
	}
}
