package sim

import (
	"flag"
	"runtime/debug"
	"slices"
	"testing"
)

var fullRun = flag.Bool("full", false, "repeat things as often under the race detector as without it")

// Often returns the number of repetitions for a test that relies on repetition. It is n, or n/10 under the race
// detector, which is ten times slower, unless the flag -full is set. CI runs with and without the race detector.
// With -short, it is always n/10.
func Often(n int) int {
	if testing.Short() || hasRaceDetector() && !*fullRun {
		return n / 10
	}
	return n
}

func hasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
