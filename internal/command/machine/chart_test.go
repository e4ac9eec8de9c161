package machine

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestServer_hasTheFlagsThatTheChartGives(t *testing.T) {
	t.Parallel()
	for _, c := range testkit.ChartCommands(t, "server") {
		if err := serverCommand().ParseFlags(c.Args); err != nil {
			t.Errorf("%s: %v", c.Args, err)
		}
	}
}
