package gateway

import (
	"context"
	"testing"
)

func TestGetRun_leavesOutTheResultOnRequest(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{})
	path := w.detach("double", "21")
	w.expect(200, `"result":42`, "GET "+path+"?wait=1m", "")
	w.lacks(w.expect(200, `"arguments":21`, "GET "+path, "", "X-Tandem-No-Result: true"), `"result"`)
}

// The dispatcher would keep the run of a command that has died, as it does while a gateway is away.
func TestGatewayName_isEmptyForACommand(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	ofCommand := context.WithValue(t.Context(), ownNodeKey{}, true)
	if own, other := gatewayName(ofCommand, w.near), gatewayName(t.Context(), w.near); own != "" || other != "near" {
		t.Errorf("a command has the gateway %q, and another client %q", own, other)
	}
}

// Without schemas, huma panics at a parameter that is a string and has a default.
func TestForCommand_buildsAllRoutes(t *testing.T) {
	t.Parallel()
	ForCommand().Prepare("livez")
}
