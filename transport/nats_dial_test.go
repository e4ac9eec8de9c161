package transport

import (
	"context"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestReconnectDelay_resetHealsSoon_H18(t *testing.T) {
	var both time.Duration
	for attempt := 1; attempt <= 2; attempt++ {
		both += reconnectDelay(attempt)
	}
	if both < 10*time.Millisecond || both > 100*time.Millisecond {
		t.Errorf("the first two attempts take %v", both)
	}
	for attempt := 3; attempt < 100; attempt++ {
		if d := reconnectDelay(attempt); d < 250*time.Millisecond || d >= 350*time.Millisecond {
			t.Errorf("attempt %d after %v", attempt, d)
		}
	}
}

func TestDialPauses_growOnlyForServersThatAnswerTooLate(t *testing.T) {
	t.Parallel()
	silent := &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}
	for name, tt := range map[string]struct {
		err        error
		left, want time.Duration
	}{
		"unreachable": {&net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}, time.Hour, 0},
		"overloaded":  {silent, time.Hour, maxDialWait},
		"little time": {silent, 4 * time.Second, 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), tt.left)
			defer stop()
			var p dialPauses
			var longest time.Duration
			for range 100 {
				longest = max(longest, p.after(ctx, tt.err)-dialWait)
			}
			if longest < tt.want/2 || longest > tt.want {
				t.Errorf("%s: pauses grow by up to %v, want about %v", name, longest, tt.want)
			}
		})
	}
}
