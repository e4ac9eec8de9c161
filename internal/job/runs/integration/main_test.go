// Package integration_test tests runs with their managers and registrars. In the directory of package runs, these tests
// would make Go compile the manager and the registrar a second time.
package integration_test

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestMain(m *testing.M) {
	testkit.CollectLess()
	m.Run()
}
