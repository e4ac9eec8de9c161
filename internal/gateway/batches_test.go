package gateway

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// tryBatchRoute has all use a route on a batch of alice, and checks that refused requests have no effect.
func (w *world) tryBatchRoute(route string, all []visitor, may access) {
	w.Helper()
	batch := identity.New().String()
	w.detach("repeat", "0", alice.headers(queued, "X-Tandem-Batch: "+batch)...)
	defer w.expect(200, "", "DELETE /v1/runs/"+batch, "", alice.headers()...)
	method, path, _ := strings.Cut(strings.Replace(route, "{id}", batch, 1), " ")
	if path += "?by=alice"; strings.Contains(path, "/limit") {
		path += "&at_once=1"
	}
	if strings.HasPrefix(path, pathFailures) { // The runs of the other routes must not be retried.
		path += "&function=none"
	}
	path = strings.Replace(path, "/size?by=alice", "/size?size=2", 1)
	for _, v := range all {
		if !may.allows(v) {
			w.expect(map[bool]int{false: 403, true: 401}[v.scope == "unknown"], "", method+" "+path, "", v.headers()...)
		}
	}
	if b := w.batch(batch, alice.headers()...); b.Counts.Open() != 1 || b.Paused || b.AtOnce != 0 || b.Size != 0 {
		w.Errorf("after %s was refused, the batch is %+v", route, b)
	}
	for _, v := range all {
		if may.allows(v) {
			w.expect(200, "", method+" "+path, "", v.headers()...)
		}
	}
}

// batch returns the state of the batch that ref names.
func (w *world) batch(ref string, headers ...string) (b BatchState) {
	w.Helper()
	if err := json.Unmarshal([]byte(w.expect(200, "", "GET "+pathBatches+"/"+ref, "", headers...)), &b); err != nil {
		w.Fatal(err)
	}
	return b
}

// awaitCounts waits until the batch that ref names has these counts, and is free of doubt.
func (w *world) awaitCounts(ref, want string, headers ...string) (b BatchState) {
	w.Helper()
	testkit.Eventually(w, ref+" has "+want, func() bool {
		_, body := w.do("GET", pathBatches+"/"+ref, "", headers...)
		b = BatchState{}
		return json.Unmarshal([]byte(body), &b) == nil && b.Counts.Text() == want && b.Doubt == ""
	})
	return b
}

// inBatch returns the headers that queue a run of who.
func inBatch(batch identity.UUID, label, who string) []string {
	headers := []string{queued, as(who), "X-Tandem-Label: " + url.PathEscape(label)}
	if batch != (identity.UUID{}) {
		headers = append(headers, "X-Tandem-Batch: "+batch.String())
	}
	return headers
}

func TestBatches_areCountedForEachOwner(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	id := identity.New()
	w.detach("double", "1", inBatch(id, "a/b c", "alice")...)
	w.detach("double", "-1", inBatch(id, "a/b c", "alice")...)
	w.detach("repeat", "0", inBatch(id, "a/b c", "bob")...)

	if b := w.awaitCounts(id.String(), "1 running, 1 ok, 1 error", as("observe")); b.Over || b.Total != 3 || b.Done != 2 || b.By != "" || b.State != journal.RunRunning {
		t.Errorf("an observer sees %+v", b)
	}
	for _, ref := range []string{id.String(), journal.Short(id), "a%2Fb%20c"} {
		if b := w.awaitCounts(ref, "1 ok, 1 error", as("alice")); !b.Over || b.ID != id || !b.IsBatch() || b.Label != "a/b c" || b.State != journal.RunFailed {
			t.Errorf("as %s, its owner sees %+v", ref, b)
		}
	}
	w.expect(200, `"total":2`, "GET /v1/batches", "", as("alice"))
	w.expect(200, `"batches":[]`, "GET /v1/batches?label=other", "", as("alice"))
	w.expect(404, "no run of observe has the label", "GET /v1/batches/a%2Fb%20c", "", as("observe"))
	w.expect(200, `"total":1`, "GET /v1/batches/a%2Fb%20c?by=bob", "", as("observe"))
	w.expect(404, lookup.CodeBatchNotFound, "GET /v1/batches/"+id.String()+"?kind=label", "", as("alice"))
	w.expect(400, "not an id", "GET /v1/batches/night?kind=id", "", as("alice"))
	w.expect(400, "one line", "GET /v1/batches/a%0Ab", "", as("alice"))
}

func TestBatches_aCancelByLabelReachesOnlyWhatIsMeant(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	first, second := identity.New(), identity.New()
	for _, headers := range [][]string{
		inBatch(first, "night", "admin"), inBatch(first, "night", "bob"), inBatch(identity.UUID{}, "loose", "admin"),
		inBatch(second, "night", "admin"), inBatch(second, "day", "admin"), inBatch(identity.UUID{}, "loose", "bob"),
	} {
		w.detach("repeat", "0", headers...)
	}
	for _, ref := range []string{first.String(), second.String()} {
		w.awaitCounts(ref, "2 running", as("observe"))
	}
	w.awaitCounts("loose", "1 running", as("admin"))
	w.expect(409, fmt.Sprintf("%v, %v", second, first), "DELETE /v1/batches/night", "", as("admin"))
	w.expect(400, "only a whole batch", "POST /v1/batches/day/pause", "", as("admin"))
	w.expect(200, `"canceled":1`, "DELETE /v1/batches/day", "", as("admin"))
	w.awaitCounts(second.String(), "1 running, 1 canceled", as("admin"))
	w.expect(200, `"canceled":1`, "DELETE /v1/batches/"+second.String(), "", as("admin"))
	w.awaitCounts(second.String(), "2 canceled", as("admin"))

	w.expect(200, `"canceled":1`, "DELETE /v1/batches/night", "", as("admin"))
	w.awaitCounts(first.String(), "1 running, 1 canceled", as("observe"))
	w.awaitCounts(first.String(), "1 canceled", as("admin"))
	w.expect(200, `"canceled":1`, "DELETE /v1/batches/"+first.String(), "", as("admin")) // The id also reaches the run of bob.
	w.expect(200, `"canceled":1`, "DELETE /v1/batches/loose", "", as("admin"))
	w.awaitCounts("loose", "1 running", as("bob"))
}

func TestBatches_haveASizeForEachOwner(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	id := identity.New()
	size := "POST /v1/batches/" + id.String() + "/size?size="
	w.detach("double", "1", inBatch(id, "x", "alice")...)
	w.awaitCounts(id.String(), "1 ok", as("alice"))
	w.expect(200, "", size+"3&stopped=true", "", as("alice"))
	w.expect(200, "", size+"1", "", as("bob"))
	if b := w.batch("x", as("alice")); b.Size != 3 || b.Missing != 2 || !b.Over || b.State != journal.RunUnknown {
		t.Errorf("with one of three runs: %+v", b)
	}
	w.expect(200, "", size+"1", "", as("alice"))
	if b := w.batch("x", as("alice")); b.Missing != 0 || b.State != journal.RunOK {
		t.Errorf("with a lower size: %+v", b)
	}
	w.expect(422, "", size+"-1", "", as("alice"))
	w.expect(400, "whole id", "POST /v1/batches/x/size?size=1", "", as("alice"))
}
