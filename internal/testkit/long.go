package testkit

import (
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Long skips a trial unless make test-long runs it. It returns a factor for the seeds or the size of the trial, which
// is 1 unless somebody has asked for more, as with make test-long TIMES=10. The target selects trials by their name,
// which must begin with TestLong.
func Long(t *testing.T) (times int) {
	t.Helper()
	if !strings.HasPrefix(t.Name(), "TestLong") {
		t.Fatal("the name of a long trial must begin with TestLong, or make test-long would leave it out")
	}
	text := os.Getenv("TANDEM_TEST_LONG")
	if text == "" {
		t.Skip("a long trial: make test-long runs it")
	}
	times, err := strconv.Atoi(text)
	if err != nil || times < 1 {
		t.Fatalf("TANDEM_TEST_LONG is %q, want a number from 1 up", text)
	}
	return times
}

// LongOrRace skips a trial unless make test-long or make test-race runs it.
func LongOrRace(t *testing.T) {
	t.Helper()
	if testing.Short() || !HasRaceDetector() {
		Long(t)
	}
}

// HasRaceDetector reports whether the test was built with -race.
func HasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
