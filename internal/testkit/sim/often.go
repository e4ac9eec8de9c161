package sim

import (
	"flag"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

var fullRun = flag.Bool("full", false, "repeat things as often under the race detector as without it")

// Often returns the number of repetitions for a test that relies on repetition. It is n, or n/10 under the race
// detector, which is ten times slower, unless the flag -full is set. CI runs with and without the race detector.
// With -short, it is always n/10.
func Often(n int) int {
	if testing.Short() || testkit.HasRaceDetector() && !*fullRun {
		return n / 10
	}
	return n
}
