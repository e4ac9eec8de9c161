package calls

import (
	"strconv"
	"testing"
	"time"
)

func TestLimiter_boundsAFloodUntilTheNextMinute(t *testing.T) {
	t.Parallel()
	var l Limiter
	now := time.Unix(0, 0)
	for prefix, want := range map[string]int{"entity:cart:": perMinute, "actor-": maxFailures + perMinute} {
		now = now.Add(time.Minute)
		got := 0
		for i := range 2 * perMinute {
			if l.Allow(Failure{Actor: prefix + strconv.Itoa(i)}, now) {
				got++
			}
		}
		if got != want {
			t.Errorf("%d failures of %s* are allowed, want %d", got, prefix, want)
		}
	}
}
