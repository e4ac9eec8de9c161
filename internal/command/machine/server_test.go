package machine

import "testing"

// The unit of systemd has no flag for it, because that would override the operator's variable or settings file.
func TestServer_waitsAnHourForTheCallsOfItsGateway(t *testing.T) {
	t.Parallel()
	if got := serverCommand().Flags().Lookup("drain-grace").Value.String(); got != "1h0m0s" {
		t.Errorf("--drain-grace is %s, want an hour", got)
	}
}
