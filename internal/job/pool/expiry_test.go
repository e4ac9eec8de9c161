package pool

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/process"
)

func atSecond(n float64) process.Instant { return process.Instant(n * float64(time.Second)) }

func TestExpiry_D2_cancelsOnceBeforeTheKill(t *testing.T) {
	t.Parallel()
	if !process.EnforcesDeadlines {
		t.Skip("this system has no shims")
	}
	timed := Deadlines{Timeout: atSecond(60), Grace: 6 * time.Second}
	leased := func(lease time.Duration) Deadlines {
		d := timed
		d.Lease, d.LostAfter = process.Instant(lease), lease
		return d
	}
	for name, c := range map[string]struct {
		Deadlines
		wakes, cancel, kill float64
		why                 error
	}{
		"timeout":                     {timed, 1, 60, 66, ErrTimedOut},
		"short lease":                 {leased(10 * time.Second), 1, 7.5, 10, ErrLeaseEnded},
		"long lease":                  {leased(40 * time.Second), 1, 34, 40, ErrLeaseEnded},
		"lease beyond the timeout":    {leased(time.Hour), 1, 60, 66, ErrTimedOut},
		"frozen past the cancel":      {timed, 62, 62.5, 66, ErrTimedOut},
		"frozen nearly to the kill":   {timed, 65.5, 65.75, 66, ErrTimedOut},
		"frozen past the kill, so D4": {timed, 100, 105, 66, ErrTimedOut},
	} {
		e := expiry{Deadlines: c.Deadlines, hasBegun: true}
		now := atSecond(c.wakes)
		why := e.step(now)
		for ; why == nil; why = e.step(now) {
			now = now.Add(e.pause(now))
		}
		if kill, _ := e.killAt(); now != atSecond(c.cancel) || kill != atSecond(c.kill) || why != c.why {
			t.Errorf("%s: cancel at %v, kill at %v, %v; want %vs, %vs, %v", name, now.Sub(0), kill.Sub(0), why, c.cancel, c.kill, c.why)
		}
		if e.step(now) != nil || e.begin(now) != c.why {
			t.Errorf("%s: the job is canceled twice, or may still begin", name)
		}
	}
}

func TestExpiry_D5_extendsOnlyALeaseThatLasts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ lease, now, to, want float64 }{{10, 9, 19, 19}, {10, 1, 5, 10}, {10, 10, 20, 10}, {0, 1, 20, 0}} {
		e := expiry{Deadlines: Deadlines{Lease: atSecond(c.lease)}}
		e.extend(atSecond(c.now), atSecond(c.to))
		if e.Lease != atSecond(c.want) {
			t.Errorf("%+v: the lease ends at %v", c, e.Lease.Sub(0))
		}
	}
}
