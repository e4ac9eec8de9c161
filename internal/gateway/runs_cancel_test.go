package gateway

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestProblemOfStop_tellsTheFailuresApart(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		err    error // If nil, the work is ending.
		status int
	}{
		{nil, http.StatusGatewayTimeout},
		{context.DeadlineExceeded, http.StatusGatewayTimeout},
		{cluster.ErrNotFound, http.StatusNotFound},
		{cluster.ErrUnreachable, http.StatusServiceUnavailable},
		{errors.Join(cluster.ErrUnreachable, runs.ErrMayBeRun), http.StatusBadGateway},
	} {
		err := problemOfStop("abcdef12", identity.ActorID{Name: "bob", UUID: identity.New()}, runs.Stopped{IsEnding: tt.err == nil}, tt.err)
		if p, ok := errors.AsType[*web.Problem](err); !ok || p.Status != tt.status || IsEnding(err) != (tt.err == nil) {
			t.Errorf("%v becomes %#v, want the status %d", tt.err, err, tt.status)
		}
	}
}

func TestCancel_namesTheScopeForTheWorkOfOthers(t *testing.T) {
	t.Parallel()
	_, set := visitors(t)
	w := newRegistered(t, Config{Tokens: set})
	run := w.detach("wait", `""`, alice.headers()...)
	existing, missing := run[len(run)-8:], "abcdef12"
	for _, route := range []string{pathRuns + "/ID", pathRuns + "/ID?tree=true", "/v1/contexts/ID"} {
		cancel := func(scope tokens.Scope, id string) string {
			p := w.problem(w.do(http.MethodDelete, strings.Replace(route, "ID", id, 1), "", visitor{"bob", scope}.headers()...))
			return strings.ReplaceAll(p.Detail, id, "ID")
		}
		got := cancel(tokens.Call, existing)
		if !strings.Contains(got, "with the scope cancel") {
			t.Errorf("%s does not name the scope: %s", route, got)
		}
		for _, start := range []string{"", run[1 : len(run)-8]} { // The longer id lacks only its first digit.
			if found, other := cancel(tokens.Call, start+existing), cancel(tokens.Call, start+missing); found != other {
				t.Errorf("%s reveals that the run exists: %q, but %q for another id", route, found, other)
			}
		}
		if got := cancel(tokens.Call, "nightly"); strings.Contains(got, "scope") {
			t.Errorf("%s asks for a scope, although the text is not an id: %s", route, got)
		}
		if got := cancel(tokens.Cancel, missing); strings.Contains(got, "scope") {
			t.Errorf("%s asks for a scope that the token has: %s", route, got)
		}
	}
}

func TestCancel_namesNoScopeToAJob(t *testing.T) {
	slow(t)
	w := newRegistered(t, Config{Tokens: people(t)})
	b := w.serveLender(pool.Config{Name: "lender", Workers: 1, Owner: "alice", Calls: []string{"math"}}).borrow("", as("alice"))
	for _, route := range []string{pathRuns, pathContexts} {
		p := b.problem(b.do(http.MethodDelete, route+"/abcdef12", "", b.auth))
		if p.Status != http.StatusNotFound || strings.Contains(p.Detail, "scope") {
			t.Errorf("%s: got %+v, want an unknown id and no scope, which the token of a job cannot have", route, p)
		}
	}
	b.finish("return")
}
