package gateway

import (
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/registrartest"
	"github.com/tandem-actors/tandem/internal/testkit"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

// newRegistered returns a world with a real registrar. The actor's node keeps no runs, like that of
// a program in Go, so the gateway's node does.
func newRegistered(t *testing.T, cfg Config, options ...manager.Option) *world {
	t.Helper()
	return newWithKeys(t, "", cfg, options...)
}

// newWithKeys is newRegistered for a cluster with that directory of keys.
func newWithKeys(t *testing.T, dir string, cfg Config, options ...manager.Option) *world {
	t.Helper()
	return newAt(t, registrartest.StartWithKeys(t, dir), dir, cfg, options...)
}

// newAt is newWithKeys for the registrar at the URL join.
func newAt(t *testing.T, join, dir string, cfg Config, options ...manager.Option) *world {
	t.Helper()
	w := &world{T: t, join: join}
	w.far = w.node(cluster.Config{Name: "far", Join: w.join, Keys: dir})
	w.near = w.node(cluster.Config{Name: "near", Join: w.join, Keys: dir})
	m, err := manager.New(w.near, manager.Limits{}, slog.New(slog.DiscardHandler), options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Stop(errClosed); m.Wait() })
	w.manager = m
	w.populate()
	testkit.Eventually(w, "the registrar knows a keeper", func() bool {
		list, _ := runs.Client{Node: w.near}.List(t.Context(), journal.RunQuery{Limit: 1})
		return len(list.Keepers) > 0
	})
	w.serve(cfg)
	return w
}

// people returns tokens for alice and bob, who may call, and for people who have the name of their scope.
func people(t *testing.T) *tokens.TokenSet {
	t.Helper()
	dir, text := t.TempDir(), "call alice~S\ncall bob~S\ncall,observe dora~S\nobserve observe~S\ncancel cancel~S\nadmin admin~S\n"
	if err := os.WriteFile(filepath.Join(dir, tokens.Tokens), []byte(strings.ReplaceAll(text, "S", secret)), 0o600); err != nil {
		t.Fatal(err)
	}
	set, err := tokens.OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

const secret = "0123456789abcdef"

func as(name string) string { return "Authorization: Bearer " + name + "~" + secret }

// detach starts a run, and returns its path.
func (w *world) detach(endpoint, arg string, headers ...string) string {
	w.Helper()
	resp, body := w.do("POST", "/v1/actors/math/"+endpoint, arg, append(headers, "Prefer: respond-async")...)
	if resp.StatusCode != 202 {
		w.Fatalf("%s: %s", resp.Status, body)
	}
	return resp.Header.Get("Location")
}

// expect fails the test unless the answer to a request has that status and contains want.
func (w *world) expect(status int, want, request, body string, headers ...string) string {
	w.Helper()
	method, path, _ := strings.Cut(request, " ")
	resp, got := w.do(method, path, body, headers...)
	if resp.StatusCode != status || !strings.Contains(got, want) {
		w.Errorf("%s %q: %s, %s; want %d, %s", request, headers, resp.Status, got, status, want)
	}
	return got
}

func TestRuns_goOnAfterTheirRequest(t *testing.T) {
	slow(t)
	w := newRegistered(t, Config{})
	r := w.open("/v1/actors/math/repeat", "0", "X-Tandem-Unattended: 1h")
	path := pathRuns + "/" + r.resp.Header.Get(headerRun)
	if started, first := r.next(), r.next(); started.Run.ID.String() != r.id || first.Seq != 1 || string(first.Value) != `"up"` {
		t.Errorf("begins with %+v, %+v", started, first)
	}
	_ = r.resp.Body.Close()
	w.expect(200, `"state":"running"`, "GET "+path+"?wait=10ms", "")
	w.expect(200, `"sent":2`, "POST "+path+"/messages?end=true", "9007199254740993\n\"b\"", "Content-Type: application/x-ndjson")
	w.expect(200, `"result":2`, "GET "+path+"?wait=1m", "")
	w.expect(200, `{"type":"value","seq":2,"value":9007199254740993}`, "GET "+path+"/events?after=1", "")
	events := w.expect(200, "id: end\nevent: end", "GET "+path+"/events?after=1", "", "Accept: text/event-stream", "Last-Event-ID: 2")
	if strings.Contains(events, "id: 2\n") || !strings.Contains(events, "id: 3\n") {
		t.Errorf("a browser that reconnects gets\n%s", events)
	}
	w.expect(204, "", "GET "+path+"/events", "", "Last-Event-ID: end")
	w.expect(409, "no more input", "POST "+path+"/messages", "1")
	w.expect(200, `"state":"ok"`, "DELETE "+path, "")

	path = w.detach("wait", `""`, "Idempotency-Key: k")
	if again := w.detach("wait", `""`, "Idempotency-Key: k"); again != path {
		t.Errorf("a repeated request has started %s beside %s", again, path)
	}
	w.expect(403, "loopback-only", "GET "+path+"/events", "", "Via: 1.1 proxy")
	if _, got := w.do("POST", "/v1/actors/math/wait", `""`, "X-Request-Timeout: 300ms", "X-Tandem-Unattended: forever"); !strings.Contains(got, `"code":"deadline"`) {
		t.Errorf("with a timeout: %s", got)
	}
	w.expect(400, "or forever", "POST /v1/actors/math/wait", `""`, "X-Tandem-Unattended: a while")
	w.expect(404, "endpoint-not-found", "POST /v1/actors/math/none", "", "Prefer: respond-async")
	w.expect(422, "argument", "POST /v1/actors/math/repeat", `"x"`, "Prefer: respond-async")
	w.expect(404, "run-not-found", "GET /v1/runs/nonsense", "")
	w.expect(404, "actor-not-found", "POST /v1/actors/runs/attach", "")

	resp, err := w.client.Do(w.request("GET", path+"/events", ""))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	w.gateway.Drain(errors.New("an update"))
	if rest, _ := io.ReadAll(resp.Body); strings.Contains(string(rest), `"end"`) {
		t.Errorf("a gateway that stops says that the run has ended: %s", rest)
	}
}

func TestRuns_belongToTheirOwner(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	for who, want := range map[string][4]int{ // To see, to read, to send, to cancel.
		"alice": {200, 200, 200, 200}, "admin": {200, 200, 200, 200}, "bob": {403, 403, 403, 403},
		"observe": {200, 403, 403, 403}, "cancel": {403, 403, 403, 200}, "stranger": {401, 401, 401, 401},
	} {
		path, headers := w.detach("repeat", "0", as("alice"), "X-Tandem-For: bob"), []string{as(who), "X-Tandem-For: alice"} // Claims give no rights.
		w.expect(want[0], "", "GET "+path, "", headers...)
		w.expect(want[0], "", "GET /v1/runs?by=alice", "", headers...)
		w.expect(want[1], "", "GET "+path+"/events?follow=false", "", headers...)
		w.expect(want[2], "", "POST "+path+"/messages", "1", headers...)
		var run journal.Run
		_ = json.Unmarshal([]byte(w.expect(want[3], "", "DELETE "+path+"?reason=enough", "", headers...)), &run)
		if want[3] == 200 && run.Verdict() != "canceled by "+who+"/alice@near: enough" {
			t.Errorf("%s: %s", who, run.Verdict())
		}
	}
	w.expect(200, `"runs":[]`, "GET /v1/runs", "", as("bob"))
	path := w.detach("double", "21", as("alice"), "Idempotency-Key: k")
	w.expect(200, `"by":"bob"`, "POST /v1/actors/math/double", "21", as("bob"), "Idempotency-Key: k", "X-Tandem-Unattended: 1m")
	w.expect(200, `"result":42`, "GET "+path+"?wait=1m", "", as("alice"))
	if got := w.expect(200, `"state":"ok"`, "GET "+path, "", as("observe")); strings.Contains(got, "result") {
		t.Errorf("an observer reads %s", got)
	}
}
