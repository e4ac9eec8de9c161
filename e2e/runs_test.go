//go:build unix

package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
)

// countsUp fails the test unless those of lines that are numbers are 1, 2, 3 and so on. It returns the last.
func countsUp(t *testing.T, lines []string) (last int) {
	t.Helper()
	for _, line := range lines {
		if n, err := strconv.Atoi(line); err == nil {
			if last++; n != last {
				t.Fatalf("after %d comes %d", last-1, n)
			}
		}
	}
	return last
}

func TestLongRuns_outliveGatewayAndRegistrar(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	outliveOutage(t, 0)
}

func TestLongRuns_outliveAnOutageOfTheRegistrar(t *testing.T) {
	times := testkit.Long(t)
	t.Parallel()
	outliveOutage(t, time.Duration(times)*10*time.Second)
}

// outliveOutage kills the gateway and the registrar of a run, and replaces them after that time.
func outliveOutage(t *testing.T, outage time.Duration) {
	o := newRunCluster(t)
	work := o.worker("work")
	id := o.count(asRun).id
	attach := start(t, o.env, "node", "attach", id)
	attach.prints(1, `^3$`)
	o.gate.stop(syscall.SIGKILL)
	o.registrar.stop(syscall.SIGKILL)
	<-time.After(outage)
	o.registrar = o.registrar.again("--keys", o.path("keys"))
	o.openGate("other")
	askUntil(t, "the run in the list", func() bool {
		out, _ := o.node("runs", "--active", "-o", "name")
		return strings.HasPrefix(out, id)
	})
	w := o.watch(o.ask("alice", "GET", "/v1/runs/"+id+"/events?after=2"))
	if f := w.next("value"); f.Seq != 3 || string(f.Value) != `"3"` {
		t.Errorf("goes on with %+v", f)
	}
	o.ask("alice", "DELETE", "/v1/runs/"+id+"?reason=enough")
	if n := o.processes(); n > 0 {
		t.Errorf("%d processes are left when the cancel is answered", n)
	}
	if f := w.next("end"); f.Problem.Canceller != "alice@other" {
		t.Errorf("ends with %+v", f.Problem)
	}
	attach.prints(1, `^error: run \w+: canceled by alice@other: enough$`)
	t.Logf("node attach has printed %d numbers", countsUp(t, attach.printed()))
	askUntil(t, "the registrar knows of the end", func() bool { // Unreported events die with their node.
		out, _ := o.node("runs")
		return strings.Contains(out, "canceled by alice@other: enough")
	})

	w = o.count(asRun)
	attach = start(t, o.env, "node", "attach", w.id)
	attach.prints(1, `^1$`)
	begun := time.Now()
	work.signal(syscall.SIGKILL)
	if f := w.next("end"); f.Outcome != "link_lost" {
		t.Errorf("ends with %+v", f)
	}
	attach.prints(1, `trying to attach again$`)
	t.Logf("all were told of the node's death after %v", time.Since(begun).Round(time.Millisecond))
	o.declareDead("work")
	const lost = "lost: its node work was declared dead"
	attach.prints(1, lost)
	if out, _ := o.node("runs"); !strings.Contains(out, lost) || !strings.Contains(out, "canceled by alice@other: enough") {
		t.Errorf("node runs prints\n%s", out)
	}
	if out, code := o.node("cancel", w.id); code != 0 || !strings.Contains(out, "had ended already: "+lost) {
		t.Errorf("node cancel exits with %d: %s", code, out)
	}
	if out, _ := o.node("explain", w.id); !strings.Contains(out, lost) {
		t.Errorf("node explain prints\n%s", out)
	}
}

// Bytes, standard error and the exit status of a program are the same for whoever attaches later.
func TestRuns_keepWhatAProgramSays(t *testing.T) {
	t.Parallel()
	o := newRunCluster(t)
	o.worker("work")
	cmd := exec.Command(filepath.Join(bin, "node"), "exec", "-d", "-i", "sh", "--", "cat; echo oops >&2; exit 3")
	const input = "caf\xe9\x00\xf0\x9f"
	cmd.Stdin = strings.NewReader(input)
	id := launch(t, o.env, cmd).prints(1, `^[0-9a-f-]{36}$`)[0]
	if out, errOut, code := run(t, o.env, "node", "attach", id[28:]); out != input || errOut != "oops\n" || code != 3 {
		t.Errorf("node attach: exit %d, %q, %q", code, out, errOut)
	}
	if f := o.watch(o.ask("bob", "GET", "/v1/runs/"+id+"/events")).next("stdout"); !strings.HasPrefix(string(f.Bytes), "caf\xe9") {
		t.Errorf("by HTTP: %+v", f)
	}
	for args, want := range map[string]struct {
		code int
		text string
	}{
		"runs --by carol":                 {0, "error: exit status 3"},
		"cancel " + id:                    {0, "had ended already"},
		"exec sh --unattended 1m -- echo": {0, "\nrun "},
		"attach last":                     {2, "node runs lists the ids"},
		"exec sh --unattended soon":       {2, "or forever"},
		"exec sh -d --unattended 0":       {2, "would end at once"},
		"exec sh/none -d":                 {3, "name one of its endpoints"},
	} {
		if out, code := o.node(strings.Fields(args)...); code != want.code || !strings.Contains(out, want.text) {
			t.Errorf("node %s: exit %d, %s", args, code, out)
		}
	}
}

// nginxConfig takes the server that examples/runs/index.html describes.
const nginxConfig = `daemon off; master_process off; pid pid; events {}
http {
	access_log off; client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
	%s
}`

func TestLongRuns_pageSurvivesReloadsAndStops(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	nginx, err := exec.LookPath("nginx")
	if err != nil {
		t.Skip("needs nginx")
	}
	o, addr := newRunCluster(t), testkit.FreeAddr(t)
	work := o.worker("work")
	root, err := filepath.Abs("../examples/runs")
	o.check(err)
	page, err := os.ReadFile(filepath.Join(root, "index.html"))
	o.check(err)
	site := fillIn(t, string(regexp.MustCompile(`(?s)server \{.*?\n\n`).Find(page)),
		"127.0.0.1:8000", addr, "/path/to/examples/runs", `"`+root+`"`, "http://127.0.0.1:8080", o.url, "alice~…", o.tokens["alice"])
	o.write("nginx.conf", fmt.Sprintf(nginxConfig, site))
	launch(t, nil, exec.Command(nginx, "-p", o.dir, "-e", "stderr", "-c", "nginx.conf"))
	testkit.Eventually(t, "a proxy", func() bool { return isReady("http://" + addr + "/?") })

	p := &browser.Page{TB: t, Tab: browser.Open(t, "http://"+addr)}
	const lines = `document.getElementById('output').textContent.split('\n')`
	p.Run(`document.getElementById('start').click()`)
	for range 20 {
		p.Until(fmt.Sprint(lines, `.length > `, len(browser.Eval[[]string](p, lines))))
		o.check(chromedp.Do(p.Tab, chromedp.Reload()))
	}
	p.Shows("#state", "running")
	o.empties("Stop", func() { p.Run(`document.getElementById('stop').click()`) })
	p.Shows("#state", "canceled by alice@gate: Stop was pressed")
	id, _, _ := run(t, o.env, "node", "runs", "-o", "name")
	all, _ := o.node("attach", strings.TrimSpace(id))
	if shown, written := countsUp(t, browser.Eval[[]string](p, lines)), countsUp(t, strings.Split(all, "\n")); shown != written || shown < 20 {
		t.Errorf("the page shows %d of %d lines", shown, written)
	}

	tab, closeTab := chromedp.NewContext(p.Tab)
	defer closeTab()
	o.check(chromedp.Do(tab, chromedp.Navigate("http://"+addr+"/?unattended=5s")))
	p = &browser.Page{TB: t, Tab: tab}
	p.Run(`document.getElementById('start').click()`)
	p.Shows("#output", "1\n")
	o.empties("a closed tab, with a grace of 5s", closeTab)
	work.prints(1, `"run ended".*nobody was attached for 5s`)
}
