package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// oneRun finds the same run, whatever is asked.
type oneRun struct{}

func (oneRun) Find(journal.RunQuery) journal.RunList {
	return journal.RunList{Runs: []journal.Run{{By: "alice/bob", State: journal.RunRunning, Kept: true, Summary: "private"}}}
}

func (oneRun) Output(context.Context, journal.Run) ([]byte, error) { return []byte("private"), nil }

func TestRuns_outputAndArgumentsAreForTheOwnerAndAdmins(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "keys")
	if err := keys.Create(dir); err != nil {
		t.Fatal(err)
	}
	mayRead := make(map[string]bool)
	for name, scope := range map[string]keys.Scope{"alice": keys.Call, "bob": keys.Call, "root": keys.Admin} {
		token, err := keys.AddToken(dir, name, keys.Observe, scope)
		if err != nil {
			t.Fatal(err)
		}
		mayRead[token] = name != "bob"
	}
	tokens, err := keys.OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, Config{Runs: oneRun{}, Tokens: tokens})
	for token, want := range mayRead {
		for _, path := range []string{"/v1/runs/" + identity.New().String() + "/output", "/v1/runs"} {
			r := httptest.NewRequest(http.MethodGet, path, http.NoBody)
			r.Header.Set("Authorization", "Bearer "+token)
			if got := answerTo(w.server, r).Body.String(); strings.Contains(got, "private") != want {
				t.Errorf("%s gets %s", token, got)
			}
		}
	}
}

func TestListRuns_takesTheStateFailed(t *testing.T) {
	t.Parallel()
	var p past
	if status, body := p.get(t, "/v1/runs?state=failed"); status != http.StatusOK || p.asked.States != "canceled,deadline,error,lost" {
		t.Errorf("%d, %s; the history was asked for %q", status, body, p.asked.States)
	}
}

func TestClient_asksForTheRunsOfATree(t *testing.T) {
	t.Parallel()
	root := identity.New()
	w := newWorld(t, Config{Runs: &shelf{runs: []journal.Run{{ID: root, State: journal.RunOK}, {ID: identity.New(), State: journal.RunOK}}}})
	if list, err := w.client.Runs(t.Context(), journal.RunQuery{Tree: root, Limit: 2}); err != nil || len(list.Runs) != 1 {
		t.Errorf("got %+v, %v", list, err)
	}
}

func TestClient_readsSeveralPagesForAHighLimit(t *testing.T) {
	t.Parallel()
	all := make([]journal.Run, maxRunsPerPage+3)
	for i := range all {
		all[i] = journal.Run{ID: identity.New(), State: journal.RunOK}
	}
	w := newWorld(t, Config{Runs: &shelf{runs: all}})
	for _, limit := range []int{maxRunsPerPage + 1, 1 << 30} {
		list, err := w.client.Runs(t.Context(), journal.RunQuery{Limit: limit})
		if err != nil || len(list.Runs) != min(limit, len(all)) || list.More != (limit < len(all)) {
			t.Errorf("limit %d: got %d runs, more: %v, %v", limit, len(list.Runs), list.More, err)
		}
	}
}

// A shelf is a history that selects among fixed runs.
type shelf struct {
	past
	runs []journal.Run
}

func (s *shelf) Find(q journal.RunQuery) journal.RunList { return q.Page(slices.Clone(s.runs)) }
