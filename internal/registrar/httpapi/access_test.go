package httpapi

import (
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/registrar/dashboard"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// open stands for the scope of a route that needs no token.
const open keys.Scope = ""

// routeScopes has the scope that each route needs, from the owner of the work as from a stranger.
var routeScopes = map[string]keys.Scope{
	"GET /livez": open, "GET /readyz": open,

	"GET /healthz": keys.Observe, "GET /metrics": keys.Observe, "GET /v1/status": keys.Observe, "GET /v1/reach": keys.Observe,
	"GET /v1/actors": keys.Observe, "GET /v1/actors/{uuid}": keys.Observe, "GET /v1/nodes": keys.Observe, "GET /v1/registrars": keys.Observe,
	"GET /v1/watch": keys.Observe, "GET /v1/events": keys.Observe, "GET /v1/explain/{id}": keys.Observe,
	"GET /v1/contexts": keys.Observe, "GET /v1/runs": keys.Observe, "GET /v1/leases": keys.Observe,
	"GET /v1/registrars/{uuid}/checkup": keys.Observe, "GET /v1/queues": keys.Observe, "GET /v1/pools": keys.Observe,
	"GET /v1/runs/{id}": keys.Observe,

	"DELETE /v1/contexts": keys.Cancel, "DELETE /v1/contexts/{id}": keys.Cancel,

	"GET /v1/runs/{id}/output":    keys.Admin, // Or two scopes of its owner, see TestRuns_outputIsForItsOwnerAndAdmins.
	"POST /v1/nodes/{uuid}/evict": keys.Admin, "POST /v1/nodes/{uuid}/drain": keys.Admin, "POST /v1/drain": keys.Admin,
	"GET /v1/backup": keys.Admin, "POST /v1/dead-nodes": keys.Admin,

	"GET /v1/machines": keys.Observe, "POST /v1/machines/{id}/remove": keys.Admin, "POST /v1/machines/{id}/cordon": keys.Admin, "POST /v1/machines/{id}/uncordon": keys.Admin,
	"GET /v1/servers": keys.Observe, "POST /v1/servers/remove": keys.Admin, "POST /v1/servers/recover": keys.Admin,
	"GET /v1/tokens": keys.Admin, "POST /v1/tokens": keys.Admin, "POST /v1/tokens/revoke": keys.Admin,
}

// pageScopes has the scopes that open each route of the dashboard, beside admin. With call, the route applies only to
// the owner's work, which TestOwners_getNothingOfEachOther in package dashboard checks.
var pageScopes = map[string][]keys.Scope{
	"GET /{$}": {open}, "GET /runs": {open}, "GET /runs/{id}": {open}, "GET /batches": {open}, "GET /batches/{id}": {open},
	"GET /pools": {open}, "GET /nodes": {open}, "GET /schedules": {open}, "GET /machines": {open}, "GET /failures": {open}, "GET /explain/{id}": {open},
	"GET /dashboard/{file}": {open}, "GET /dashboard/static/{version}/{file...}": {open},

	"GET /dashboard/stream": {keys.Observe}, "GET /dashboard/actors": {keys.Observe},
	"GET /actors": {open}, "GET /dashboard/callers": {keys.Observe},

	"GET /dashboard/me": {keys.Observe, keys.Call}, "GET /dashboard/work": {keys.Observe, keys.Call},
	"GET /dashboard/failures": {keys.Observe, keys.Call}, "GET /dashboard/attention": {keys.Observe, keys.Call},
	"GET /dashboard/runs": {keys.Observe, keys.Call}, "GET /dashboard/runs/{id}": {keys.Observe, keys.Call},
	"GET /dashboard/batches": {keys.Observe, keys.Call}, "GET /dashboard/batches/{id}": {keys.Observe, keys.Call},
	"GET /dashboard/explain/{id}": {keys.Observe, keys.Call}, "GET /dashboard/trees/{id}": {keys.Observe, keys.Call},
	"GET /dashboard/cancels": {keys.Observe, keys.Call}, "GET /dashboard/totals": {keys.Observe, keys.Call}, "GET /dashboard/schedules": {keys.Observe, keys.Call},

	"GET /dashboard/runs/{id}/log": {keys.Call}, "GET /dashboard/runs/{id}/log.txt": {keys.Call},
	"GET /dashboard/runs/{id}/arguments.json": {keys.Call}, "GET /dashboard/runs/{id}/result.json": {keys.Call},

	"POST /dashboard/cancel/{id}": {keys.Cancel, keys.Call}, "POST /dashboard/runs/cancel": {keys.Cancel, keys.Call},
	"POST /dashboard/batches/{id}/cancel": {keys.Cancel, keys.Call}, "POST /dashboard/batches/{id}/pause": {keys.Cancel, keys.Call},
	"POST /dashboard/batches/{id}/resume": {keys.Cancel, keys.Call}, "POST /dashboard/batches/{id}/retry": {keys.Call},
	"POST /dashboard/runs/{id}/retry": {keys.Call}, "POST /dashboard/schedules/pause": {keys.Cancel, keys.Call},
	"POST /dashboard/schedules/resume": {keys.Call}, "POST /dashboard/schedules/run": {keys.Call}, "POST /dashboard/failures/retry": {keys.Call},
}

// tokenOfEachScope returns tokens of alice and bob, and the one scope of each. One token is unknown.
func tokenOfEachScope(t *testing.T) (*keys.TokenSet, map[string]keys.Scope) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "keys")
	if err := keys.Create(dir); err != nil {
		t.Fatal(err)
	}
	scopes := map[string]keys.Scope{"alice~" + strings.Repeat("unknown", 3): open} // By token.
	for _, scope := range keys.Scopes {
		for _, name := range []string{"alice", "bob"} { // Alice owns the run.
			token, err := keys.AddToken(dir, name, scope)
			if err != nil {
				t.Fatal(err)
			}
			scopes[token] = scope
		}
	}
	tokens, err := keys.OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	return tokens, scopes
}

func TestAccess_everyRouteOfTheDashboardWithEveryScope(t *testing.T) {
	t.Parallel()
	if got, want := slices.Sorted(maps.Keys(pageScopes)), slices.Sorted(slices.Values(dashboard.Patterns())); !slices.Equal(got, want) {
		t.Errorf("the table has %q, want %q", got, want)
	}
	tokens, scopes := tokenOfEachScope(t)
	ended, end := context.WithCancel(t.Context()) // So streams do not go on.
	end()
	fill := strings.NewReplacer("{id}", identity.New().String(), "{file}", "style.css", "{version}/{file...}", "1/main.js", "{$}", "")
	for _, isReadOnly := range []bool{false, true} {
		w := newWorld(t, Config{Tokens: tokens, ReadOnly: isReadOnly, Cancel: func(context.Context, lookup.Cancel) (int, error) { return 0, nil }})
		for route, opens := range pageScopes {
			method, path, _ := strings.Cut(fill.Replace(route), " ")
			for token, has := range scopes {
				r := httptest.NewRequestWithContext(ended, method, path, http.NoBody)
				r.Header.Set("Authorization", "Bearer "+token)
				got := answerTo(w.server, r)
				want := (opens[0] == open || slices.Contains(opens, has) || has == keys.Admin) && (method == http.MethodGet || !isReadOnly)
				if (got.Code != 401 && got.Code != 403) != want || got.Code == 405 || got.Code == 401 && has != open {
					t.Errorf("%s by %.5s with %q, read-only %t: %d, %s; allowed: %t", route, token, has, isReadOnly, got.Code, got.Body, want)
				}
			}
		}
	}
}

func TestAccess_everyRouteWithEveryScope(t *testing.T) {
	tokens, scopes := tokenOfEachScope(t)
	w := newWorld(t, Config{Runs: oneRun{}, Tokens: tokens, Cancel: func(context.Context, lookup.Cancel) (int, error) { return 0, nil }})
	_, document := w.get("GET", "/openapi.json")
	testkit.CoversRoutes(t, slices.Collect(maps.Keys(routeScopes)), document, 0, ".", "../dashboard")
	ended, end := context.WithCancel(t.Context()) // So streams do not go on.
	end()
	id := identity.New().String()
	for route, need := range routeScopes {
		method, path, _ := strings.Cut(strings.NewReplacer("{id}", id, "{uuid}", id).Replace(route), " ")
		if route == "DELETE /v1/contexts" {
			path += "?by=alice"
		}
		for token, has := range scopes {
			r := httptest.NewRequestWithContext(ended, method, path, http.NoBody)
			r.Header.Set("Authorization", "Bearer "+token)
			got := answerTo(w.server, r)
			if err := described.Check(&http.Response{Request: r, StatusCode: got.Code, Header: got.Header()}, got.Body.Bytes()); err != nil {
				t.Error(err)
			}
			if want := need == open || has == need || has == keys.Admin; (got.Code != 401 && got.Code != 403) != want || got.Code == 405 {
				t.Errorf("%s by %.5s with %q: %d, %s; allowed: %t", route, token, has, got.Code, got.Body, want)
			}
		}
	}
}
