package transport

import (
	"testing"
	"time"
)

func TestUntilPing_alignsPingsAndDelaysNone(t *testing.T) {
	t.Parallel()
	second := time.Unix(1000, 0)
	for _, late := range []time.Duration{0, time.Millisecond, pingGrid - 1} {
		if got := late + untilPing(second.Add(late)); got != pingInterval {
			t.Errorf("the ping after one at %v is at %v, want %v", late, got, pingInterval)
		}
	}
}
