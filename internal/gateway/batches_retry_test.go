package gateway

import (
	"encoding/json"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestRetry_queuesNoJobTwice(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	id := identity.New()
	for range 5 {
		w.detach("wait", `"a"`, inBatch(id, "night", "alice")...)
	}
	w.awaitCounts("night", "5 running", as("alice"))
	w.expect(200, `"canceled":5`, "DELETE /v1/batches/"+id.String(), "", as("alice"))
	w.awaitCounts("night", "5 canceled", as("alice"))
	w.expect(400, "dryrun", "POST /v1/batches/night/retry", `{"also": ["canceled"], "dryrun": true}`, as("alice"))
	w.expect(400, "not one of", "POST /v1/batches/night/retry", `{"also": ["ok"]}`, as("alice"))
	w.expect(200, `"queued":0,"repeated":0,"left_out":{"canceled":5}`, "POST /v1/batches/night/retry", "", as("alice"))

	var wg sync.WaitGroup
	var sum atomic.Int64
	for _, who := range []string{"alice", "alice", "admin"} {
		wg.Go(func() {
			var answer RetriedBatch
			_ = json.Unmarshal([]byte(w.expect(200, `"skipped":0`, "POST /v1/batches/"+id.String()+"/retry", `{"also": ["canceled"]}`, as(who))), &answer)
			sum.Add(int64(answer.Queued))
		})
	}
	wg.Wait()
	if b := w.awaitCounts("night", "5 running", as("alice")); b.Repeated != 5 || sum.Load() < 5 || len(w.list("", as("admin")).Runs) != 10 {
		t.Errorf("%d runs were queued, and the batch is %+v", sum.Load(), b)
	}
}

func TestRetry_leavesOutARunThatWasSentInput(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	run := w.detach("repeat", "0", inBatch(identity.New(), "night", "alice")...)
	w.expect(200, "", "POST "+run+"/messages", `"fail"`, as("alice"))
	w.awaitCounts("night", "1 error", as("alice"))
	w.expect(200, "input", "POST /v1/batches/night/retry", "", as("alice"))
	w.expect(200, `"queued":1`, "POST /v1/batches/night/retry", `{"no_input": true}`, as("alice"))
	w.awaitCounts("night", "1 ok", as("alice"))
}

func TestLongBatches_areCountedAtTheRegistrar(t *testing.T) {
	total := 5000 * testkit.Long(t)
	t.Parallel()
	w := newRegistered(t, Config{})
	id := identity.New()
	ends := make([]journal.RunRecord, total)
	for i := range ends {
		now := time.Now()
		ends[i].Run = journal.Run{ID: identity.New(), Batch: id, Label: "night", By: "anyone", State: journal.RunOK, Since: now, Ended: now}
	}
	if _, err := queue.ClientOf(w.far.Internal(door.Key{}).Journal()).StoreEnds(t.Context(), w.far.ID().Node, ends, nil); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "no doubt is left", func() bool { return w.list("limit=1").Doubt == "" })
	for _, ref := range []string{id.String(), "night"} {
		begun := time.Now()
		if b := w.batch(ref); b.Counts.OK != total || !b.Over || b.State != journal.RunOK {
			t.Errorf("of %d runs, %s has %+v", total, ref, b)
		}
		t.Logf("%d runs are counted by %s in %v", total, ref, time.Since(begun))
	}
}
