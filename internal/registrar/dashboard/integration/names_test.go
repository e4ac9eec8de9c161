package integration_test

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/journal"
)

func TestPage_showsAndFindsKeysAsPeopleWroteThem(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{})
	const entity, shown = "entity:room:alice%2Fcaf%C3%A9", "entity:room:alice/café"
	n := w.node("one", entity, "kind:room")
	now := time.Now()
	run := journal.Run{
		ID: identity.New(), Actor: identity.ActorID{Name: entity, UUID: identity.New(), Node: n.ID().Node}, Endpoint: "say", By: "alice", Node: n.ID().Node,
		State: journal.RunFailed, Reason: entity + "@one: " + entity + "@two: closed", Since: now, Begun: now, Ended: now,
	}
	n.Journal().Report(journal.RunRecord{Run: run})
	p := open(t, w.HTTPURL)
	for path, selector := range map[string]string{
		"/": "#failures", "/runs/" + run.ID.String(): "h1", "/runs?q=" + url.QueryEscape(shown+"/say"): "#run-list",
		"/nodes?filter=" + url.QueryEscape(shown): "#rows", "/pools?name=kind:room&function=say": "#runs",
	} {
		p.Go(w.HTTPURL + path)
		p.Shows(selector, shown)
		p.Until(`!/kind:|%2F/.test(document.title + document.querySelector("main").textContent)`)
	}
}

func TestPage_plotsTheJobsOfAFunction(t *testing.T) {
	t.Parallel()
	site := withAnswer(t, "/v1/pools", func(r *http.Request) any {
		counts := map[string]httpapi.JobCounts{"": {Ended: 600}, "<b>ocr": {Ended: 30, Failed: 3, RunWaitSeconds: new(25.0)}}
		return httpapi.Pools{Pools: []httpapi.NamedPool{{
			Name: "docs", Functions: []httpapi.PoolFunction{{Name: "<b>ocr", JobCounts: counts["<b>ocr"]}},
			History: []httpapi.PoolSample{{Time: time.Now(), JobCounts: counts[r.FormValue("function")]}},
		}}}
	})
	p := open(t, site+"/pools?name=docs")
	p.Until(`document.querySelector("#rate .plot")?.ariaLabel.endsWith("at most 3,600")`)
	p.Click("#functions a", "docs/<b>ocr")
	p.Shows(".figures", "30 ended in a worker in the last hour", "3 of them failed")
	p.Until(`["rate", "failure-rate", "run-wait"].map((id) => document.querySelector("#" + id + " .plot")?.ariaLabel.split("at most ")[1]).join() === "180,18,25 s"`)
}
