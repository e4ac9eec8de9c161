package client_test

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestMain(m *testing.M) {
	testkit.CollectLess()
	testkit.BypassPythonLauncher()
	m.Run()
}
