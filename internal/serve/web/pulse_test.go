package web

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPulse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var beats []time.Duration
		p := NewPulse(1, 10, func() bool { beats = append(beats, time.Since(began)); return true })
		time.Sleep(12 * time.Nanosecond)
		p.Within(2)
		p.Within(5)
		time.Sleep(13 * time.Nanosecond)
		p.Stop()
		p.Within(1)
		time.Sleep(100 * time.Nanosecond)
		if want := []time.Duration{1, 11, 14, 24}; !slices.Equal(beats, want) {
			t.Errorf("beats after %v, want %v", beats, want)
		}

		calls := 0
		p = NewPulse(1, 1, func() bool { calls++; return false })
		time.Sleep(100 * time.Nanosecond)
		p.Stop()
		if calls != 1 {
			t.Errorf("a function that returns false was called %d times", calls)
		}
	})
}

// A response without heartbeats has no pulse.
func TestPulse_mayBeNil(t *testing.T) {
	t.Parallel()
	var p *Pulse
	p.Within(time.Second)
	p.Stop()
}
