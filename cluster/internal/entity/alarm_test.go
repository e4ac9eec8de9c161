package entity

import (
	"maps"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestAlarmClock_ringsEachAlarmOnceAndOnTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		got, want := make(map[*entity]time.Duration), make(map[*entity]time.Duration)
		host := &Host{born: time.Now()}
		c := &alarmClock{now: host.now, ring: func(e *entity) {
			mu.Lock()
			defer mu.Unlock()
			got[e] += host.now()
		}}
		r := rand.New(rand.NewPCG(1, 2))
		var all []*entity
		for range 1000 {
			e, d := new(entity), time.Duration(1+r.IntN(50))*time.Second
			c.set(e, d)
			all, want[e] = append(all, e), host.now()+d
			other := all[max(len(all)-1-r.IntN(60), 0)]
			c.clear(other)
			if want[other] > host.now() {
				delete(want, other)
			}
			time.Sleep(time.Duration(r.IntN(3)) * time.Second)
			synctest.Wait()
		}
		never := new(entity)
		c.set(never, math.MaxInt64)
		time.Sleep(time.Hour)
		c.clear(never)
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
