package daemon

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestWhenIdle_leavesABusyProcessAlone(t *testing.T) {
	t.Parallel()
	for perMinute, want := range []int{3, 3, 0} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), 3*idleFor+time.Second)
			defer stop()
			begun, got := time.Now(), 0
			whenIdle(ctx, func() int64 { return int64(time.Since(begun)/idleFor) * int64(perMinute) }, func() { got++ })
			if got != want {
				t.Errorf("at %d collections a minute, memory was returned %d times, want %d", perMinute, got, want)
			}
		})
	}
}
