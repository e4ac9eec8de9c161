package dashboard

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestMemo_sharesAnswersAndDoesNotWaitLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		life, end := context.WithCancel(t.Context())
		m := newMemo(life, 1, time.Minute)
		defer m.wait()
		defer end()
		var searches atomic.Int64
		ask := func(key string) (int64, error) {
			return loadCached(t.Context(), m, key, func(context.Context) (int64, error) {
				time.Sleep(time.Second)
				return searches.Add(1), nil
			})
		}
		expect := func(when string, want int64) {
			var tabs sync.WaitGroup
			for range 10 {
				tabs.Go(func() {
					if got, err := ask("a"); got != want || err != nil {
						t.Errorf("%s: answer %d, %v, want %d", when, got, err, want)
					}
				})
			}
			tabs.Wait()
		}
		expect("at first", 1)
		time.Sleep(freshFactor * time.Second)
		expect("while the next search runs", 1)
		if _, err := ask("b"); err == nil {
			t.Error("a full memo takes another question")
		}
		time.Sleep(time.Second)
		expect("after it", 2)
		m.invalidate()
		expect("after an action", 3)
		time.Sleep(time.Minute)
		expect("after a pause", 4)
	})
}
