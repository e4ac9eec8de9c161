package link_test

import (
	"testing"

	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

func TestMain(m *testing.M) { bustest.Main(m) }
