package alarm

import (
	"maps"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

type ringFunc func()

func (f ringFunc) Ring() { f() }

func TestClock_ringsEachAlarmOnceAndOnTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		got, want := make(map[*Alarm]time.Duration), make(map[*Alarm]time.Duration)
		c, born := new(Clock), time.Now()
		set := func(a *Alarm, d time.Duration) {
			c.Set(a, d, ringFunc(func() {
				mu.Lock()
				defer mu.Unlock()
				got[a] += time.Since(born)
			}))
		}
		r := rand.New(rand.NewPCG(1, 2))
		var all []*Alarm
		for range 1000 {
			a, d := new(Alarm), time.Duration(1+r.IntN(50))*time.Second
			set(a, time.Duration(1+r.IntN(50))*time.Second) // Only the last setting counts.
			set(a, d)
			all, want[a] = append(all, a), time.Since(born)+d
			other := all[max(len(all)-1-r.IntN(60), 0)]
			c.Clear(other)
			if want[other] > time.Since(born) {
				delete(want, other)
			}
			time.Sleep(time.Duration(r.IntN(3)) * time.Second)
			synctest.Wait()
		}
		never := new(Alarm)
		set(never, math.MaxInt64)
		time.Sleep(time.Hour)
		c.Clear(never)
		mu.Lock()
		defer mu.Unlock()
		if !maps.Equal(got, want) || len(want) == 0 {
			t.Errorf("%d alarms have rung, want %d, each at its time", len(got), len(want))
		}
		if c.timer != nil {
			t.Error("the timer outlasts the last alarm")
		}
	})
}
