package enroll

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/trust/secret"
)

func newSecret() secret.Set { return must(secret.Parse(rand.Text())) }

// copyOf returns a further server of the cluster of f, which has set.
func (f *fixture) copyOf(name string, set secret.Set) *fixture {
	f.Helper()
	grant := &Grant{Info: f.info(PortAPI)}
	must(0, f.State.addAllKeys(grant))
	other := newServer(f.T, name, grant)
	other.Secret = set
	must(0, other.State.Tell(f.Context()))
	return other
}

func TestLogin_E20_worksBehindALoadBalancerWhileTheSecretChanges(t *testing.T) {
	t.Parallel()
	old, next := newSecret(), newSecret()
	both := slices.Concat(next, old)
	for name, tt := range map[string]struct{ a, b, client secret.Set }{
		"before":                   {old, old, old},
		"a client that is ahead":   {old, old, both},
		"old, in the first roll":   {old, both, old},
		"new, in the first roll":   {old, both, next},
		"old, in the second roll":  {next, both, old},
		"both, in the second roll": {next, both, both},
		"while copies get one":     {nil, old, old},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newServer(t, "a", nil)
			a.Secret = tt.a
			copies := []*fixture{a, a.copyOf("b", tt.b)}
			var turn atomic.Int32
			front := serve(t, a.State.dir, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				copies[(turn.Add(1)-1)%2].serve(w, r, PortAll)
			}))
			_, g, err := LogInBySecret(t.Context(), []Client{ClientAt(front, "")}, tt.client)
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range copies {
				if _, ok := must(keys.OpenTokens(f.State.dir)).Check(g.Token, keys.Admin); !ok {
					t.Errorf("%s refuses the new token", f.Name)
				}
			}
			if l := must(a.State.Ledger()); l.find(g.Token).Expires.IsZero() {
				t.Error("the ledger would keep the token for good")
			}
			if g.Authority != a.State.Authority() || g.NodeKey+g.RegistrarKey+g.AuthorityKey != "" {
				t.Error("a login must get the authority, and no key")
			}
		})
	}
}

func TestLogin_E20_showsNothingToAServerWithoutTheSecret(t *testing.T) {
	t.Parallel()
	set := newSecret()
	genuine, other := newServer(t, "a", nil), newServer(t, "b", nil)
	genuine.Secret, other.Secret = set, newSecret()
	recorded := challenge{"earlier"}.answer(set, statement{Pin: other.State.Pin()})
	for name, tt := range map[string]struct {
		answer http.HandlerFunc
		want   error
	}{
		"another secret":  {other.At(PortAll).Handler.ServeHTTP, ErrWrongSecret},
		"no secret":       {http.NotFound, ErrNoSecret},
		"an old proof":    {func(w http.ResponseWriter, _ *http.Request) { w.Write(encodeJSON(recorded)) }, ErrWrongSecret},
		"a relayed proof": {genuine.At(PortAll).Handler.ServeHTTP, ErrFalseServer},
		"a changed pin": {func(w http.ResponseWriter, r *http.Request) {
			p := must(prove(r, set, statement{Pin: genuine.State.Pin()}))
			p.Statement = encodeJSON(statement{Pin: other.State.Pin()})
			w.Write(encodeJSON(p))
		}, ErrWrongSecret},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := serve(t, other.State.dir, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != pathProof || bearer(r) != "" {
					t.Errorf("it gets %s with %q", r.URL, bearer(r))
				}
				tt.answer(w, r)
			}))
			if _, _, err := LogInBySecret(t.Context(), []Client{ClientAt(addr, "")}, set); !errors.Is(err, tt.want) {
				t.Errorf("got %v, want %v", err, tt.want)
			}
		})
	}
}

func TestSecret_E20_aPasswordFitsOneClusterKindAndTime(t *testing.T) {
	t.Parallel()
	set := newSecret()
	with, without := newServer(t, "a", nil), newServer(t, "b", nil)
	with.Secret = set
	login := secretRequest{Kind: Login, Time: time.Now()}
	earlier := secretRequest{Kind: Login, Time: login.Time.Add(-2 * MaxSkew)}
	show := func(at *fixture, asked secretRequest, password string) *httptest.ResponseRecorder {
		asked.Host = "a"
		r := httptest.NewRequest(http.MethodPost, pathSecret, strings.NewReader(string(encodeJSON(asked))))
		r.Header.Set("Authorization", "Bearer "+password)
		w := httptest.NewRecorder()
		at.serve(w, r, PortAll)
		return w
	}
	for name, tt := range map[string]struct {
		at       *fixture
		kind     Kind
		password string
	}{
		"none":                    {with, Login, ""},
		"none, without a secret":  {without, Login, ""},
		"of another secret":       {with, Login, passwordFor(newSecret(), with.State.Pin(), login)},
		"of another cluster":      {with, Login, passwordFor(set, without.State.Pin(), login)},
		"of a login, for the key": {with, JoinServer, passwordFor(set, with.State.Pin(), login)},
		"of another time":         {with, Login, passwordFor(set, with.State.Pin(), earlier)},
	} {
		if w := show(tt.at, secretRequest{Kind: tt.kind, Time: login.Time}, tt.password); w.Code != http.StatusUnauthorized {
			t.Errorf("%s: got %d %s", name, w.Code, w.Body)
		}
	}
	if w := show(with, earlier, passwordFor(set, with.State.Pin(), earlier)); !strings.Contains(w.Body.String(), ErrSkew.Error()) {
		t.Errorf("an old request gets %d %s", w.Code, w.Body)
	}
}

func FuzzProof(f *testing.F) {
	set := newSecret()
	f.Add(encodeJSON(challenge{"other"}.answer(set, statement{Pin: "P"})))
	f.Fuzz(func(t *testing.T, data []byte) {
		var p proof
		if json.Unmarshal(data, &p) != nil {
			return
		}
		if _, err := (challenge{"nonce"}).check(set, p); err == nil {
			t.Error("it passes as a proof")
		}
	})
}
