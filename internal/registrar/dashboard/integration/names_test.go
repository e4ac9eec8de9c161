package integration_test

import (
	"context"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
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
	storeRuns(t, n, run)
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

func TestPage_showsNoInternalNames(t *testing.T) {
	t.Parallel()
	const reason = "my run:exec asked mcp:tools, but nobody listens there" // A user's own words must stay as they are.
	w := newWorld(t, daemon.Config{})
	n := w.node("one")
	for actor, names := range map[string][]string{"mcp:tools": {"announcement"}, "ffmpeg": {"run", "run:exec", "mcp:tools", "pool:watch", "pool:size"}} {
		var endpoints []cluster.Endpoint
		for _, name := range names {
			endpoints = append(endpoints, cluster.Func[int, int](name).Serve(func(_ context.Context, i int) (int, error) { return i, nil }))
		}
		if _, err := n.Spawn(t.Context(), actor, endpoints...); err != nil {
			t.Fatal(err)
		}
	}
	now := time.Now()
	run := journal.Run{
		ID: identity.New(), Actor: identity.ActorID{Name: "ffmpeg", UUID: identity.New(), Node: n.ID().Node}, Endpoint: "run:exec", By: "alice", Node: n.ID().Node,
		State: journal.RunFailed, Reason: reason, Since: now, Begun: now, Ended: now,
	}
	storeRuns(t, n, run)
	p := open(t, w.HTTPURL)
	for path, texts := range map[string][]string{
		"/": {reason, "1 actor"}, "/runs/" + run.ID.String(): {reason}, "/failures": {reason},
		"/machines?name=one": {reason}, "/machines": {"pool:size, run", "1 actor"},
	} {
		p.Go(w.HTTPURL + path)
		p.Shows("main:not(:has([aria-busy]))", texts...)
		p.Until(`!/mcp:|:exec|pool:watch/.test(document.title + document.querySelector("main").innerHTML.replaceAll("` + reason + `", ""))`)
	}
}

func TestPage_plotsTheJobsOfAFunction(t *testing.T) {
	t.Parallel()
	site := withAnswer(t, "/v1/pools", func(r *http.Request) any {
		counts := map[string]httpapi.JobCounts{"": {Ended: 600}, "<b>ocr": {Ended: 30, Failed: 3, RunWaitSeconds: new(25.0)}}
		return httpapi.Pools{Pools: []httpapi.NamedPool{{
			Name: "docs", LastHour: new(counts[""]), Functions: []httpapi.PoolFunction{{Name: "<b>ocr", JobCounts: counts["<b>ocr"]}},
			History: []httpapi.PoolSample{{Time: time.Now(), JobCounts: counts[r.FormValue("function")]}},
		}}}
	})
	p := open(t, site+"/pools?name=docs")
	p.Until(`document.querySelector("#rate .plot")?.ariaLabel.endsWith("at most 3,600")`)
	p.Click("#functions a", "docs/<b>ocr")
	p.Shows(".figures", "30 ended in the last hour", "3 of them failed")
	p.Until(`["rate", "failure-rate", "run-wait"].map((id) => document.querySelector("#" + id + " .plot")?.ariaLabel.split("at most ")[1]).join() === "180,18,25 s"`)
}
