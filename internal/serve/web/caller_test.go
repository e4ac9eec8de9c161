package web

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// What stands before the slash is the name in the token, whatever the client says.
func TestCaller_isProvedAndClaimed(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "keys")
	if err := keys.Create(dir); err != nil {
		t.Fatal(err)
	}
	agents, err := keys.AddToken(dir, "agents", keys.Observe)
	if err != nil {
		t.Fatal(err)
	}
	tokens, err := keys.OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		tokens      *keys.TokenSet
		token, whom string
		want        string
		refused     string
	}{
		{tokens, agents, "", "agents", ""},
		{tokens, agents, "bob", "agents/bob", ""},
		{tokens, agents, "José", "agents/José", ""},
		{tokens, agents, "root/bob", "agents/root/bob", ""},
		{tokens, agents, "\u2800", "agents/\u2800", ""},
		{tokens, agents, "a\x7fb", "", "contains U+007F"},
		{tokens, agents, strings.Repeat("b", 300), "", "bytes long"},
		{nil, "", "", "anyone", ""},
		{nil, agents, "bob", "anyone/bob", ""},
		{nil, "shop~local", "bob", "shop/bob", ""},
	} {
		g := &Guard{Where: "node", Tokens: tt.tokens}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/v1/actors", nil)
		r.Header.Set("Authorization", "Bearer "+tt.token)
		r.Header.Set(HeaderFor, tt.whom)
		r, refusal := g.check(r)
		switch {
		case refusal != nil:
			if tt.refused == "" || !strings.Contains(refusal.Detail, tt.refused) {
				t.Errorf("%.9s for %.20q: %v", tt.token, tt.whom, refusal)
			}
		case tt.refused != "" || Caller(r.Context()) != tt.want:
			t.Errorf("%.9s for %.20q is %s, want %s%s", tt.token, tt.whom, Caller(r.Context()), tt.want, tt.refused)
		}
	}
}

func TestCaller_aCommandHasItsNameOnlyWhereThereAreNoOwners(t *testing.T) {
	t.Parallel()
	for g, want := range map[*Guard]string{{}: "ann", {LocalOwners: true}: "anyone/ann"} {
		r := withToken("GET", "/v1/x", "", "")
		r.Header.Set(HeaderAs, "ann")
		if got := Caller(admitted(t, g, r)); got != want {
			t.Errorf("the caller is %q, want %q", got, want)
		}
	}
}

// admitted returns the context of r behind g.
func admitted(t *testing.T, g *Guard, r *http.Request) context.Context {
	t.Helper()
	r, refusal := g.check(r)
	if refusal != nil {
		t.Fatal(refusal)
	}
	return r.Context()
}

// statusOf returns the status that a client gets for refusal, which may be nil.
func statusOf(refusal *Problem) int {
	if refusal == nil {
		return http.StatusOK
	}
	return refusal.Status
}

func TestGuard_localOwnerComesFromTheTokenAndNeverFromAClaim(t *testing.T) {
	t.Parallel()
	for token, want := range map[string]string{"ann~local": "ann", "ann": "anyone", "": "anyone"} {
		r := withToken("GET", "/v1/x", token, "")
		r.Header.Set(HeaderFor, "bob")
		if ctx := admitted(t, &Guard{LocalOwners: true}, r); Owner(ctx) != want || Caller(ctx) != want+"/bob" {
			t.Errorf("%q has the owner %q and the caller %q, want %s for bob", token, Owner(ctx), Caller(ctx), want)
		}
	}
}

func TestGuard_refusesALocalOwnerWithABadName(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"", "ann/bob", "a\x7fb", strings.Repeat("a", 300)} {
		w, _ := record(&Guard{LocalOwners: true}, withToken("GET", "/v1/x", name+"~local", ""), http.NotFound)
		if w.Code != 401 || !strings.Contains(w.Body.String(), "name of an owner") {
			t.Errorf("%.20q gets %d: %s", name, w.Code, w.Body)
		}
	}
}

func TestFor_replacesTheClaimUnlessItNamesNobody(t *testing.T) {
	t.Parallel()
	ctx := For(admitted(t, &Guard{LocalOwners: true}, withToken("GET", "/v1/x", "ann~local", "")), "bob")
	for whom, want := range map[string]string{"": "ann/bob", "eve": "ann/eve"} {
		if got := Caller(For(ctx, whom)); got != want {
			t.Errorf("for %q, the caller is %q, want %q", whom, got, want)
		}
	}
}

// delegating returns a guard that takes only the token calls, for the delegate ann/job.
func delegating() *Guard {
	return &Guard{Delegates: func(ctx context.Context, token string) (context.Context, string, *Problem) {
		if token != calls {
			return ctx, "", Problemf(http.StatusUnauthorized, "token", "unknown delegate")
		}
		return ctx, "ann/job", nil
	}}
}

func TestGuard_asksAnUnknownDelegateForAToken(t *testing.T) {
	t.Parallel()
	w, _ := record(delegating(), withToken("GET", "/v1/x", "wrong", ""), http.NotFound)
	if w.Code != 401 || w.Header().Get("WWW-Authenticate") == "" {
		t.Errorf("got %d, %v", w.Code, w.Header())
	}
}

func TestRequireOwner_scopeThatStartsWorkCoversOnlyOwnWork(t *testing.T) {
	t.Parallel()
	ctx := admitted(t, delegating(), withToken("POST", "/v1/x", calls, ""))
	for by, want := range map[string]int{"ann": 200, "ann/bob": 200, "bob/ann": 403, "anna": 403, "": 403} {
		if got := statusOf(RequireOwner(ctx, by, keys.Cancel)); got != want {
			t.Errorf("for work of %q, ann gets %d, want %d", by, got, want)
		}
	}
	if RequireOwner(WithOwnScope(ctx, keys.Admin), "ann", keys.Cancel) == nil {
		t.Error("ann may cancel work that her token cannot start")
	}
}
