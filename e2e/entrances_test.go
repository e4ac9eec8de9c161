//go:build unix

package e2e_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
)

// An entrance is one way to stop work.
type entrance struct {
	name     string
	who, why string
	// stop starts work and stops it. It returns the error of the work's client, or "" if that
	// client has stopped the work itself.
	stop func() (failure string)
}

// by returns the stop of an entrance at which cancel ends work of alice's.
func (o *runCluster) by(cancel func(id string), headers ...string) func() string {
	return func() string {
		w := o.count(headers...)
		cancel(w.id)
		return "error: " + w.next("end").Problem.Detail
	}
}

const asRun = "X-Tandem-Unattended: 1h"

func (o *runCluster) entrances() []entrance {
	command := func(args ...string) func(string) {
		return func(id string) {
			if out, code := o.node(append([]string{"cancel", id[len(id)-8:]}, args...)...); code != 0 {
				o.Fatalf("node cancel %q: %s", args, out)
			}
		}
	}
	signal := func(sig syscall.Signal, args ...string) func() string {
		return func() string {
			p := start(o.T, o.env, "node", append([]string{"exec", "countdown"}, args...)...)
			p.prints(1, `^1$`)
			p.stop(sig)
			return ""
		}
	}
	agent := func(name, version string) func() string {
		return func() string { o.empties("a cancel by MCP "+version, o.agent(name, version)); return "" }
	}
	return []entrance{
		{"HTTP, disconnect", "alice@gate", "client disconnected", func() string { _ = o.count().body.Close(); return "" }},
		{"HTTP, a context", "bob@gate", "too dear", o.by(func(id string) { o.ask("bob", "DELETE", "/v1/contexts/"+id+"?reason=too+dear") })},
		{"HTTP, a run, with a claim", "alice/bob@gate", "not bob", o.by(func(id string) { o.ask("alice", "DELETE", "/v1/runs/"+id+"?reason=not+bob", "X-Tandem-For: bob") }, asRun)},
		{"command, a context", "carol", "a job", o.by(command("--reason", "a job"))},
		{"command, a run", "carol", "a run", o.by(command("--reason", "a run"), asRun)},
		{"command with a token", "bob/carol@gate", "proved", o.by(command("--reason", "proved", "--gateway", o.url, "--token-file", o.path("bob")))},
		{"command with a token, own run", "alice@gate", "mine", o.by(command("--reason", "mine", "--gateway", o.url, "--token-file", o.path("alice"), "--as", "alice"), asRun)},
		{"MCP", "agents/new@gate", "client disconnected", agent("new", "2026-07-28")},
		{"MCP with a session", "agents/old@gate", "", agent("old", "2025-11-25")},
		{"Ctrl-C", "carol", "got signal interrupt", signal(syscall.SIGINT)},
		{"SIGTERM, a run", "carol", "got signal terminated", signal(syscall.SIGTERM, "--unattended", "1h")},
		{"a closed terminal, a run", "work", "nobody was attached for 4s", signal(syscall.SIGHUP, "--unattended", "4s")},
		{"Go", "billing", "no credit", o.by(func(id string) {
			n, err := cluster.Start(soon(o.T), cluster.Config{Name: "billing", LinkTimeout: linkTimeout(), Join: o.registrar.NATS, Keys: o.path("keys")})
			o.check(err)
			defer n.Close()
			_, err = n.CancelID(soon(o.T), id, errors.New("no credit"))
			o.check(err)
		})},
		{"deadline", "alice@gate", "deadline exceeded", func() string { o.ask("alice", "POST", "/v1/actors/countdown/run", "X-Request-Timeout: 4s"); return "" }},
		{"deadline of a run", "alice@work", "not done within 4s", func() string {
			o.ask("alice", "POST", "/v1/actors/countdown/run", "X-Request-Timeout: 4s", asRun)
			return ""
		}},
	}
}

// However work is stopped, its error, the log, the trace, node explain and the dashboard name the same
// canceller, and a person recognizes the name.
func TestEntrances_nameTheCanceller(t *testing.T) {
	t.Parallel()
	sink, err := otlpsink.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = sink.Close() })
	o := newRunCluster(t, sink.Env()...)
	work := o.worker("work")
	var walked []entrance
	walk := func(e entrance) {
		walked = append(walked, e)
		verdict := "canceled by " + e.who + ": "
		if failure := e.stop(); failure != "" && !strings.Contains(failure, verdict+e.why) {
			t.Errorf("%s: the client got %s", e.name, failure)
		}
		cancel := work.prints(1, fmt.Sprintf(`canceled",.*"actor":"countdown",.*"canceller":"%s","reason":"[^"]*%s[^"]*",.*"cancel":"([^"]+)"`, regexp.QuoteMeta(e.who), e.why))[1]
		askUntil(t, e.name+" in node explain", func() bool {
			out, _ := o.node("explain", cancel)
			return strings.Contains(out, verdict) && strings.Contains(out, e.why)
		})
		_, err := sink.WaitFor(soon(t), func(spans []otlpsink.Span) bool {
			return slices.ContainsFunc(spans, func(s otlpsink.Span) bool {
				return s.Attributes["tandem.cancel.id"] == cancel && s.Attributes["tandem.cancel.origin"] == e.who
			})
		})
		if err != nil {
			t.Errorf("%s: not in a trace: %v", e.name, err)
		}
		testkit.Eventually(t, "the end of all processes after "+e.name, func() bool { return o.processes() == 0 })
	}
	for _, e := range o.entrances() {
		walk(e)
	}
	walk(entrance{"drain", "work", "its node was drained", o.by(func(string) { work.stop(syscall.SIGTERM) }, asRun)})
	work = o.worker("second")
	walk(entrance{"Ctrl-C of a node", "second", "the node is stopping", o.by(func(string) { work.stop(syscall.SIGINT) })})

	o.write("forged", strings.Replace(o.tokens["alice"], "alice", "bob", 1))
	if out, code := o.node("cancel", "countdown", "--gateway", o.url, "--token-file", o.path("forged")); code != 7 || !strings.Contains(out, "unknown token") {
		t.Errorf("a token with another name: exit %d, %s", code, out)
	}

	p := o.dashboard(t) // Last, because it skips the rest if there is no browser.
	work = o.worker("third")
	walk(entrance{"dashboard", "bob@dashboard", "seen enough", o.by(func(id string) {
		p.Shows("#runs tr", id[len(id)-8:], "countdown", "alice", "running")
		p.Click("#runs a", id[len(id)-8:])
		p.Shows("#run-output", "1\n2\n3\n")
		p.Click("button", "Cancel this run")
		p.Type("seen enough\r", "#cancel-reason")
	}, asRun)})
	p.Go(o.registrar.HTTP)
	for _, e := range walked {
		p.Shows("#stops li", e.who+" stopped", e.why)
	}
}
