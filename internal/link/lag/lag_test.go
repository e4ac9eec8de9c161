package lag

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimeout_countsOnlyTimeWithoutProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var m Meter
		behind, stop := m.WithTimeout(t.Context(), time.Second, time.Minute)
		defer stop()
		outer, stop := WithTimeout(Watch(t.Context(), m.Moved), 3*time.Second)
		defer stop()
		inner, stop := WithTimeout(outer, 2*time.Second)
		defer stop()
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			Moved(inner, 100*time.Millisecond)
		}
		for i, ctx := range []context.Context{behind, inner, outer} {
			<-ctx.Done()
			if got, want := time.Since(began), time.Duration(11+i)*time.Second; got != want || ctx.Err() != context.DeadlineExceeded {
				t.Errorf("timeout %d ends after %v with %v, want a deadline after %v", i, got, ctx.Err(), want)
			}
		}
	})
}

func TestGauge_givesSlackOnlyForAQueue(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		trips    []time.Duration // In milliseconds.
		isLoaded bool
		want     time.Duration
	}{
		"fast":          {[]time.Duration{1, 150, 150}, true, 0},
		"far":           {[]time.Duration{600, 600, 600}, false, 0},
		"one pause":     {[]time.Duration{1, 2500, 1}, false, 0},
		"own data":      {[]time.Duration{1000}, true, 6 * time.Second},
		"other traffic": {[]time.Duration{1, 1001, 1001}, false, 6 * time.Second},
		"bounded":       {[]time.Duration{60_000}, true, MaxSlack},
		"fast again":    {[]time.Duration{1000, 1, 1, 1, 1, 1, 1}, true, 0},
	} {
		var g Gauge
		now := time.Unix(1e9, 0)
		for _, trip := range c.trips {
			now = now.Add(2*time.Second + trip*time.Millisecond)
			g.Add(now, trip*time.Millisecond, c.isLoaded)
		}
		if got := g.Slack(now); got != c.want {
			t.Errorf("%s: slack of %v, want %v", name, got, c.want)
		}
	}
}

func TestWindow_fillsALinkAndKeepsItsQueueShort(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ rate, transfers int }{{32_000, 1}, {32_000, 8}, {125_000, 1}, {125_000, 24}, {10_000_000, 1}} {
		synctest.Test(t, func(t *testing.T) {
			var w Window
			var mu sync.Mutex
			var longest time.Duration
			began, freeAt := time.Now(), time.Now()
			move := func(from, to int) error {
				mu.Lock()
				queue := max(time.Until(freeAt), 0) + time.Duration(to-from)*time.Second/time.Duration(c.rate)
				freeAt, longest = time.Now().Add(queue), max(longest, queue)
				mu.Unlock()
				time.Sleep(queue + 20*time.Millisecond)
				return nil
			}
			var wg sync.WaitGroup
			for range c.transfers {
				wg.Go(func() { w.Carry(t.Context(), 60*c.rate/c.transfers, maxWindow, move) })
			}
			wg.Wait()
			if took := time.Since(began); took > 72*time.Second || longest > 1500*time.Millisecond {
				t.Errorf("%+v: a minute of data takes %v with a queue of %v, want 72s and 1.5s at most", c, took, longest)
			}
		})
	}
}
