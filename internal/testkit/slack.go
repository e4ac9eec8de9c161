package testkit

import (
	"testing"
	"time"
)

// WithSlack is for tests of the kernel's timers, which a bubble cannot replace. try may fail if the machine stalls for
// about slack, and is then called again with more. A stall must not make it pass. The test fails if all tries do.
func WithSlack(t testing.TB, try func(slack time.Duration) error) {
	t.Helper()
	for slack := time.Second; slack < Timeout/2; slack *= 3 {
		err := try(slack)
		if err == nil {
			return
		}
		t.Logf("with a slack of %v: %v", slack, err)
	}
	t.Error("all tries have failed")
}
