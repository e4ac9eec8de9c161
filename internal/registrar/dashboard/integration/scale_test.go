package integration_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
)

// Each page is complete and small with 100,000 runs and 200 nodes, also while ten tabs are open. The log says how long
// each takes, from the start of its navigation.
func TestLongPage_largeCluster(t *testing.T) {
	testkit.Long(t)
	const (
		nodes      = 200
		runsOfEach = 500
		batchSize  = 20_000
	)
	w := newWorld(t, daemon.Config{})
	var batch, failed identity.UUID
	for i := range nodes {
		n := w.node(fmt.Sprintf("gpu-%d", i), "model", "render")
		actor := identity.ActorID{Name: "model", UUID: identity.New(), Node: n.ID().Node}
		t.Cleanup(n.Internal(door.Key{}).Journal().AddPool(actor.UUID, func() journal.Pool { return journal.Pool{Actor: actor, Workers: 8, Idle: 8} }, noWork))
		if i*runsOfEach%batchSize == 0 {
			batch = identity.New()
		}
		var runs []journal.Run
		for k := range runsOfEach {
			now := time.Now()
			run := journal.Run{
				ID: identity.New(), Actor: actor, Endpoint: "embed", By: "alice", Node: actor.Node, Batch: batch, Label: "night",
				State: journal.RunOK, Since: now, Begun: now, Ended: now, Summary: fmt.Sprintf("page-%d-%d", i, k),
			}
			if k%50 == 0 {
				run.State = journal.RunFailed
				run.Reason = fmt.Sprintf("page %d is empty", k)
				failed = run.ID
			}
			runs = append(runs, run)
		}
		storeRuns(t, n, runs...)
	}
	p := open(t, w.HTTPURL+"/batches")
	p.Until(`document.querySelector("#batches")?.textContent.split("20,000 of 20,000").length === 6`)
	visit := func(tabs int) {
		for _, page := range [][3]string{
			{"/", "main:not(:has([aria-busy])) #total-nodes", "200"},
			{"/runs", "#run-list", "100 runs"},
			{"/runs?state=canceled", "#run-list", "No run matches"},
			{"/runs?q=page-190-77", "#run-list", "1 run"},
			{"/runs/" + failed.String(), "#failure", "page 450 is empty"},
			{"/batches", "#batches", "400 runs"},
			{"/batches/" + batch.String(), "#failures", "400 runs"},
			{"/pools", "#pools", "0 of 1,600"},
			{"/pools?name=model", "#pool-list", "gpu-199"},
			{"/pools?name=model&function=embed", "main:has(#rate) #runs", "page-199"},
			{"/pools?name=model&function=quiet", "main:has(#rate) #runs", "There is none"},
			{"/runs?within=1h&state=error", "#run-list", "100 runs"},
			{"/failures", "#failures summary", "page <n> is empty"},
			{"/machines?name=gpu-199", "#rates", "10 of 500"},
			{"/schedules", "#schedules", "no schedule"},
			{"/nodes", "main:has(#rows) #nodes", "gpu-199"},
		} {
			p.Go(w.HTTPURL + page[0])
			p.Shows(page[1], page[2])
			t.Logf("%d tabs: %4.0f ms for %s", tabs, browser.Eval[float64](p, "performance.now()"), page[0])
			if n := browser.Eval[int](p, `document.querySelectorAll("*").length`); n > 5000 {
				t.Errorf("%s has %d elements", page[0], n)
			}
		}
	}
	visit(1)
	var others []*browser.Page
	for range 9 {
		other := p.NewTab(w.HTTPURL)
		other.Shows("main:not(:has([aria-busy])) #total-nodes", "200")
		others = append(others, other)
	}
	visit(10)
	w.node("one more", "render")
	for _, other := range others {
		other.Shows("#total-nodes", "201")
	}
}
