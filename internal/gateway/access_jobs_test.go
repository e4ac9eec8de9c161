package gateway

import (
	"path"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const inAnHour = "X-Tandem-Delay: 1h"

// A jobVisitor is a job that asks for alice's work at the actor math.
type jobVisitor struct {
	owner, calls string // The settings of its pool.
	caller       string
}

// alicesJob has the rights of alice in routeAccess. Each of the other jobs lacks one condition for that.
var alicesJob = jobVisitor{"alice", "math", "alice"}

func TestLongAccess_everyRouteWithEveryKindOfJob(t *testing.T) {
	testkit.Long(t)
	slow(t)
	w := newRegistered(t, Config{Tokens: people(t)})
	l := w.serveLender(pool.Config{Name: "lender", Workers: 1})
	w.awaitDenial() // Until then, the id of another owner's batch gets status 502.
	for _, v := range []jobVisitor{{"", "math", "alice"}, {"bob", "math", "alice"}, {"alice", "math", "bob"}, {"bob", "math", "bob"}, {"alice", "other", "alice"}, alicesJob} {
		l.cfg.Owner, l.cfg.Calls = v.owner, []string{v.calls}
		if _, err := l.pool.Reload(testkit.Soon(t), l.cfg, nil); err != nil {
			t.Fatal(err)
		}
		b := l.borrow("", as(v.caller))
		for route, access := range routeAccess {
			switch route {
			case "POST /v1/actors/{name}/{endpoint}", "POST /v1/exec/{name}", "POST /v1/contexts": // All jobs start work; see TestForJobs.
				continue
			case "GET /livez", "GET /readyz": // Probes need no rights, and the document has no refusal for them.
				continue
			case "POST /mcp": // The gateway for jobs has no tools.
				access.owner = ""
			}
			if access.allows(alice) {
				w.tryAsJob(b, v, route)
			} else {
				b.expect(403, "", strings.Replace(route, "{name}", "math", 1), "", b.auth)
			}
		}
		b.finish("return")
	}
}

// tryAsJob has b use a route on fresh work of alice. Only alicesJob may see or change that work.
func (w *world) tryAsJob(b *borrowed, v jobVisitor, route string) {
	w.Helper()
	web := []string{as("alice"), "X-Tandem-For: web"} // The cancel of alice/web spares b.
	batch := identity.New().String()
	w.expect(200, "", "PUT /v1/schedules/s", yearly, web...)
	defer w.do("DELETE", "/v1/schedules/s", "", web...)
	run := w.detach("double", "1", append(web, inAnHour, "X-Tandem-Batch: "+batch)...)
	defer w.expect(200, "", "DELETE "+run, "", web...)
	id := path.Base(run)
	switch {
	case strings.Contains(route, pathBatches):
		id = batch
	case strings.Contains(route, pathContexts):
		stream := w.open("/v1/actors/math/repeat", "0", web...)
		defer stream.resp.Body.Close()
		id = stream.nextEvent().Context
	case strings.HasSuffix(route, "/messages"):
		id = path.Base(w.detach("repeat", "0", web...))
		defer w.expect(200, "", "DELETE /v1/runs/"+id, "", web...)
	}
	method, target, _ := strings.Cut(strings.NewReplacer("{id}", id, "{name}", "s").Replace(route), " ")
	query, body, success := requestOfRoute(route)
	resp, got := b.do(method, target+query, body, b.auth)
	isList := !strings.Contains(route, "{")
	if v == alicesJob {
		showsWork := isList && method == "GET" && target != pathFailures
		if resp.StatusCode != success || showsWork && !strings.Contains(got, "math") {
			w.Errorf("%s by %v: %s, %s", route, v, resp.Status, got)
		}
		return
	}
	isRefused := resp.StatusCode == 403 || resp.StatusCode == 404
	makesOwn := v.caller == "bob" && (method == "PUT" || strings.HasSuffix(route, "/size"))
	showsNothing := isList && resp.StatusCode == 200 && !strings.Contains(got, "math")
	if !isRefused && !makesOwn && !showsNothing {
		w.Errorf("%s by %v: %s, %s", route, v, resp.Status, got)
	}
	if v.owner != v.caller && !strings.Contains(got, "App(owner=NAME)") {
		w.Errorf("%s by %v does not name the option: %s", route, v, got)
	}
	w.expect(200, `"paused":false`, "GET /v1/schedules", "", web...)
	if now := w.batch(batch, web...); now.Counts.Open() != 1 || now.Paused || now.AtOnce+now.Size != 0 {
		w.Errorf("after %s by %v, the batch is %+v", route, v, now)
	}
}

// requestOfRoute returns what a request for the work of tryAsJob needs, and its status if it is allowed.
func requestOfRoute(route string) (query, body string, success int) {
	switch {
	case strings.HasPrefix(route, "PUT"):
		return "", yearly, 200
	case strings.HasSuffix(route, "/messages"):
		return "", "1", 200
	case route == "POST /v1/runs/{id}/retry":
		return "", "", 400 // The run has not ended.
	case route == "DELETE /v1/contexts":
		return "?by=alice/web", "", 200
	case strings.HasSuffix(route, "/events"):
		return "?follow=false", "", 200
	case strings.HasSuffix(route, "/size"):
		return "?size=2", "", 200
	case strings.HasSuffix(route, "/limit"):
		return "?by=alice&at_once=1", "", 200
	case strings.Contains(route, "{id}"):
		return "", "", 200
	}
	return "?by=alice", "", 200
}
