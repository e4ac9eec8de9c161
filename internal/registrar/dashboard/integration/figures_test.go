package integration_test

import (
	"flag"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

var manyRuns = flag.Int("runs", 18_000, "how many runs the batch of TestLongRoutes has")

// With -runs 100000 -v, this shows how long the routes take. Times depend on the machine, so it does not assert them.
func TestLongRoutes_countAndSearchALargeBatch(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	o, users := newOffice(t, justAlice)
	alice := users["alice"]
	batch := identity.New()
	total := *manyRuns
	began := time.Now()
	var run journal.Run
	var runs []journal.Run
	for i := range total {
		run = journal.Run{
			ID: identity.New(), Actor: identity.ActorID{Name: "player", UUID: batch, Node: o.node.ID().Node}, Endpoint: "play", By: "alice", Batch: batch,
			Since: began, Begun: began, Ended: time.Now(), State: journal.RunOK, Label: "night", Summary: fmt.Sprintf("-i clip-%d.mov", i),
		}
		if i%10 == 0 {
			run.State, run.Reason = journal.RunFailed, fmt.Sprintf("player@one: no frame %d in /in/clip-%d.mov", i, i)
		}
		runs = append(runs, run)
		if i%1000 == 999 || i == total-1 {
			storeRuns(t, o.node, runs...)
			runs = nil
		}
	}
	alice.expect("dashboard/runs/"+identity.New().String(), "", http.StatusNotFound) // This waits until the registrar has no doubt.
	for path, want := range map[string]string{
		"runs": run.ID.String(), "runs?state=failed&batch=" + batch.String(): "no frame", "runs?text=nothing": `"runs":[]`,
		"runs/" + journal.Short(run.ID): run.ID.String(), "runs/" + run.ID.String() + "/log": `"over":true`, "work": `"jobs":[]`,
		"explain/" + batch.String(): `"of":"batch"`, "batches": fmt.Sprintf(`"total":%d`, total),
		"batches/" + batch.String(): fmt.Sprintf(`"error":"no frame <n> in <path>","count":%d`, (total+9)/10),
	} {
		began := time.Now()
		var tabs sync.WaitGroup
		for range 10 {
			tabs.Go(func() { alice.expect("dashboard/"+path, "", http.StatusOK) })
		}
		tabs.Wait()
		t.Logf("ten tabs at %.24s: %v", path, time.Since(began).Round(time.Millisecond))
		alice.await("dashboard/"+path, want)
		t.Logf("  complete after %v", time.Since(began).Round(time.Millisecond))
	}
}
