package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
)

// Who opens the page finds the actor, cancels it with a reason, and sees who did
// that, why, and whom else it reached: all by keyboard.
func TestPage_cancelIsAskedForSeenAndExplained(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{Actions: true})
	p := open(t, w.HTTPURL+"/nodes")
	defer p.Keep()
	p.Shows("#no-nodes", "No node has joined yet.")
	p.Keep("_empty")

	one := w.node("one")
	w.node("two", "relay")
	w.node("three", "render")
	p.Shows("#nodes [data-node]", "render")
	w.begin(one, "customer", job{Then: []string{"relay", "render"}})
	p.Shows("[data-actor] .open", "1 open")
	p.Shows("[data-actor]", "relay", "1 open")
	p.Shows("[data-actor]", "render", "1 open")

	p.Type(kb.Enter, "#nodes button", "render")
	p.Type(kb.Enter, "#ask button", "Cancel this actor")
	p.Shows("#cancel-title", "Cancel render@three?")
	p.Keep("_asked")
	p.Do(chromedp.KeyEvent(kb.Enter)) // Without a reason, nothing happens.
	if !browser.Eval[bool](p, `document.querySelector("#cancel").open`) {
		t.Error("it is canceled without a reason")
	}
	p.Do(chromedp.KeyEvent("too expensive" + kb.Tab + "alice" + kb.Enter))
	p.Shows("#outcome", "It is canceled")

	p.Type(kb.Enter, "#menu a", "Overview")
	p.Shows("#stops", "too expensive")
	p.Type(kb.Enter, "#stops button", "alice@dashboard stopped render@three")
	p.Shows("#explanation .verdict", "alice@dashboard canceled render@three.")
	p.Shows("#explanation blockquote", "too expensive")
	for _, reached := range []string{"render@three", "relay@two", "caller customer"} {
		p.Shows("#explanation .path", reached)
	}
	p.Do(chromedp.KeyEvent(kb.Escape))
	p.Counts("#explanation", 0)
	p.Click("#stops button")
	p.Shows("#explanation .verdict", "alice@dashboard canceled render@three.")
	p.Counts("#jobs", 0)
	p.Type(kb.Enter, "#ask a", "Open its page")
	p.Shows("#explained .verdict", "alice@dashboard canceled render@three.")
}

// A single job ends, and its actor goes on.
func TestPage_cancelsOneJob(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{Actions: true})
	one := w.node("one")
	w.node("two", "render")
	p := open(t, w.HTTPURL)
	defer p.Keep()
	w.begin(one, "customer", job{Then: []string{"render"}})
	w.begin(one, "other", job{Then: []string{"render"}})
	p.Counts("#jobs tbody tr", 2)
	p.Shows("#total-running", "2")
	p.Run(`[...document.querySelectorAll("#jobs tr")].find((row) => row.textContent.includes("customer")).querySelector("button").click()`)
	p.Type("too expensive"+kb.Tab+"ann"+kb.Enter, "#cancel-reason")
	p.Shows("#stops .stopped", "ann@dashboard stopped work at render@two")
	p.Shows("#stops .stopped", "too expensive")
	p.Counts("#jobs tbody tr", 1)
	p.Shows("#jobs", "other")
	if _, err := one.Find(w.Context(), "render"); err != nil {
		t.Error(err)
	}
}

// Who cancels one of several actors of a name is asked whether all are meant.
func TestPage_offersToCancelAllOfAName(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{Actions: true})
	one := w.node("one", "render")
	w.node("two", "render")
	p := open(t, w.HTTPURL+"/nodes")
	defer p.Keep()
	p.Click("#nodes button", "render")
	p.Click("#ask button", "Cancel this actor")
	p.Click("#cancel label", "Cancel all 2 actors of that name")
	p.Keep("_asked")
	p.Type("too expensive"+kb.Enter, "#cancel-reason")
	p.Shows("#outcome", "It is canceled")
	if all, err := one.FindAll(w.Context(), "render"); !errors.Is(err, cluster.ErrNotFound) {
		t.Errorf("%v go on, %v", all, err)
	}
}

func TestPage_nodeThatIsKilledIsDead(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{})
	one := w.node("one")
	kill := w.process("two", "render")
	p := open(t, w.HTTPURL+"/nodes")
	defer p.Keep()
	overview := p.NewTab(w.HTTPURL)
	p.Click("#nodes .up button", "render")
	p.Shows("#explanation .verdict", "It is up.")
	p.Counts("#ask button", 0) // This dashboard only shows.
	p.Click("#explanation .close")
	w.begin(one, "customer", job{Then: []string{"render"}})
	overview.Counts("#jobs tbody tr", 1)
	kill()
	p.Shows("#nodes .evicted .state", "dead")
	p.Shows("#losses", "two was evicted")
	p.Shows("#rows tr", "render", "dead")
	p.Lacks("main", "nobody listens")
	overview.Counts("#jobs tbody tr", 0)
	p.Click("#nodes button", "render")
	p.Shows("#explanation", "render@two", "It ended with its node.")
}

// The page goes on by itself when the registrar is back, and says so meanwhile.
func TestPage_comesBackWithTheRegistrar(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{})
	w.node("one", "echo")
	p := open(t, w.HTTPURL+"/nodes")
	defer p.Keep()
	p.Shows("#connection", "Live")
	p.Shows("#rows", "echo")
	p.Run(`window.same = true`)
	w.stop()
	p.Shows("#connection", "Reconnecting")
	p.Shows("#notice", "The registrar does not answer.")
	p.Keep("_lost")
	w.again()
	p.Shows("#connection", "Live")
	p.Until(`document.querySelector("#notice").textContent === ""`)
	p.Shows("#nodes .up", "echo")
	w.node("two", "later")
	p.Shows("#rows", "later")
	if !browser.Eval[bool](p, `window.same`) {
		t.Error("the page was loaded again")
	}
}

// Ten thousand actors are a few lines, and the page stays quick.
func TestLongPage_manyActorsAreGroups(t *testing.T) {
	testkit.Long(t)
	w := newWorld(t, daemon.Config{})
	for i := range 4 {
		names := make([]string, 2500)
		for k := range names {
			names[k] = fmt.Sprintf("%s-%d", []string{"feed", "session", "index"}[k%3], k)
		}
		w.node(fmt.Sprintf("node-%d", i), names...)
	}
	p := open(t, w.HTTPURL+"/nodes")
	defer p.Keep()
	p.Shows("#nodes button", "feed-# × 834")
	p.Shows("#registry-note", "10,000 actors, the first 100 shown")
	p.Click("#nodes button", "session-#")
	p.Shows("#registry-note", "833 of 10,000 actors")
	if n := browser.Eval[int](p, `document.querySelectorAll("*").length`); n > 2500 {
		t.Errorf("the page has %d elements", n)
	}
	longest := browser.Eval[float64](p, `new Promise((done) => {
		let last = performance.now(), longest = 0, n = 0;
		const step = (now) => { longest = Math.max(longest, now - last); last = now; ++n < 60 ? requestAnimationFrame(step) : done(longest); };
		requestAnimationFrame(step);
	})`)
	t.Logf("longest time between two of 60 frames: %.0f ms", longest)
}

// Names and reasons are text, whatever is in them.
func TestPage_hostileNamesAreText(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{Actions: true})
	const markup, arabic = `<img/src=x/onerror=document.title="owned">`, "ممثل"
	one := w.node(`"><script>alert(1)</script>`, markup, arabic, strings.Repeat("long", 60))
	p := open(t, w.HTTPURL+"/nodes")
	defer p.Keep()
	p.Shows("#nodes button", markup)
	p.Shows("#rows button", arabic)
	p.Counts("main :is(img, script)", 0)
	p.Until(`document.documentElement.scrollWidth <= innerWidth`)
	p.Go(w.HTTPURL)
	w.begin(one, "<b>customer</b>", job{Then: []string{markup}})
	p.Counts("#jobs tbody tr", 1)
	const reason = "<svg onload=document.title='owned'>\x00\x1b[31m\u202eevil\u2066\nline"
	w.cancel(one, "<i>mallory</i>", markup, reason)
	p.Shows("#stops", "<i>mallory</i>")
	p.Shows("#stops", "<svg onload=document.title='owned'>")
	p.Click("#stops button", "")
	p.Shows("#explanation .path", markup)
	for what, expression := range map[string]string{
		"a script ran":                  `document.title !== "Overview · Tandem"`,
		"markup became elements":        `document.querySelector("main img, main b, main i, main script, dialog img, dialog i, dialog svg")`,
		"the text has what nobody sees": `/[\u0000-\u0009\u001b\u202a-\u202e\u2066-\u2069]/.test(document.querySelector("#stops").textContent + document.querySelector("#explanation").textContent)`,
		"the page is wider than it was": `document.documentElement.scrollWidth > innerWidth`,
	} {
		if browser.Eval[bool](p, "!!("+expression+")") {
			t.Error(what)
		}
	}
}

// Programs get from the root what they always got, and browsers a page that runs
// nothing but its own scripts.
func TestPage_isForBrowsers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{})
	get := func(path, accept string) (*http.Response, string) {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, w.HTTPURL+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Accept", accept)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp, string(body)
	}
	if resp, body := get("/", "*/*"); resp.StatusCode != http.StatusNotFound || !strings.Contains(body, "/openapi.json") {
		t.Errorf("curl gets %s, %s", resp.Status, body)
	}
	resp, body := get("/", "text/html,application/xhtml+xml,*/*;q=0.8")
	policy := resp.Header.Get("Content-Security-Policy")
	if resp.StatusCode != http.StatusOK || !strings.Contains(policy, "default-src 'self'") || strings.Contains(policy, "unsafe") {
		t.Errorf("a browser gets %s with policy %q", resp.Status, policy)
	}
	if strings.Contains(body, "style=") || strings.Contains(body, "://") && !strings.Contains(body, "nats://") {
		t.Error("the page has styles of its own, or things from elsewhere")
	}
	if resp, _ := get("/dashboard/no.js", "*/*"); resp.StatusCode != http.StatusNotFound {
		t.Errorf("what is not there is %s", resp.Status)
	}
}

// How a process ended that ignored all but the last is on the page.
func TestPage_tellsWhatItTookToEndAProcess(t *testing.T) {
	t.Parallel()
	file, err := os.Open("../../../journal/testdata/frozen-process.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var events []journal.Event
	for d := json.NewDecoder(file); d.More(); {
		events = append(events, journal.Event{})
		if err := d.Decode(&events[len(events)-1]); err != nil {
			t.Fatal(err)
		}
	}
	site := withAnswer(t, "/dashboard/stream", func(r *http.Request) any {
		type message struct {
			Type string `json:"type"`
			Data any    `json:"data"`
		}
		messages := []message{{"health", map[string]any{"nodes": []any{}}}}
		if r.FormValue("after") != "end" {
			messages = append(messages, message{"happened", map[string]any{"events": events}})
		}
		return map[string]any{"cursor": "end", "messages": messages}
	})
	p := open(t, site+"/nodes")
	defer p.Keep()
	p.Shows("#losses", "frozen@frozen had to be killed")
}

func TestPage_showsThatANodeDrains(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{})
	n := w.node("one", "render") // Without an actor, it would be a client.
	p := open(t, w.HTTPURL+"/nodes")
	defer p.Keep()
	p.Shows("#nodes .node.up .state", "up")
	ctx, stop := context.WithTimeout(t.Context(), testTimeout)
	defer stop()
	if err := n.Drain(ctx); err != nil {
		t.Fatal(err)
	}
	p.Shows("#nodes .node.draining .state", "draining")
}
