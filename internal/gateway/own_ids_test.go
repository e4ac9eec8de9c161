package gateway

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/testkit"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

// withLogins returns a world in which alice, bob and carol have the scopes of a login.
func withLogins(t *testing.T) *world {
	t.Helper()
	dir, text := t.TempDir(), "call,observe alice~S\ncall,observe bob~S\ncall,observe carol~S\n"
	if err := os.WriteFile(filepath.Join(dir, tokens.Tokens), []byte(strings.ReplaceAll(text, "S", secret)), 0o600); err != nil {
		t.Fatal(err)
	}
	set, err := tokens.OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	w := newRegistered(t, Config{Tokens: set})
	testkit.Eventually(t, "a list without a doubt", func() bool { return w.list("", as("alice")).Doubt == "" })
	return w
}

func TestOwnIDs_anotherOwnerChangesNoBatch(t *testing.T) {
	t.Parallel()
	w, batch := withLogins(t), identity.New()
	id := batch.String()
	in, route := "X-Tandem-Batch: "+id, pathBatches+"/"+id
	w.expect(200, "", "POST "+route+"/size?size=1", "", as("alice"))
	w.detach("repeat", "0", as("bob"), "X-Tandem-Run: "+id)
	w.detach("double", "-1", as("bob"), in, queued)
	w.expect(404, lookup.CodeBatchNotFound, "GET "+route, "", as("alice"))

	w.detach("double", "1", as("alice"), in, queued)
	w.detach("repeat", "0", as("bob"), in)
	w.detach("double", "1", as("bob"), in, "X-Tandem-Delay: 30d")
	w.expect(200, "", "POST "+route+"/size?size=99", "", as("bob"))
	w.expect(200, "", "POST "+route+"/pause", "", as("bob"))
	w.expect(200, "", "POST "+route+"/retry", "", as("bob"))
	for _, ref := range []string{id, journal.Short(batch)} {
		if b := w.awaitCounts(ref, "1 ok", as("alice")); !b.Over || b.State != journal.RunOK || b.Size != 1 {
			t.Errorf("as %s, her batch is %+v", ref, b)
		}
	}
	for _, request := range []string{"GET /v1/batches", "GET /v1/runs?batch=" + id, "GET " + pathExplain + id, "DELETE /v1/runs/" + id} {
		w.lacks(w.expect(200, "alice", request, "", as("alice")), "bob")
	}
	w.expect(200, `"runs":[]`, "GET /v1/runs?active=true&batch="+id, "", as("alice"))
	w.expect(200, `"total":3`, "GET "+route+"?by=bob", "", as("alice"))
	w.expect(200, `"total":4`, "GET "+route, "", as("carol"))
}

func TestOwnIDs_anotherOwnerHidesNoRun(t *testing.T) {
	t.Parallel()
	w := withLogins(t)
	id := path.Base(w.detach("repeat", "0", as("alice"), queued))
	short := id[28:]
	w.detach("repeat", "0", as("bob"), "X-Tandem-Batch: "+id, "X-Tandem-Run: "+identity.New().String()[:28]+short)
	w.expect(200, `"runs":[]`, "GET /v1/runs?batch="+id, "", as("alice")) // Or tandem wait would wait for that batch.
	for _, request := range []string{"GET /v1/runs/", "GET " + pathExplain, "DELETE /v1/runs/"} {
		w.lacks(w.expect(200, id, request+short, "", as("alice")), "bob")
	}
}

func TestOwnIDs_anotherOwnerHidesNoCall(t *testing.T) {
	t.Parallel()
	w := withLogins(t)
	w.do("POST", "/v1/actors/math/double", "-1", as("alice"))
	var calls []api.ListedRun
	testkit.Eventually(t, "the failed call", func() bool {
		calls = w.list("calls=true", as("alice")).Runs
		return len(calls) > 0
	})
	failed, running := calls[0].ID.String(), w.serveMiddle()().request
	for _, id := range []string{failed, running} {
		for _, mode := range []string{queued, "Prefer: respond-async"} {
			w.expect(422, "id-reused", "POST /v1/actors/math/double?run="+id, "1", as("bob"), mode)
		}
	}
	w.detach("repeat", "0", as("bob"), "X-Tandem-Batch: "+failed, "X-Tandem-Run: "+identity.New().String()[:28]+failed[28:])
	for _, id := range []string{failed, failed[28:]} {
		w.expect(200, `"call":true`, "GET /v1/runs/"+id+"?calls=true", "", as("alice"))
		w.lacks(w.expect(200, "alice", "GET "+pathExplain+id, "", as("alice")), "bob")
	}
}

func TestOwnIDs_anotherOwnerPreventsNoCancelAtAnotherGateway(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	other := &world{T: t, near: w.node(cluster.Config{Name: "other", Join: w.join})}
	other.serve(Config{Tokens: people(t)})
	call := w.open("/v1/actors/math/repeat", "0", as("alice"))
	call.nextEvent()
	run := other.detach("repeat", "0", as("bob"), "X-Tandem-Run: "+call.id)
	other.expect(200, "alice", "DELETE /v1/contexts/"+call.id, "", as("alice"))
	other.expect(200, `"state":"running"`, "GET "+run, "", as("bob"))
}
