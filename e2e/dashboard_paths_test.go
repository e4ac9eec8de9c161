//go:build unix

package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
)

// failCall has who call a function that fails, and returns the path of the page to which the error links.
func (s *studio) failCall(who string, arg any) string {
	s.Helper()
	body, err := json.Marshal(arg)
	s.check(err)
	_, text := s.answer(who, http.MethodPost, s.url+"/v1/actors/model/embed", string(body))
	var problem struct{ Link string }
	s.check(json.Unmarshal([]byte(text), &problem))
	path, ok := strings.CutPrefix(problem.Link, s.registrar.HTTP+"/")
	if !ok {
		s.Fatalf("the error has no link to the dashboard: %s", text)
	}
	return path
}

// family queues a run of alice with a child that goes on, and a grandchild that fails until the file mended exists.
func (s *studio) family() (root string) {
	s.Helper()
	s.write("child.sh", `$NODE exec model/embed --as alice --queue --retries 1 --retry-delay 10ms --json '{"page": 7, "model": "broken"}'; sleep 1000`)
	return s.queue("alice", "exec/steps", map[string]any{"args": []string{"$NODE exec steps --as alice --queue -- 'sh " + s.path("child.sh") + "'; sleep 1000"}})
}

func TestDashboard_leadsFromAFailedCallToItsTracebackAndLog(t *testing.T) {
	t.Parallel()
	s := newStudio(t)
	path := s.failCall("alice", map[string]any{"page": "<i>7</i>", "model": "large"})
	p := s.logIn("alice", path)
	p.Shows("h1", "model/embed")
	p.Shows("#failure .verdict", "KeyError: 'large'")
	p.Shows("#failure pre", "in look_up")
	p.Shows("#run-output", "reading page <i>7</i>")
	p.Shows("#run-facts", "Caller", "alice")
	if saved := browser.Eval[string](p, `fetch(document.querySelector("#log a").href).then((answer) => answer.text())`); saved != "reading page <i>7</i>\n" {
		t.Errorf("the saved log is %q", saved)
	}
	p.Counts(".heading button", 1) // Only its caller can repeat a call.

	p.Click("#menu a", "Overview")
	p.Shows("#total-failed", "1")
	p.Click(".figures a", "failed")
	p.Shows("#run-list tr", "call", "model/embed", "KeyError")

	s.failCall("agents", map[string]any{"page": 8, "model": "large"})
	other := s.logIn("bob", "runs?q=KeyError")
	other.Counts("#run-list tbody tr", 2)
	p = s.logIn("alice", "runs?q=KeyError")
	p.Counts("#run-list tbody tr", 1)
	p.Click("#menu a", "Overview")
	p.Until(`document.querySelector("#total-failed")?.textContent === "1"`)
}

func TestDashboard_leadsFromAWaitingRunToItsCause(t *testing.T) {
	t.Parallel()
	s := newStudio(t)
	slow := map[string]any{"page": 1, "model": "slow"}
	first := s.queue("alice", "actors/model/embed", slow, "X-Tandem-Group: deploy")
	grouped := s.queue("alice", "actors/model/embed", slow, "X-Tandem-Group: deploy")
	s.queue("alice", "actors/model/embed", slow)
	busy := s.queue("alice", "actors/model/embed", slow)
	after := s.queue("alice", "actors/model/embed", slow, "X-Tandem-After: "+busy)
	batch := identity.New().String()
	paused := s.queue("alice", "actors/model/embed", slow, "X-Tandem-Batch: "+batch)
	if status, text := s.answer("alice", http.MethodPost, s.url+"/v1/batches/"+batch+"/pause", ""); status != http.StatusOK {
		t.Fatal(text)
	}

	p := s.logIn("bob", "runs/"+grouped)
	p.Shows("#waits .verdict", "group")
	p.Click("#waits a", first[len(first)-8:])
	p.Shows(".heading", first[len(first)-8:], "running")
	p.Shows("#run-output", "reading page 1") // The function has not ended.

	p.Go(s.site + "runs/" + after)
	p.Click("#waits a", busy[len(busy)-8:])
	p.Shows("#waits .verdict", "busy")
	p.Click("#waits a", "model")
	p.Shows(".figures", "2 of 2 workers busy")

	p.Go(s.site + "runs/" + paused)
	p.Shows("#waits .verdict", "paused")
	p.Click("#waits a", batch[len(batch)-8:])
	p.Shows(".heading .badge", "paused")
}

func TestDashboard_leadsFromAParentToAFailedGrandchildAndItsRetry(t *testing.T) {
	t.Parallel()
	s := newStudio(t)
	root := s.family()
	p := s.logIn("alice", "runs/"+root)
	p.Shows("h1", "steps", "exec steps")
	p.Shows("#tree tbody tr:nth-child(3)", "failed", "ValueError: page 7 of the document is empty")
	p.Click("#tree tbody tr:nth-child(3) a")
	p.Shows("#failure .verdict", "ValueError")
	p.Counts("#attempts tbody tr", 2)
	if saved := browser.Eval[string](p, `fetch(document.querySelector("#attempts a[download]").href).then((answer) => answer.text())`); saved != "reading page 7\n" {
		t.Errorf("the log of the first attempt is %q", saved)
	}
	p.Click("#attempts a", "Show")
	p.Shows("#attempt-failure", "Why attempt 1 failed", "ValueError")
	p.Shows("#log", "Log of attempt 1", "reading page 7")

	s.write("mended", "")
	p.Click(".heading button", "Retry")
	p.Click("#retry-submit")
	p.Shows(".heading .badge", "succeeded")
	p.Shows("#run-facts", "Repeats")

	p.Click("#tree tbody tr:first-child a")
	p.Counts("#tree tbody tr", 4)
	p.Click("#tree button", "Cancel this tree")
	p.Type("wrong input"+kb.Enter, "#cancel-reason")
	p.Shows("#stopped-by", "alice", "wrong input")
	p.Shows("#tree tbody tr:nth-child(2)", "canceled", "wrong input")
}

func TestDashboard_groupsTheFailuresOfProgramsByCause(t *testing.T) {
	t.Parallel()
	s := newStudio(t)
	batch := identity.New().String()
	for i := range 5 {
		why := []string{fmt.Sprintf("cannot open /in/%d.mov", i), "out of memory"}[i%2]
		s.queue("alice", "exec/sh", map[string]any{"args": []string{"echo begun; echo " + why + " >&2; exit 1"}}, "X-Tandem-Batch: "+batch)
	}
	p := s.logIn("alice", "batches/"+batch)
	p.Shows("#failures summary", "3 runs", "exit status 1: cannot open <path>")
	p.Shows("#failures summary", "2 runs", "exit status 1: out of memory")
}

func TestDashboard_findsNamesAndKeepsTheScrollPosition(t *testing.T) {
	t.Parallel()
	s := newStudio(t)
	s.exits(0, "", "schedule", "add", "nightly", "sh", "--cron", "0 3 * * *", "--as", "alice", "--", "true")
	s.batch("last night", 100, mostlyGood)
	p := s.logIn("bob", "")
	for text, want := range map[string]string{"model/embed": "Function model/embed", "gpu-1": "Node gpu-1", "countd": "Pool countdown"} {
		p.Go(s.site)
		p.Type(text+kb.Enter, "#find input")
		p.Shows("#names", want)
	}
	p.Go(s.site + "runs?q=nightly")
	p.Click("#names a", "nightly")
	p.Click(".heading button", "Run now")
	p.Shows("#runs tr", "sh", "succeeded")
	p.Click(".heading button", "Pause")
	p.Shows("#schedule", "paused")

	for filter, rows := range map[string]int{"q=until:2020-01-01": 0, "q=since:2020-01-01+schedule:nightly": 1, "within=1h&q=function:embed+node:gpu-1": 100} {
		p.Go(s.site + "runs?" + filter)
		p.Shows("#run-list .foot", " run")
		p.Counts("#run-list tbody tr", rows)
	}
	p.Go(s.site + "runs?q=since:yesterday")
	p.Shows(".problem", "want a date")

	p.Go(s.site + "runs")
	p.Counts("#run-list tbody tr", 100)
	p.Run(`addEventListener("unload", () => {})`) // So the browser does not keep the page itself.
	p.Run(`document.querySelector("#run-list tr:nth-child(80)").scrollIntoView()`)
	top := browser.Eval[int](p, "Math.round(scrollY)")
	p.Run(`setTimeout(() => document.querySelector("#run-list tr:nth-child(80) a").click())`)
	p.Shows("#run-facts")
	p.Run(`setTimeout(() => history.back())`)
	p.Until(fmt.Sprintf(`!!document.querySelector("#run-list") && scrollY > 0 && Math.round(scrollY) === %d`, top))
}
