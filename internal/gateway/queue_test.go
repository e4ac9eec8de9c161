package gateway

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const queued = "X-Tandem-Queue: true"

// list returns the runs that a query selects for a client.
func (w *world) list(query string, headers ...string) (list Runs) {
	w.Helper()
	if err := json.Unmarshal([]byte(w.expect(200, "", "GET /v1/runs?"+query, "", headers...)), &list); err != nil {
		w.Fatal(err)
	}
	return list
}

func TestRuns_areQueuedFoundAndCanceledTogether(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	const label = "nuit d'été 100%"
	batch := identity.New().String()
	inBatch := []string{queued, "X-Tandem-Batch: " + batch, "X-Tandem-Label: " + url.PathEscape(label)}
	w.expect(202, `"state":"queued"`, "POST /v1/actors/math/double", "21", queued, as("alice"))
	done := w.detach("double", "4", append(inBatch, as("alice"))...)
	w.expect(200, `"arguments":4,"result":8`, "GET "+done+"?wait=1m", "", as("alice"))
	for _, who := range []string{"alice", "alice", "bob"} {
		w.detach("repeat", "0", append(inBatch, as(who))...)
	}

	first := w.list("limit=3&batch="+batch, as("admin"))
	rest := w.list("limit=3&batch="+batch+"&after="+first.Next.String(), as("admin"))
	if len(first.Runs) != 3 || len(rest.Runs) != 1 || rest.Runs[0].Summary != "4" || rest.Runs[0].Label != label || rest.Next != (identity.UUID{}) {
		t.Errorf("the pages are %+v and %+v", first, rest)
	}
	for query, want := range map[string]int{"label=" + url.QueryEscape(label): 4, "since=1h": 5, "until=1h": 0, "until=2100-01-01T00:00:00+01:00&by=bob": 1} {
		if list := w.list(query, as("observe")); len(list.Runs) != want || slices.ContainsFunc(list.Runs, func(r api.ListedRun) bool { return r.Summary != "" }) {
			t.Errorf("%s: an observer gets %+v, want %d runs", query, list, want)
		}
	}
	if got := w.expect(200, "", "GET "+done, "", as("observe")); strings.Contains(got, "arguments") || strings.Contains(got, "summary") {
		t.Errorf("an observer reads %s", got)
	}

	w.expect(403, "", "DELETE /v1/runs/"+batch, "", as("observe"))
	w.expect(200, `"canceled":2`, "DELETE /v1/runs/"+batch+"?reason=typo", "", as("alice"))
	w.expect(200, `"canceled":0`, "DELETE /v1/runs/"+batch, "", as("alice"))
	testkit.Eventually(w, "the list of canceled runs", func() bool { return len(w.list("state=canceled,error", as("admin")).Runs) == 2 })
	w.expect(200, `"canceled":1`, "DELETE /v1/runs/"+batch, "", as("cancel"))

	for header, want := range map[string]string{
		"X-Tandem-Queue: soon": "neither true nor false", "X-Tandem-Label: 100%": "percent-encode", "X-Tandem-Label: a%0Ab": "one line",
		"X-Tandem-Label: %FF": "UTF-8", "X-Tandem-Batch: night": "not a UUID", "X-Tandem-Unattended: 0": "would end at once",
	} {
		w.expect(400, want, "POST /v1/actors/math/double", "1", as("alice"), header, queued)
	}
	w.expect(400, "only a run", "POST /v1/actors/math/double", "1", as("alice"), "X-Tandem-Label: night")
	w.expect(404, "endpoint-not-found", "POST /v1/actors/math/none", "", as("alice"), queued, "X-Tandem-Deploy-Wait: 0")
	w.expect(404, "no pool of programs", "POST /v1/exec/math", "", as("alice"), queued)
	w.expect(404, "actor-not-found", "POST /v1/actors/none/none", "", as("alice"), queued)
	for _, query := range []string{"state=done", "since=yesterday", "batch=1", "after=1"} {
		w.expect(400, "invalid", "GET /v1/runs?"+query, "", as("alice"))
	}
}

func TestRuns_joinACanceledBatchAndSayWhichRunTheyRepeat(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Insecure: true})
	batch := identity.New().String()
	inBatch := "X-Tandem-Batch: " + batch
	earlier := strings.TrimPrefix(w.detach("repeat", "0", queued, inBatch), pathRuns+"/")
	w.expect(200, `"canceled":1`, "DELETE /v1/runs/"+batch, "")
	for _, mode := range []string{queued, "Prefer: respond-async"} {
		again := w.detach("double", "4", mode, inBatch, "X-Tandem-Repeats: "+earlier)
		w.expect(200, `"state":"ok"`, "GET "+again+"?wait=1m", "")
	}
	testkit.Eventually(w, "two runs that repeat the first", func() bool {
		all := w.list("state=ok&batch=" + batch).Runs
		return len(all) == 2 && all[0].Repeats.String() == earlier && all[1].Repeats.String() == earlier
	})
	w.expect(400, "not a UUID", "POST /v1/actors/math/double", "1", queued, inBatch, "X-Tandem-Repeats: 3f2a91c4")
	w.expect(400, "only a run of a batch", "POST /v1/actors/math/double", "1", queued, "X-Tandem-Repeats: "+earlier)
}

func TestRuns_keyHoldsAtEveryGateway(t *testing.T) {
	t.Parallel()
	cfg := Config{Tokens: people(t)}
	w := newRegistered(t, cfg)
	other := &world{T: t, near: w.node(cluster.Config{Name: "other", Join: w.join})}
	other.serve(cfg)
	for _, mode := range []string{queued, "Prefer: respond-async"} {
		headers := []string{mode, "Idempotency-Key: " + mode, as("alice")}
		w.expect(404, "actor-not-found", "POST /v1/actors/none/none", "", headers...) // This leaves the key free.
		var wg sync.WaitGroup
		var paths [2]string
		for i, through := range []*world{w, other} {
			wg.Go(func() {
				testkit.Eventually(through, "a start", func() bool {
					resp, body := through.do("POST", "/v1/actors/math/double", "21", headers...)
					paths[i] = cmp.Or(resp.Header.Get("Location"), body)
					return resp.StatusCode != 409
				})
			})
		}
		wg.Wait()
		if paths[0] != paths[1] || !strings.HasPrefix(paths[0], pathRuns) {
			t.Errorf("%s: two requests at once have started %q", mode, paths)
		}
		for _, through := range []*world{w, other} {
			if resp, body := through.do("POST", "/v1/actors/math/double", "21", headers...); resp.Header.Get("Location") != paths[0] || resp.Header.Get(headerReplayed) != "true" {
				t.Errorf("%s: a repeated request gets %v, %s", mode, resp.Header, body)
			}
			through.expect(422, "key-reused", "POST /v1/actors/math/double", "22", headers...)
		}
		if bobs := other.detach("double", "21", mode, "Idempotency-Key: "+mode, as("bob")); bobs == paths[0] {
			t.Errorf("%s: bob has got the run of alice", mode)
		}
	}
	if list := w.list("", as("alice")); len(list.Runs) != 2 {
		t.Errorf("alice has the runs %+v", list.Runs)
	}
}

// A node that was cut off still has its queued runs when it is back.
func TestRuns_cancelOfBatchAdmitsRunsThatItCannotReach(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	w := newRegistered(t, Config{Insecure: true})
	batch := identity.New()
	w.detach("repeat", "0", queued, "X-Tandem-Batch: "+batch.String())
	gone := w.node(cluster.Config{Name: "gone", Join: w.join})
	run := journal.Run{ID: identity.New(), By: "anyone", Batch: batch, Node: gone.ID().Node, State: journal.RunQueued, Since: time.Now()}
	_, err := queue.ClientOf(gone.Internal(door.Key{}).Journal()).Ask(t.Context(), &queue.Add{Way: queue.AtNode, Record: journal.RunRecord{Run: run}})
	if err := errors.Join(err, gone.Close()); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(w, "a run on a silent node", func() bool { return len(w.list("state=unknown").Runs) == 1 })
	w.expect(502, "1 runs of batch "+journal.Short(batch)+" were canceled, but others may go on: node gone does not answer; the cancel is kept", "DELETE /v1/runs/"+batch.String(), "")
}
