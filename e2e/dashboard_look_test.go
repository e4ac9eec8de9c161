//go:build unix

package e2e_test

import (
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
	"github.com/tandem-actors/tandem/internal/testkit/hostile"
)

// A dashboardPage is a page of the dashboard, with an element that shows that it is complete.
type dashboardPage struct{ name, path, selector string }

// fits waits until nothing on the page is wider than the window.
func fits(p *browser.Page) {
	p.Helper()
	p.Until(`document.documentElement.scrollWidth <= innerWidth`)
}

// Each page fits a desktop and a phone, and axe-core finds no serious fault in the light or in the dark. With -pictures,
// this test makes a picture of each.
func TestLongDashboard_everyPageIsAccessible(t *testing.T) {
	testkit.Long(t) // It runs alone, because its browser takes the processors from other trials.
	s := newStudio(t)
	s.batch("last night", 400, mostlyGood)
	failed := s.queue("alice", "actors/model/embed", map[string]any{"page": 12, "model": "large"})
	good := s.queue("alice", "actors/model/embed", map[string]any{"page": 13, "model": "small"})
	stopped := s.queue("agents", "exec/countdown", struct{}{})
	call, root := s.failCall("alice", map[string]any{"page": 14, "model": "large"}), s.family()
	s.exits(0, "", "schedule", "add", "nightly", "sh", "--cron", "0 3 * * *", "--timezone", "Europe/Berlin", "--as", "alice", "--", "true")
	s.exits(0, "", "schedule", "run", "nightly", "--as", "alice")
	p := s.logIn("bob", "runs/"+stopped)
	p.Shows("#run-output", "10\n")
	job := s.count()
	for _, id := range []string{stopped, job.id} {
		s.exits(0, "", "cancel", id, "--reason", "we need the machine")
	}
	p.Go(s.site + "runs/" + good)
	p.Shows("#result")
	s.batch("tonight", 60, func(page int) string { return []string{"small", "broken", "small", "small", "slow"}[min(page/6, 4)] })
	p.Go(s.site + "batches")
	p.Shows("#batches tr", "tonight", "6 failed", "running")
	batch := browser.Eval[string](p, `document.querySelector("#batches td a").href`)
	waiting := s.queue("alice", "actors/model/embed", map[string]any{"page": 15, "model": "small"})
	inspect := func(name string) {
		t.Helper()
		for _, look := range []struct {
			width  int64
			scheme string
		}{{390, "dark"}, {1360, "light"}} {
			p.Look(look.width, 900, look.scheme)
			fits(p)
			p.CheckAccessibility("..")
			p.Look(look.width, min(browser.Eval[int64](p, "document.documentElement.scrollHeight"), 1900), look.scheme)
			p.Keep(fmt.Sprintf("_%s_%d", name, look.width))
		}
	}
	for _, v := range []dashboardPage{
		{"overview", "", "#pools table"},
		{"runs", "runs?q=label:tonight", "#run-list table"},
		{"failed", "runs/" + failed, "#run-output"},
		{"call", call, "#run-output"},
		{"tree", "runs/" + root, "#tree"},
		{"waiting", "runs/" + waiting, "#waits"},
		{"succeeded", "runs/" + good, "#run-output"},
		{"canceled", "runs/" + stopped, "#run-output"},
		{"batches", "batches", "#batches table"},
		{"pools", "pools", "#pools table"},
		{"pool", "pools?name=model", "#jobs table"},
		{"function", "pools?name=model&function=embed", "#runs table"},
		{"schedules", "schedules", "#schedules table"},
		{"schedule", "schedules?name=nightly&by=alice", "#runs table"},
		{"search", "runs?q=model", "#names"},
		{"failures", "failures?pool=model", "#failures table"},
		{"machines", "machines", "#rows"},
		{"machine", "machines?name=gpu-1", "#failures table"},
		{"actor", "actors?name=model", "#callers"},
		{"job", "explain/" + job.id, ".path"},
		{"unknown", "runs/" + identity.New().String(), ".problem"},
		{"batch", strings.TrimPrefix(batch, s.site), "#running"},
	} {
		p.Go(s.site + v.path)
		p.Shows(v.selector)
		inspect(v.name)
	}
	p.Click("button", "Cancel the rest")
	inspect("dialog")
	p.Run(`document.querySelector("dialog").close()`)
	p.Click("#user button")
	p.Shows("input[name=token]")
	inspect("login")
	p = s.logIn("alice", "")
	p.Shows("#runs table")
	inspect("owner")
}

// All hostile texts together are the arguments, the output, the result, the error and the reason of runs.
func TestLongDashboard_hostileTextsStayText(t *testing.T) {
	testkit.Long(t) // It runs alone, because its browser takes the processors from other trials.
	s := newStudio(t)
	const markup = `<img src=x onerror=alert(1)>`
	text := markup
	for _, h := range hostile.Texts {
		text += fmt.Sprintf("%.20000s", strings.ToValidUTF8(h.Text, "?"))
	}
	text += strings.Repeat("w", 20_000)
	batch := identity.New().String()
	headers := []string{"X-Tandem-Batch: " + batch, "X-Tandem-Label: " + url.PathEscape(markup+strings.Repeat("w", 170)), "X-Tandem-For: <i>" + strings.Repeat("w", 200)}
	good, failed := s.queue("alice", "actors/model/echo", text, headers...), s.queue("alice", "actors/model/fail", text, headers...)
	stopped := s.queue("alice", "exec/countdown", struct{}{}, headers...)
	s.queue("alice", "exec/countdown", struct{}{}, headers...)
	p := s.logIn("bob", "runs/"+stopped)
	p.Shows("#run-output", "1\n")
	reason := url.QueryEscape(fmt.Sprintf("%.900s", strings.ReplaceAll(text, " ", "_")))
	if status, answer := s.answer("alice", http.MethodDelete, s.url+"/v1/runs/"+stopped+"?reason="+reason, "", headers[2]); status != http.StatusOK {
		t.Fatal(answer)
	}
	for _, v := range []dashboardPage{
		{"succeeded", "runs/" + good, "#result pre"},
		{"log", "runs/" + good, "#run-output"},
		{"failed", "runs/" + failed, "#failure pre"},
		{"canceled", "runs/" + stopped, "#stopped-by blockquote"},
		{"overview", "", "#stops"},
		{"runs", "runs?q=" + url.QueryEscape(`"`+markup+`"`), "#run-list"},
		{"batches", "batches", "#batches"},
		{"batch", "batches/" + batch, "#failures"},
		{"failures", "failures", "#failures summary"},
		{"filter", "failures?machine=" + url.QueryEscape(markup+strings.Repeat("w", 200)), "#filters"},
		{"machine", "machines?name=gpu-1", "#failures summary"},
		{"pool", "pools?name=" + url.QueryEscape(markup+strings.Repeat("w", 200)), "h1"},
	} {
		p.Go(s.site + v.path)
		p.Shows(v.selector, "<img", "onerror=alert(1)>")
		for _, width := range []int64{390, 1360} {
			p.Look(width, 1100, "light")
			p.Keep(fmt.Sprintf("_%s_%d", v.name, width))
			fits(p)
		}
		p.Counts("main :is(img, script), main i:not(.progress i)", 0)
		if err := hostile.Find(browser.Eval[string](p, `document.title + document.querySelector("main").textContent.replaceAll("\t", " ")`)); err != nil {
			t.Errorf("%s: %v", v.name, err)
		}
	}
}

var screenshot = flag.String("screenshot", "", "file for the manual's picture of the dashboard")

// The manual's picture is one of the real page, over a real cluster.
func TestDashboard_screenshot(t *testing.T) {
	if *screenshot == "" {
		t.Skip("no -screenshot FILE")
	}
	s := newStudio(t)
	s.worker("gpu-2")
	p := s.logIn("bob", "")
	p.Look(1360, 1022, "light")
	s.batch("index the manuals", 400, mostlyGood)
	var jobs []*watched
	for i := range 50 {
		s.queue("agents", "exec/sh", map[string]any{"args": []string{fmt.Sprintf("sleep %.1f", 1+float64(i*7%30)/10)}})
		switch i {
		case 2, 12:
			jobs = append(jobs, s.count())
		case 24:
			s.exits(0, "", "cancel", jobs[0].id, "--as", "carol", "--reason", "we need the machine")
		case 40:
			_ = jobs[1].body.Close()
		case 44:
			s.batch("index the archive", 300, func(page int) string { return map[bool]string{true: "small", false: "slow"}[page < 180] })
		}
		<-time.After(time.Second)
	}
	p.Shoot(*screenshot)
}
