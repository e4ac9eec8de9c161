//go:build unix

package client_test

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

func TestClient_savesTheServersWhenTheyChange(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	var port atomic.Int32 // That of the other server, and the stamp.
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if stamp := fmt.Sprint(port.Load()); r.Header.Get(webcore.HeaderServers) != stamp {
			w.Header().Set(webcore.HeaderServers, stamp)
		}
		fmt.Fprintf(w, `{"stamp": "%d", "servers": [{"host": "127.0.0.1", "gateway": %[1]d}]}`, port.Load())
	}))
	defer server.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	wantIs(t, logins.Update(func(all *logins.Saved) error {
		all.Current, all.Clusters["a"] = "a", logins.Cluster{Gateway: server.URL, CA: string(ca), Stamp: "0"}
		return nil
	}), nil)
	c := must(client.New(client.Config{}))(t)
	defer c.Close()
	for range 2 {
		port.Store(int32(testkit.FreePort(t)))
		testkit.Eventually(t, "the login has the new server", func() bool {
			_, _ = echo.Call(t.Context(), c.Named("jobs"), nil) // Only the header of its answer matters.
			saved := must(logins.Load())(t).Clusters["a"]
			return saved.Gateway == server.URL && slices.Equal(saved.Gateways, []string{fmt.Sprint("https://127.0.0.1:", port.Load())})
		})
	}
}
