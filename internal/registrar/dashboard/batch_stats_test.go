package dashboard

import (
	"testing"
	"time"
)

func TestTimeLeft_followsTheRecentRate(t *testing.T) {
	t.Parallel()
	// serial adds n runs that have followed each other, and have taken ms each.
	serial := func(done []span, n int, ms int64) []span {
		for range n {
			var at int64
			if len(done) > 0 {
				at = done[len(done)-1].ended
			}
			done = append(done, span{at, at + ms})
		}
		return done
	}
	for name, tt := range map[string]struct {
		done      []span
		open      int
		now, want int64 // In seconds.
	}{
		"too few":     {serial(nil, 2, 1000), 10, 2, 0},
		"over":        {serial(nil, 5, 1000), 0, 5, 0},
		"steady":      {serial(nil, 5, 2000), 10, 11, 20},
		"sped up":     {serial(serial(nil, 100, 10_000), recentEnds, 1000), 10, 1200, 10},
		"still since": {serial(nil, 5, 2000), 10, 110, 200},
	} {
		if got := timeLeft(tt.done, tt.open, time.Unix(tt.now, 0)); got != time.Duration(tt.want)*time.Second {
			t.Errorf("%s: %v, want %ds", name, got, tt.want)
		}
	}
}
