package machine

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/command/saved"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

func TestLogin_withoutATokenTriesEachAddress(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	state, err := enroll.Create(dir, nil)
	check(err)
	_, err = state.Renew("127.0.0.1", time.Now())
	check(err)
	certificates, err := keys.OpenTLS(enroll.KeysIn(dir))
	check(err)
	service := &enroll.Service{State: state, Log: slog.New(slog.DiscardHandler), Name: "a"}
	server := httptest.NewUnstartedServer(service.At(enroll.PortAPI).Handler)
	server.Listener = tls.NewListener(server.Listener, certificates.Server())
	server.Start()
	defer server.Close()
	token, _, err := state.Mint(enroll.Token{Kind: enroll.Login, Owner: "ann", Scopes: []keys.Scope{keys.Call}})
	check(err, service.Announce(enroll.Server{Name: "a", Host: "127.0.0.1", API: testkit.FreePort(t), NATS: testkit.FreePort(t)}))

	before, now := testkit.FreeAddr(t), server.Listener.Addr().String()
	for known, want := range map[string][2]string{before: {token, now}, now: {}} {
		check(saved.Save("a", logins.Cluster{Gateway: "https://" + known, Registrars: []string{"https://" + known}, Token: token}))
		if got, addr := (&login{name: "a"}).savedTokenFor(t.Context(), []string{before, now}); [2]string{got, addr} != want {
			t.Errorf("after a login at %s: got %q for %q, want %q", known, got, addr, want)
		}
	}
}
