package memlimit

import (
	"runtime/debug"
	"testing"
)

// It is not parallel, because the target belongs to the process.
func TestRetarget_leavesTheTargetOfTheProgram(t *testing.T) {
	before := debug.SetGCPercent(73)
	retarget(100)
	if got := debug.SetGCPercent(before); got != 73 {
		t.Errorf("the target is %d, want 73", got)
	}
}
