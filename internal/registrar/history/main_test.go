package history

import (
	"os"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestMain(m *testing.M) {
	if os.Getenv("TANDEM_TEST_LONG") == "" { // Some long trials measure processor time.
		testkit.CollectLess()
	}
	m.Run()
}
