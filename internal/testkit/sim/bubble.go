package sim

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// Bubble runs f in a synctest bubble, in virtual time.
//
// It works around three problems in other code. nats.go keeps timers in a sync.Pool, and using a timer from an
// earlier bubble is fatal, so Bubble empties all pools first. Memberlist's Shutdown does not wait for a running
// probe, so Bubble waits a virtual minute after all cleanups of the test. The race detector crashes when two threads
// poll due tickers of a bubble at once, as memberlist's loops do (https://go.dev/issue/78156), so Bubble sets
// GOMAXPROCS to 1 under the race detector.
//
// Because pools are shared, tests that use Bubble must not run in parallel.
func Bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	runtime.GC() // Moves pooled values to the victim caches,
	runtime.GC() // and drops them.
	if testkit.HasRaceDetector() {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // The first registered runs last.
		f(t)
	})
}
