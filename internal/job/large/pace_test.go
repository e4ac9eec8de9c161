package large

import (
	"testing"
	"time"
)

func TestPace_L4_allowsAPauseButNoTrickle(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		size            int
		pause, receiver time.Duration
		isSlow          bool
	}{
		"fast":          {size: minPace, pause: time.Second / 2},
		"in bursts":     {size: 4 * minPace, pause: maxPause - 1},
		"slow receiver": {size: 1, receiver: time.Minute},
		"trickle":       {size: minPace / 2, pause: time.Second, isSlow: true},
		"long pause":    {size: 100 * minPace, pause: maxPause + 1, isSlow: true},
	} {
		var pace Pace
		now := time.Unix(1, 0)
		due, isSlow := pace.Add(now, 0, 0), false
		for range 10 {
			now = now.Add(tt.pause)
			isSlow = isSlow || now.After(due)
			now = now.Add(tt.receiver)
			due = pace.Add(now, tt.size, tt.receiver)
		}
		if isSlow != tt.isSlow {
			t.Errorf("%s: too slow is %t", name, isSlow)
		}
	}
}
