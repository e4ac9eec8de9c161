package machine

import (
	"testing"

	"github.com/spf13/cobra"
)

// The unit of systemd has no flag for it, because that would override the operator's variable or settings file.
func TestServer_waitsAnHourForTheCallsOfItsGateway(t *testing.T) {
	t.Parallel()
	if got := serverCommand().Flags().Lookup("drain-grace").Value.String(); got != "1h0m0s" {
		t.Errorf("--drain-grace is %s, want an hour", got)
	}
}

func TestMachines_drainForAnHour(t *testing.T) {
	t.Parallel()
	for _, cmd := range []*cobra.Command{joinCommand(), startCommand()} {
		if got := cmd.Flags().Lookup("drain-grace").Value.String(); got != "1h0m0s" {
			t.Errorf("--drain-grace of %s is %s, want an hour", cmd.Name(), got)
		}
	}
}
