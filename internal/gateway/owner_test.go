package gateway

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/mcpserver"
	"github.com/tandem-actors/tandem/internal/gateway/upload"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// hold starts a call that runs until it is canceled, or the test ends.
func (w *world) hold(path, body string, headers ...string) {
	w.Helper()
	before := w.far.Stats().Tasks
	r := w.request("POST", path, body, headers...)
	go func() {
		if resp, err := w.client.Do(r); err == nil {
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
		}
	}()
	testkit.Eventually(w, "it runs", func() bool { return w.far.Stats().Tasks > before })
}

func TestOwner_listsAndCancelsAllOwnWork(t *testing.T) {
	slow(t)
	cfg := Config{Tokens: people(t)}
	w := newRegistered(t, cfg)
	other := &world{T: t, near: w.far}
	other.serve(cfg)
	here, there := w.open("/v1/actors/math/repeat", "0", as("alice")), other.open("/v1/actors/math/repeat", "0", as("alice"), "X-Tandem-For: carol")
	run := w.detach("repeat", "0", as("alice"))
	attached, bobs := w.open("/v1/actors/math/repeat", "0", as("alice"), "X-Tandem-Unattended: 1h"), w.open("/v1/actors/math/repeat", "0", as("bob"))
	want := []string{here.next().Context, there.next().Context, strings.TrimPrefix(run, pathRuns+"/"), attached.next().Context}
	slices.Sort(want)
	bobs.next()

	var list Contexts
	_ = json.Unmarshal([]byte(w.expect(200, "", "GET /v1/contexts", "", as("alice"))), &list)
	var listed []string
	for _, c := range list.Contexts {
		listed = append(listed, c.Context)
	}
	slices.Sort(listed)
	if !slices.Equal(listed, want) {
		t.Errorf("alice sees %+v, want %s", list, want)
	}
	w.expect(200, `"contexts":[{"context":"`+there.id, "GET /v1/contexts?by=alice/carol", "", as("alice"))
	w.expect(200, `"canceled":[]`, "DELETE /v1/contexts?by=ali", "", as("cancel"))
	w.expect(422, "by", "DELETE /v1/contexts", "", as("alice"))
	w.expect(422, "name", "DELETE /v1/contexts?by=%0A", "", as("cancel"))

	var answer api.CanceledWork
	_ = json.Unmarshal([]byte(w.expect(200, "", "DELETE /v1/contexts?by=alice&reason=done", "", as("alice"))), &answer)
	if !slices.Equal(answer.Canceled, want) {
		t.Errorf("canceled %s, want %s", answer.Canceled, want)
	}
	attached.nextEvent() // Its first value.
	for _, r := range []*clientStream{here, there, attached} {
		if f := r.nextEvent(); f.Problem == nil || f.Problem.Canceller != "alice@near" || f.Problem.Reason != "done" {
			t.Errorf("a stream ends with %+v, %+v", f, f.Problem)
		}
	}
	w.expect(200, `"reason":"done"`, "GET "+run+"?wait=1m", "", as("alice"))
	w.expect(200, "", "POST /v1/contexts/"+bobs.id+"/messages", "1", as("bob"))
}

func TestOwner_hasIdempotencyKeysOfTheirOwn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{Tokens: people(t), MaxKeys: 4})
	w.expect(200, "2", "POST /v1/actors/math/double", "1", as("alice"), "Idempotency-Key: 1")
	for i := 1; i < 10; i++ { // They fill the table, too.
		if resp, body := w.do("POST", "/v1/actors/math/double", "1", as("bob"), fmt.Sprint("Idempotency-Key: ", i)); body != "2" || resp.Header.Get(headerReplayed) != "" {
			t.Errorf("bob gets %s, %v", body, resp.Header)
		}
	}
	if resp, _ := w.do("POST", "/v1/actors/math/double", "1", as("alice"), "Idempotency-Key: 1"); resp.Header.Get(headerReplayed) == "" {
		t.Error("the work of alice has run twice")
	}
	w.expect(200, "4", "POST /v1/actors/math/double", "2", as("alice"), "Idempotency-Key: 9")
}

func TestOwner_limitsLeaveRoomForOthers(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t), OwnerRequests: 2, OwnerMemory: 6000})
	text := `"` + strings.Repeat("x", 998) + `"`
	w.hold("/v1/actors/math/wait", text, as("alice"))
	w.expect(429, "limits.owner_memory", "POST /v1/actors/math/wait", text, as("alice"))
	w.expect(413, "limits.owner_memory", "POST /v1/actors/math/wait", text+strings.Repeat(" ", 1000), as("bob"))
	w.hold("/v1/actors/math/wait", `""`, as("alice"), "X-Tandem-For: carol")
	w.expect(429, "limits.owner_requests", "POST /v1/actors/math/double", "1", as("alice"), "X-Tandem-For: dave")
	w.hold("/v1/actors/math/wait", text, as("bob"))
	w.expect(200, "", "DELETE /v1/contexts?by=alice", "", as("alice"))
	testkit.Eventually(w, "alice has room again", func() bool { _, body := w.do("POST", "/v1/actors/math/double", "1", as("alice")); return body == "2" })
}

func TestOwner_limitOfRuns(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	m, err := manager.New(w.far, manager.Limits{OwnerRuns: 2, OwnerArgs: 100}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Stop(errClosed); m.Wait() })
	first := w.detach("repeat", "0", as("alice"))
	w.expect(429, "limits.owner_memory", "POST /v1/actors/math/wait", `"`+strings.Repeat("x", 100)+`"`, as("alice"), "Prefer: respond-async")
	w.detach("repeat", "0", as("alice"), "X-Tandem-For: carol")
	w.expect(429, "limits.owner_runs", "POST /v1/actors/math/repeat", "0", as("alice"), "Prefer: respond-async")
	w.detach("repeat", "0", as("bob"))
	w.expect(200, "", "DELETE "+first, "", as("alice"))
	w.detach("repeat", "0", as("alice"))
}

// All slots and all memory are taken, and every kind of cancel still works.
func TestCancel_isNeverRefusedForLoad(t *testing.T) {
	slow(t)
	w := newRegistered(t, Config{Tools: offer(testTools), MaxContexts: 3, MaxMemory: 1 << 20})
	w.spawnTalk()
	paths := []string{w.detach("repeat", "0"), w.detach("repeat", "0")}
	w.hold(pathMCP, callOf("talk", 1, ""), mcpHeaders...)
	w.hold(pathMCP, callOf("talk", 2, ""), mcpHeaders...)
	w.hold("/v1/actors/math/wait", `""`)
	a, b := w.gateway.newBody(t.Context()), w.gateway.newBody(t.Context()) // One body may not take everything.
	fill := func() {
		a.Free()
		b.Free()
		left := w.gateway.memory.Max - w.gateway.memory.Used()
		if a.Reserve(left/2) != nil || b.Reserve(left-left/2) != nil {
			t.Fatal("the memory cannot be filled")
		}
	}
	fill()
	w.expect(429, "", "POST /mcp", callOf("talk", 3, ""), mcpHeaders...)
	w.expect(200, "canceled by", "POST /mcp", `{"jsonrpc":"2.0","id":4,"method":"tools/call","params":{"name":"run_cancel","arguments":{"id":"`+strings.TrimPrefix(paths[0], pathRuns+"/")+`"}}}`, mcpHeaders...)
	w.expect(200, `"state":"canceled"`, "DELETE "+paths[1], "")
	for _, cancel := range []string{cancelOf(1, ""), "[" + cancelOf(7, "") + "," + cancelOf(2, "") + "]"} {
		fill()
		before := w.far.Stats().Tasks
		r := w.request("POST", pathMCP, cancel, mcpHeaders...)
		r.ContentLength = -1
		resp, err := w.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != 202 {
			t.Fatalf("%s: %s", cancel, resp.Status)
		}
		testkit.Eventually(w, "the call has ended", func() bool { return w.far.Stats().Tasks < before })
	}
	fill()
	w.expect(200, "", "DELETE /v1/contexts?by=anyone", "")
	testkit.Eventually(w, "nothing runs", w.isIdle)
}

// A request that will be refused is refused before its body is read.
func TestSend_checksBeforeItReads(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{})
	for _, path := range []string{"/v1/runs/nonsense/messages", "/v1/contexts/nonsense/messages"} {
		if resp := w.announce(path, "application/x-ndjson", 8<<20); resp.StatusCode != 404 {
			t.Errorf("%s: %s", path, resp.Status)
		}
	}
}

func TestBody_tooCostlyIsRefusedForGood(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{Tools: offer(testTools), MemoryLimit: 16 << 20})
	w.expect(413, "limits.http_memory", "POST /mcp", callOf("talk", 1, `,"more":[`+strings.Repeat("0,", 30_000)+"0]"), mcpHeaders...)
	w.expect(413, "batch", "POST /mcp", "["+strings.Repeat(cancelOf(1, "")+",", mcpserver.MaxBatch)+"{}]", mcpHeaders...)
	w.expect(413, "limits.http_memory", "POST /v1/actors/math/double", "\x7a\x00\x08\x00\x00"+strings.Repeat("\x01", 1<<19), "Content-Type: application/cbor")
	if resp := w.announce("/v1/actors/math/double", "application/json", 1<<20+1); resp.StatusCode != 413 {
		t.Errorf("JSON: %s", resp.Status)
	}
}

func TestStream_largeValuesArriveWhole(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	text := strings.Repeat("ü\u200e<", api.LargeValue)
	for _, accept := range []string{"application/x-ndjson", "text/event-stream"} {
		r := w.open("/v1/actors/math/repeat", "0", "Accept: "+accept)
		r.next()
		w.expect(200, "", "POST /v1/contexts/"+r.id+"/messages?end=true", `"`+text+`"`)
		var got string
		if f := r.nextEvent(); json.Unmarshal(f.Value, &got) != nil || got != text || r.nextEvent().Outcome != "ok" {
			t.Errorf("%s: %.80s", accept, f.Value)
		}
	}
}

// The headers give a positive time or an error.
func FuzzTimeouts(f *testing.F) {
	f.Add(`wait="10", respond-async`, "2.5s", "500m", "forever")
	f.Add("wait=4294967295", "1e300", "99999999H", "-0")
	f.Add("", "NaN", "", "1e-30")
	f.Fuzz(func(t *testing.T, prefer, timeout, grpc, unattended string) {
		h := map[string][]string{web.HeaderPrefer: {prefer}, web.HeaderTimeout: {timeout}, web.HeaderGRPCTimeout: {grpc}}
		if d, _, err := web.RequestTimeout(h); d < 0 || err == nil && d == 0 && timeout+grpc != "" || d > 0 && time.Now().Add(d).Before(time.Now().Add(-time.Hour)) {
			t.Errorf("a timeout of %v, %v", d, err)
		}
		if mode, err := (&api.Headers{Unattended: unattended}).Mode(h, true); err == nil && mode.Unattended < 0 {
			t.Errorf("unattended for %v", mode.Unattended)
		}
	})
}

// A body arrives whole, and its values are those that package json finds in its lines.
func FuzzBody(f *testing.F) {
	f.Add([]byte("1\r\n\n {\"a\": [\"\\\",\", 2]}\n\"b\""), true)
	f.Add([]byte("[1,\n2]"), false)
	g := New(Config{})
	f.Fuzz(func(t *testing.T, data []byte, lines bool) {
		b := g.newBody(t.Context())
		defer b.Free()
		r := httptest.NewRequest("POST", "/", struct{ io.Reader }{strings.NewReader(string(data))}) // Its length is unknown.
		if err := b.Load(httptest.NewRecorder(), r, defaultMaxBody, costJSON); err != nil || string(b.Data) != string(data) || g.memory.Used() != costJSON*int64(len(data)) {
			t.Fatalf("read %q and counted %d: %v", b.Data, g.memory.Used(), err)
		}
		if strings.ContainsFunc(string(data), func(r rune) bool { return unicode.IsSpace(r) && !strings.ContainsRune(" \t\r\n", r) }) {
			return // The gateway also skips lines with other spaces than those of JSON.
		}
		messages := upload.Whole(data, false)
		if lines {
			messages, data = b.messages(strings.NewReader(string(data)), true), []byte(strings.TrimPrefix(string(data), "\uFEFF"))
		}
		all := json.NewDecoder(strings.NewReader(string(data)))
		all.UseNumber()
		for m, err := range messages {
			if err != nil {
				return
			}
			v := m.Value
			var want, got any
			one := json.NewDecoder(strings.NewReader(string(v)))
			one.UseNumber()
			if err := one.Decode(&got); err != nil || all.Decode(&want) != nil || fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", want) {
				t.Fatalf("%s is %v, want %v: %v", v, got, want, err)
			}
			if value.CountValues(v) < nodes(got) {
				t.Fatalf("%s has %d values, not %d", v, nodes(got), value.CountValues(v))
			}
		}
		if all.More() {
			t.Fatal("a value is left out")
		}
	})
}

// nodes counts the values and keys in v.
func nodes(v any) int64 {
	n := int64(1)
	switch v := v.(type) {
	case []any:
		for _, e := range v {
			n += nodes(e)
		}
	case map[string]any:
		for _, e := range v {
			n += 1 + nodes(e)
		}
	}
	return n
}
