package stopsignal

import (
	"os"
	"syscall"
	"testing"
	"time"
)

// timeout(1) sends each signal twice at once. The command must still stop gracefully.
func TestSignals_echoIsNoSecondWish(t *testing.T) {
	begin := time.Now()
	var all stopRequests
	for _, tt := range []struct {
		after time.Duration
		sig   os.Signal
		want  int
	}{
		{0, os.Interrupt, 1},
		{time.Millisecond, os.Interrupt, 0},
		{2 * time.Millisecond, os.Interrupt, 0},
		{3 * time.Millisecond, syscall.SIGTERM, 2},
		{4 * time.Millisecond, syscall.SIGTERM, 0},
		{3*time.Millisecond + duplicateWindow, syscall.SIGTERM, 3},
	} {
		if got := all.add(tt.sig, begin.Add(tt.after)); got != tt.want {
			t.Errorf("%v after %v is wish %d, want %d", tt.sig, tt.after, got, tt.want)
		}
	}
}
