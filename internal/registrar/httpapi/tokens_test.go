package httpapi

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestMakeToken_refusesABrowserAndWhatNoTokenCanBe(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	state, err := enroll.Create(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	service := &enroll.Service{State: state}
	admin, _, minting := state.Mint(enroll.Token{Kind: enroll.Login, Owner: "root", Scopes: []keys.Scope{keys.Admin}})
	tokens, reading := keys.OpenTokens(enroll.KeysIn(dir))
	ring, err := keys.OpenKeyring(enroll.KeysIn(dir), keys.Registrar)
	if err := errors.Join(minting, reading, err, service.Announce(enroll.Server{Name: "a", Host: "a.example", API: 8400})); err != nil {
		t.Fatal(err)
	}
	sessions := keys.NewSessions(ring, tokens)
	w := newWorld(t, Config{Tokens: tokens, Sessions: sessions, Server: service})
	bearer, cookie := "Authorization: Bearer "+admin, "Cookie: tandem_session="+sessions.Open(admin)
	for _, tt := range []struct {
		header, body string
		status       int
		want         string
	}{
		{bearer, `{"kind":"join"}`, 200, `"server":"a.example:8400"`},
		{cookie, `{"kind":"server"}`, 403, "a browser cannot make tokens"},
		{bearer, `{"kind":"member"}`, 422, "kind"},
		{bearer, `{"kind":"login","name":"a b","scopes":["call"]}`, 422, "letters"},
		{bearer, `{"kind":"login","name":"bob"}`, 422, "needs a name and scopes"},
		{bearer, `{"kind":"login","name":"bob","scopes":["root"]}`, 422, "scopes"},
		{bearer, `{"kind":"join","expires":"2001-01-01T00:00:00Z"}`, 422, "expires"},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/tokens", strings.NewReader(tt.body))
		name, value, _ := strings.Cut(tt.header, ": ")
		r.Header.Set(name, value)
		r.Header.Set("Content-Type", web.JSON)
		if got := answerTo(w.server, r); got.Code != tt.status || !strings.Contains(got.Body.String(), tt.want) {
			t.Errorf("%s with %s: %d, %s; want %d and %q", tt.body, name, got.Code, got.Body, tt.status, tt.want)
		}
	}
}
