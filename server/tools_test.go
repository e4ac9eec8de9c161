//go:build unix

package server_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/apptools"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/server"
)

func TestStart_offersTheToolsOfAppsToAgents(t *testing.T) {
	t.Parallel()
	s := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort})
	text, err := apptools.Encode("greeter", nil, mcptool.Set{"hello": {Description: "Greets.", Actor: "greeter", Endpoint: "greet"}})
	noError(t, err)
	noError(t, new(apptools.Announcer).Set(testkit.Soon(t), s.Node(), []value.JSON{text}))
	token, err := s.LoginToken(testkit.Soon(t), "ann")
	noError(t, err)

	agent := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	testkit.Retry(t, func() error { // A list does not wait long for the nodes.
		list := strings.NewReader(`{"jsonrpc": "2.0", "id": 1, "method": "tools/list"}`)
		req, err := http.NewRequestWithContext(testkit.Soon(t), http.MethodPost, s.URL()+"/mcp", list)
		noError(t, err)
		req.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
		res, err := agent.Do(req)
		noError(t, err)
		defer res.Body.Close()
		if body, _ := io.ReadAll(res.Body); !strings.Contains(string(body), `"hello"`) {
			return fmt.Errorf("got %s: %s", res.Status, body)
		}
		return nil
	})
}
