package machine

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// Both peers refuse the token, and so a second way would show as a second request.
func TestLogin_sendsItsTokenOnlyInTheWayOfItsPeer(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	dir := t.TempDir()
	state := must.Get(enroll.Create(dir, nil))
	must.Get(state.Renew("127.0.0.1", time.Now()))
	token, _, err := state.Mint(enroll.Token{Kind: enroll.Login, Owner: "ann", Scopes: []keys.Scope{keys.Call}})
	if err != nil {
		t.Fatal(err)
	}
	service := &enroll.Service{State: state, Log: slog.New(slog.DiscardHandler), Name: "a"}
	if err := service.Announce(enroll.Server{Name: "a", Host: "127.0.0.1", API: testkit.FreePort(t), NATS: testkit.FreePort(t)}); err != nil {
		t.Fatal(err)
	}
	for _, isServer := range []bool{true, false} {
		got := make(chan string, 100)
		peer := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "" {
				got <- r.URL.Path
			} else if isServer {
				service.At(enroll.PortAll).Handler.ServeHTTP(w, r)
				return
			}
			w.WriteHeader(http.StatusUnauthorized)
		}))
		peer.Listener = tls.NewListener(peer.Listener, must.Get(keys.OpenTLS(enroll.KeysIn(dir))).Server())
		peer.Start()
		cmd := loginCommand()
		cmd.SetArgs([]string{"https://" + peer.Listener.Addr().String(), "--token", token})
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		err := cmd.ExecuteContext(testkit.Soon(t))
		peer.Close()
		if err == nil || len(got) != 1 {
			t.Fatalf("server: %t: the login has sent its token %d times, and ends with %v", isServer, len(got), err)
		}
		if route := <-got; (path.Base(route) == "enroll") != isServer {
			t.Errorf("server: %t: the token has gone to %s", isServer, route)
		}
	}
}

// A proxy on this machine may lead to a gateway whose tokens have a pin.
func TestLogin_takesPlainHTTPForAGateway(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	token, _, err := must.Get(enroll.Create(t.TempDir(), nil)).Mint(enroll.Token{Kind: enroll.Login, Owner: "ann", Scopes: []keys.Scope{keys.Call}})
	if err != nil {
		t.Fatal(err)
	}
	const url = "http://127.0.0.1:8080"
	if _, c, err := new(login).byToken(t.Context(), url, token); err != nil || c.Gateway != url {
		t.Errorf("the gateway is %q: %v", c.Gateway, err)
	}
}
