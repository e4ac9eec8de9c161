package integration_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// hasOnlyText checks that no text of a user has become an element, turned its neighbors around, or widened the page.
func hasOnlyText(p *browser.Page) {
	p.Helper()
	p.Counts("main :is(img, script, b, u)", 0)
	p.Until(`!/[\u001b\u202e]/.test(document.querySelector("main").textContent) && document.documentElement.scrollWidth <= innerWidth`)
}

// The names have the characters of markup and of URLs, so each click also proves that a link keeps them.
func TestFailuresPage_filtersByClickAndShowsNamesAsText(t *testing.T) {
	t.Parallel()
	const (
		machine  = `"><u>gpu&by=x#`
		function = "<b>resize+%41"
		cause    = "<img src=x onerror=alert()>"
	)
	w := newWorld(t, daemon.Config{})
	broken, healthy := w.node(machine, "img"), w.node("healthy", "img")
	report := func(times int, n *cluster.Node, endpoint, state, reason string) {
		run := journal.Run{
			Actor: identity.ActorID{Name: "img", UUID: identity.New(), Node: n.ID().Node}, Endpoint: endpoint, By: "alice", Node: n.ID().Node,
			State: state, Reason: reason, Since: time.Now(), Begun: time.Now(), Ended: time.Now(),
		}
		for range times {
			run.ID = identity.New()
			storeRuns(t, n, run)
		}
	}
	report(55, healthy, function, journal.RunOK, "")
	report(1, healthy, "crop", journal.RunFailed, "too small")
	report(15, broken, function, journal.RunFailed, cause+"\x1b\u202e"+strings.Repeat("w", 200))
	report(2, broken, function, journal.RunFailed, "no disk")

	p := open(t, w.HTTPURL)
	defer p.Keep()
	p.Look(390, 900, "light")
	p.Shows("#attention p", "Machine "+machine, function, "17 of 17", "0 of 55")
	hasOnlyText(p)
	p.Click("#attention a", machine)
	p.Shows("#rates tr", machine, "17 of 17")
	p.Shows("#rates tr", "healthy", "0 of 55")
	p.Shows("#failures summary", "15 runs", cause, "img/"+function+" on "+machine)
	p.Counts("#failures button", 0) // This dashboard is read-only.
	hasOnlyText(p)

	for _, step := range []struct {
		selector, text string
		groups         int // It differs from step to step, so that the previous page cannot pass.
	}{
		{"#menu a", "Failures", 3},
		{"#failures a", "Only this machine", 2},
		{"#failures a", "Only this group", 1},
		{"#filters a", "Group", 2},
		{"#filters a", machine, 3},
		{"#rates a", "healthy", 1},
		{"#filters a", "healthy", 3},
		{"#rates a", function, 2},
	} {
		p.Click(step.selector, step.text)
		p.Counts("#failures details", step.groups)
		hasOnlyText(p)
	}
	p.Click("#rates a", machine)
	p.Shows("#filters", machine, function)
	p.Click("#failures a", "Show as a list")
	p.Counts("#run-list tbody tr", 17)
}

func TestFailuresPage_showsAndRetriesOnlyTheOwnersGroups(t *testing.T) {
	t.Parallel()
	o, users := newOffice(t, map[string][]keys.Scope{"alice": {keys.Call}, "robert": {keys.Call}})
	var hers string
	for _, by := range []string{"robert", "alice"} {
		o.run(by, identity.New(), identity.UUID{}, script{Fail: "no disk"})
		hers = o.run(by, identity.New(), identity.UUID{}, script{Fail: "secret of " + by})
		users[by].await("dashboard/failures", "secret of "+by)
	}
	p := open(t, o.HTTPURL+"/failures?by=robert")
	p.Type(users["alice"].token+kb.Enter, "input[name=token]")
	p.Shows(".problem", "only with the work of alice")
	p.Click("#filters a", "robert")
	p.Shows("#failures summary", "1 run", "secret of alice")
	p.Shows("#failures summary", "1 run", "no disk")
	p.Shows("#rates", "2 of 2")
	p.Lacks("main", "robert")

	p.Click("#failures button", "Retry all")
	p.Click("#repeat-submit")
	p.Shows("#outcome", "Queued 2 runs again.")
	p.Click("#menu a", "Runs")
	p.Shows(`#run-list tr[data-key="`+hers+`"]`, "retried as")
	p.Shows("#run-list tr", "retry of "+hers[len(hers)-8:])
	if his := read[struct{ Runs []journal.Run }](users["robert"], "dashboard/runs").Runs; len(his) != 2 {
		t.Errorf("robert has %d runs after her retry, want 2", len(his))
	}
}

func TestFailuresPage_leadsToAFailingScheduleAndSaysWhatIsMissing(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	const schedule = "<b>nightly&by=x"
	p := open(t, withAnswers(t, map[string]func(*http.Request) any{
		"/dashboard/me": func(*http.Request) any { return object{"now": time.Now(), "may_repeat": "all"} },
		"/dashboard/attention": func(*http.Request) any {
			return object{"attention": []object{{"kind": "schedule", "schedule": schedule, "owner": "alice", "text": "its last 20 runs failed"}}, "doubt": "a copy is behind"}
		},
		"/dashboard/failures": func(r *http.Request) any {
			group := object{"id": "1", "pool": "sh", "state": "lost", "error": r.FormValue("schedule") + " of " + r.FormValue("by"), "count": 20, "retryable": 20}
			return object{"groups": []object{group}, "others": 7, "doubt": "a copy is behind"}
		},
		"/dashboard/failures/retry": func(*http.Request) any {
			return object{"queued": 19, "left_out": object{"lost": 1}, "doubt": "a copy is behind"}
		},
	}))
	p.Shows("#attention p", "Schedule "+schedule+": its last 20 runs failed.")
	p.Shows("main", "may go unnoticed. A copy is behind.")
	hasOnlyText(p)
	p.Click("#attention a", schedule)
	p.Shows("#failures", schedule+" of alice", "Some may be missing. A copy is behind.", "leave out 7 failures")
	hasOnlyText(p)
	p.Click("#failures button", "Retry this group")
	p.Shows("#repeat", "Lost runs may have done some or all of their work.")
	p.Click("#repeat-submit")
	p.Shows("#repeat-error", "Queued 19 runs again. Left out 1 lost run. Some may be left. A copy is behind.")
}
