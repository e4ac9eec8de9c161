//go:build unix

package e2e_test

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
)

// A studio is a runCluster with a worker in Python. Browsers reach its dashboard below a path of a proxy.
type studio struct {
	*runCluster
	site string   // The address of the overview.
	gpu  *program // The node gpu-1.
}

const studioWorker = `import os, time, worker

def look_up(model):
    return {"small": 128}[model]

def embed(job, arg):
    print("reading page", arg["page"])
    if arg["model"] == "slow":
        time.sleep(1000)
    if arg["model"] == "broken" and not os.path.exists("mended"):
        raise ValueError(f"page {arg['page']} of the document is empty")
    if arg["model"] == "large":
        look_up(arg["model"])
    return {"page": arg["page"], "dimensions": look_up("small")}

def echo(job, text):
    yield text
    return text

def fail(job, text):
    yield text
    raise type(text[:100].replace("\0", ""), (Exception,), {})(text)

worker.serve(embed, echo, fail)
`

func newStudio(t *testing.T) *studio {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("no python3")
	}
	s := &studio{runCluster: newRunCluster(t)}
	helper, _, _ := run(t, nil, "node", "worker", "helper", "python")
	testkit.WritePythonModule(t, s.path("worker.py"), helper)
	s.write("model.py", studioWorker)
	s.write("pools.yaml", fmt.Sprintf(officePools, s.mark)+"  model: {command: [python3, -B, model.py], dir: ., workers: 2}\n"+
		fmt.Sprintf("  steps: {command: [sh, -c], protocol: lines, workers: 2, env: {NODE: %q, TANDEM_KEYS: %q}}\n", filepath.Join(bin, "node"), s.path("keys")))
	s.gpu = s.worker("gpu-1")
	s.gpu.prints(4, `"actor registered"`)
	registrar, err := url.Parse(s.registrar.HTTP)
	s.check(err)
	mux := http.NewServeMux()
	forward := httputil.NewSingleHostReverseProxy(registrar)
	forward.ErrorLog = log.New(io.Discard, "", 0) // It would log each request that a browser gives up.
	mux.Handle("/tools/tandem/", http.StripPrefix("/tools/tandem", forward))
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the browser has asked for %s, which is outside the path of the dashboard", r.URL)
		http.NotFound(w, r)
	})
	proxy := httptest.NewServer(mux)
	t.Cleanup(proxy.Close)
	s.site = proxy.URL + "/tools/tandem/"
	return s
}

// logIn opens a page as who, who is asked for a token first.
func (s *studio) logIn(who, path string) *browser.Page {
	s.Helper()
	p := &browser.Page{TB: s.T, Tab: chromium.Open(s.T, s.site+path)}
	p.Type(s.tokens[who]+kb.Enter, "input[name=token]")
	p.Shows("#user", who)
	return p
}

// queue queues a run of who, and returns its id.
func (s *studio) queue(who, path string, arg any, headers ...string) string {
	s.Helper()
	body, err := json.Marshal(arg)
	s.check(err)
	status, text := s.answer(who, http.MethodPost, s.url+"/v1/"+path, string(body), append(headers, "X-Tandem-Queue: true")...)
	var run struct{ ID string }
	if status != http.StatusAccepted || json.Unmarshal([]byte(text), &run) != nil {
		s.Fatalf("%s: %d, %.500s", path, status, text)
	}
	return run.ID
}

// shell queues a script of who, and returns the id of its run.
func (s *studio) shell(who, script string) string {
	s.Helper()
	return s.queue(who, "exec/sh", map[string]any{"args": []string{script}})
}

// batch has alice queue a run for each of n pages, with the model that model returns.
func (s *studio) batch(label string, n int, model func(page int) string) {
	s.Helper()
	var list strings.Builder
	for page := range n {
		fmt.Fprintf(&list, "{\"page\": %d, \"model\": %q}\n", page, model(page))
	}
	s.write("list", list.String())
	if out, code := s.node("exec", "model/embed", "--each", s.path("list"), "--json", "{}", "-d", "--again", "--label", label, "--as", "alice"); code != 0 {
		s.Fatalf("exit %d: %s", code, out)
	}
}

// mostlyGood is the model of a page. One page in a hundred is broken, and page 317 names a model that does not exist.
func mostlyGood(page int) string {
	switch {
	case page == 317:
		return "large"
	case page%100 == 7:
		return "broken"
	}
	return "small"
}

// shares clicks Copy link on p, and checks that another tab shows texts at that address.
func shares(p *browser.Page, texts ...string) {
	p.Helper()
	p.Run(`navigator.clipboard.writeText = async (text) => { window.copied = text; }`)
	p.Click("button", "Copy link")
	p.Shows("#outcome", "The link is copied.")
	p.NewTab(browser.Eval[string](p, "window.copied")).Shows("main", texts...)
}

func TestDashboard_threeClicksFromTheOverview(t *testing.T) {
	t.Parallel()
	s := newStudio(t)
	s.batch("last night", 500, mostlyGood)
	p := s.logIn("alice", "")
	task := func(what string, steps func()) {
		t.Helper()
		p.Go(s.site)
		p.Clicks = 0
		steps()
		if p.Clicks > 3 {
			t.Errorf("%s takes %d clicks", what, p.Clicks)
		}
	}
	task("finding why one of 500 runs has failed", func() {
		p.Shows("#batches tr", "last night", "500 of 500", "failed 6 runs")
		p.Shows("#failures tr", "KeyError: 'large'")
		p.Click("#batches td a")
		p.Shows("#failures summary", "5 runs", "ValueError", "of the document is empty")
		p.Click("#failures details:last-of-type td a")
		p.Shows("#failure .verdict", "KeyError: 'large'")
		p.Shows("#failure pre", "in look_up")
		p.Shows("#arguments pre", `"page": 317`)
		shares(p, "KeyError: 'large'", "in look_up")
	})

	p.Go(s.site + "batches")
	p.Shows("#batches td a")
	p.Type("keyerror batch:"+browser.Eval[string](p, `document.querySelector("#batches td a").textContent`)+kb.Enter, "#find input")
	p.Shows("#run-list tr", "KeyError: 'large'")
	p.Counts("#run-list tbody tr", 1)

	s.write("mended", "")
	task("running the failures again", func() {
		p.Click("#batches td a")
		p.Click("button", "Run failures again")
		p.Click("#repeat-submit")
		p.Shows("#outcome", "Queued 6 runs again.")
		p.Shows("#progress .counts", "499 succeeded", "1 failed")
	})

	id := s.shell("alice", "echo begun; sleep 1000")
	p.Shows("#connection", "Live")
	p.NewTab(s.site+"runs/"+id).Shows("#run-output", "begun")
	s.exits(0, "", "cancel", id, "--as", "bob", "--reason", "we need the machine")
	task("seeing who has stopped a run", func() {
		p.Click("#runs td a", id[len(id)-8:])
		p.Shows("main section", "Who stopped it", "bob canceled this run", "we need the machine")
		p.Shows(".path", "bobrun "+id[len(id)-8:], "sh@gpu-1")
		p.Until(`document.querySelector("main section").id === "stopped-by"`)
		shares(p, "we need the machine")
	})

	s.batch("tonight", 40, func(int) string { return "slow" })
	task("canceling the rest of a batch", func() {
		p.Shows("#batches tbody tr:first-child", "tonight", "running")
		p.Click("#batches td a")
		p.Click("button", "Cancel the rest")
		p.Type("wrong model", "#cancel-reason")
		p.Click("#cancel-submit")
		p.Shows("#outcome", "anceled")
		p.Shows("#failures summary", "40 runs", "canceled", "alice", "wrong model")
	})
	task("sharing a batch", func() {
		p.Click("#batches td a")
		p.Shows("h1", "tonight")
		shares(p, "tonight", "40 canceled")
	})
}

// Filters are part of the address, so Reload and Back keep them.
func TestDashboard_selectsAndCancelsRunsByKeyboard(t *testing.T) {
	t.Parallel()
	s := newStudio(t)
	s.batch("tonight", 6, func(int) string { return "slow" })
	other := s.shell("agents", "sleep 1000")
	p := s.logIn("bob", "runs")
	p.Counts("#run-list tbody tr", 7)
	p.Type("label:tonight", "#run-filter")
	p.Counts("#run-list tbody tr", 6)
	p.Type(kb.Enter, "#run-states a", "Queued")
	p.Counts("#run-list tbody tr", 4)
	p.Do(chromedp.Reload())
	p.Type(kb.Enter, "#run-list td a")
	p.Type(kb.Enter, "#run-facts div:nth-child(n+3) a:has(code)")
	p.Type(kb.Enter, "button", "Pause")
	p.Shows(".heading .badge", "paused")
	p.Run(`setTimeout(() => history.go(-2))`) // The page must answer before it goes.
	p.Shows("#run-states [aria-current]", "Queued")
	p.Until(`document.querySelector("#run-filter").value === "label:tonight"`)

	p.Type(" ", "#run-list th input")
	p.Type(" ", "#run-list td input")
	p.Type(kb.Enter, "button", "Cancel 3 runs")
	p.Type("not needed"+kb.Enter, "#cancel-reason")
	p.Shows("#outcome", "Canceled 3 runs.")
	p.Counts("#run-list tbody tr", 1)

	p.Type(other[len(other)-8:]+kb.Enter, "#find input")
	p.Shows(".heading", other[len(other)-8:], "running")
	p.Type(kb.Enter, "button", "Cancel this run")
	p.Type("too long"+kb.Tab+kb.Tab+" "+kb.Tab+kb.Tab+" ", "#cancel-reason")
	p.Until(`document.querySelector("#cancel-tree").checked && document.querySelector("#cancel-kill").checked`)
	p.Type(kb.Enter, "#cancel-submit")
	p.Shows("#stopped-by", "bob@dashboard canceled this run", "too long", "passed it on", "sh@gpu-1")
}

func TestDashboard_showsAnOwnerOnlyTheirWork(t *testing.T) {
	t.Parallel()
	s := newStudio(t)
	own, other := s.shell("alice", "echo mine"), s.shell("agents", "echo theirs")
	p := s.logIn("alice", "runs/"+own)
	p.Shows("#run-output", "mine")
	p.Counts("#menu a", 5)
	p.Go(s.site + "runs/" + other)
	p.Shows(".problem")
	p.Go(s.site + "nodes")
	p.Shows("main", "needs a token with the scope observe")
	p.Go(s.site)
	p.Shows("#runs", own[len(own)-8:])
	p.Lacks("main", "agents")
	job := s.count()
	p.Click("#jobs button", "Cancel this job")
	p.Type("seen enough"+kb.Enter, "#cancel-reason")
	if end := job.next("end"); end.Problem == nil || !strings.Contains(end.Problem.Detail, "seen enough") {
		t.Errorf("the job ends with %+v", end)
	}
	p.Click("#user button", "Log out")
	p.Shows("input[name=token]")
	p.Go(s.site + "runs")
	p.Shows("input[name=token]")
}

func TestDashboard_followsSearchesAndSavesALog(t *testing.T) {
	t.Parallel()
	s := newStudio(t)
	// The page gets only the end of so many lines at first.
	id := s.shell("alice", `seq -f 'line %g of the log' 60000; printf '\033[31m10%%\r20%%\033[0m'
		while [ ! -e `+s.path("go-on")+` ]; do sleep 0.05; done; printf '\r100%%\ndone\n'`)
	testkit.Eventually(t, "the first part of the log", func() bool {
		_, text := s.answer("alice", http.MethodGet, s.url+"/v1/runs/"+id+"/events?follow=false&tail=1", "")
		return strings.Contains(text, "20%")
	})
	p := s.logIn("alice", "runs/"+id[len(id)-8:])
	p.Shows("#run-output", "line 60000 of the log\n20%")
	p.Shows("#log-notes", "This is the end of the log.")
	p.Until(fmt.Sprintf("location.pathname.endsWith(%q)", id))
	s.write("go-on", "")
	p.Shows("#run-output", "line 60000 of the log\n100%\ndone\n")
	p.Shows(".heading .badge", "succeeded")
	p.Until(`((e) => e.scrollHeight - e.scrollTop - e.clientHeight < 24)(document.querySelector("#run-output"))`)

	p.Click("#log-notes button", "Show all")
	p.Shows("#run-output", "line 1 of the log\nline 2 of", "done\n")
	p.Type("LINE 17 ", "#log-search")
	p.Shows("#log-notes", "1 line matches.")
	p.Shows(".match", "17line 17 of the log")
	p.Run(`document.querySelector("#log-search").select()`)
	p.Type("20%", "#log-search")
	p.Shows(".match", "60,00120%") // The program has overwritten that.
	saved := browser.Eval[string](p, `fetch(document.querySelector("#log a").href).then((answer) => answer.text())`)
	if !strings.HasPrefix(saved, "line 1 of the log\n") || !strings.HasSuffix(saved, "100%\ndone\n") || strings.Count(saved, "\n") != 60002 {
		t.Errorf("the saved log has %d lines: %.100q", strings.Count(saved, "\n"), saved)
	}

	p.Go(s.site + "runs/" + s.queue("alice", "actors/model/echo", json.RawMessage(`{"id":12345678901234567890,"tags":["<a>",[]]}`)))
	for _, part := range []string{"#arguments pre", "#result pre"} {
		p.Shows(part, "{\n  \"id\": 12345678901234567890,\n  \"tags\": [\n    \"<a>\",\n    []\n  ]\n}")
	}
}

// A browser opens at most six connections to one host, for all of its tabs together.
func TestLongDashboard_tenTabsStayLive(t *testing.T) {
	testkit.Long(t) // It runs alone, because its browser takes the processors from other trials.
	s := newStudio(t)
	tabs := []*browser.Page{s.logIn("bob", "")}
	for len(tabs) < 10 {
		tabs = append(tabs, tabs[0].NewTab(s.site))
	}
	id := s.shell("alice", "sleep 1000")
	for _, p := range tabs {
		p.Shows("#runs tr", id[len(id)-8:], "running")
	}
	s.exits(0, "", "cancel", id, "--reason", "all have seen it")
	for _, p := range tabs {
		p.Shows("#stops", "all have seen it")
		p.Shows("#connection", "Live")
	}
}
