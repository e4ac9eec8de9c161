package gateway

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/gojson"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestRun_callsAnyEndpoint(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	resp, body := w.do("POST", "/v1/actors/math/double", "9007199254740993")
	if resp.StatusCode != 200 || body != "18014398509481986" || resp.Header.Get("Content-Type") != "application/json" || resp.Header.Get(headerContext) == "" {
		t.Errorf("%s, %v, %s", resp.Status, resp.Header, body)
	}
	f := w.open("/v1/actors/math/double", "2", "Accept: text/event-stream").next()
	if f.Type != "end" || f.Outcome != "ok" || string(f.Result) != "4" || f.Context == "" {
		t.Errorf("as a stream: %+v", f)
	}
	testkit.Eventually(w, "idle", w.isIdle)
}

// What a client sends as JSON reaches an endpoint in Go as encoding/json decodes it, and what that
// returns reaches the client as encoding/json encodes it, but for durations, which are text.
func TestRun_valuesArriveAsTheyWereSent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	_, err := w.far.Spawn(t.Context(), "echo", cluster.Func[*testkit.Sample, *testkit.Sample]("echo").
		Serve(func(_ context.Context, s *testkit.Sample) (*testkit.Sample, error) { return s, nil }))
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(40) {
		want := testkit.NewSample(seed, 2)
		text, err := json.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		got := new(testkit.Sample)
		_, body := w.do("POST", "/v1/actors/echo/echo", string(text))
		if err := gojson.Unmarshal([]byte(body), got); err != nil {
			t.Fatalf("seed %d: %v: %.300s", seed, err, body)
		}
		if back, err := json.Marshal(got); string(back) != string(text) || err != nil { // In Extra, only that can be compared.
			t.Errorf("seed %d: sent %s\ngot %s, %v", seed, text, back, err)
		}
	}
}

func TestRun_bytesGoAsTheyAre(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	type odd struct {
		Raw []byte `cbor:"1,keyasint"`
	}
	const flip, first = cluster.Func[[]byte, []byte]("flip"), cluster.Func[odd, odd]("first")
	_, err := w.far.Spawn(t.Context(), "bytes",
		flip.Serve(func(_ context.Context, b []byte) ([]byte, error) { slices.Reverse(b); return b, nil }),
		first.Serve(func(_ context.Context, o odd) (odd, error) { return odd{o.Raw[:1]}, nil }))
	if err != nil {
		t.Fatal(err)
	}
	resp, body := w.do("POST", "/v1/actors/bytes/flip", "\xff\x00a", "Content-Type: application/octet-stream")
	if body != "a\x00\xff" || resp.Header.Get("Content-Type") != "application/octet-stream" {
		t.Errorf("%s, %v, %q", resp.Status, resp.Header, body)
	}
	resp, body = w.do("POST", "/v1/actors/bytes/first", "\xa1\x01\x42\xff\x00", "Content-Type: Application/CBOR; version=1") // {1: h'ff00'}
	if body != "\xa1\x01\x41\xff" || resp.Header.Get("Content-Type") != "application/cbor" {
		t.Errorf("%s, %v, %q", resp.Status, resp.Header, body)
	}
	resp, body = w.do("POST", "/v1/actors/math/repeat", "\x01", "Content-Type: application/cbor")
	if p := w.problem(resp, body); p.Status != 415 || p.Code != "streams" {
		t.Errorf("to a stream: %s", body)
	}
}

func TestRun_namesMayHoldAnything(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	const odd = cluster.Func[cluster.None, string]("?a/b c%")
	if _, err := w.far.Spawn(t.Context(), "é/..", odd.Serve(func(_ context.Context, _ cluster.None) (string, error) { return "here", nil })); err != nil {
		t.Fatal(err)
	}
	if resp, body := w.do("POST", "/v1/actors/%C3%A9%2F../%3Fa%2Fb%20c%25", ""); body != `"here"` {
		t.Errorf("%s, %s", resp.Status, body)
	}
}

func TestRun_saysWhatIsWrong(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{MaxBody: 1000})
	for _, tt := range []struct {
		path, body, header string
		status             int
		code, detail       string
	}{
		{"/v1/actors/nobody/double", "1", "", 404, "actor-not-found", "nobody"},
		{"/v1/actors/math/treble", "1", "", 404, "endpoint-not-found", `"double"`},
		{"/v1/actors/%07/double", "1", "", 422, "name", "U+0007"},
		{"/v1/actors/math/double", `"1"`, "", 422, "argument", "int"},
		{"/v1/actors/math/double", `1.5`, "", 422, "argument", "int"},
		{"/v1/actors/math/double", `hello`, "", 400, "json", "not JSON"},
		{"/v1/actors/math/double", "\"\xff\xfe\"", "", 400, "json", "not UTF-8"},
		{"/v1/actors/math/double", `"` + strings.Repeat("x", 1000) + `"`, "", 413, "too-large", "1000 bytes"},
		{"/v1/actors/math/double", "-422", "", 422, "bad-request", "the prompt is empty"},
		{"/v1/actors/math/double", "-1", "", 500, "failed", "it is negative"},
		{"/v1/actors/math/double", "1", "X-Request-Timeout: soon", 400, "timeout", "2.5s"},
		{"/v1/actors/math/double", "1", "Grpc-Timeout: 5", 400, "timeout", "500m"},
		{"/v1/actors/math/wait", `""`, "Grpc-Timeout: 20m", 504, "deadline", "not done in time"},
		{"/v1/actors/math/wait", `""`, "X-Request-Timeout: 0.02", 504, "deadline", "not done in time"},
		{"/v1/actors/math/repeat", "1", "Accept: application/json", 406, "streams", "math/repeat returns a stream"},
		{"/v1/actors/math/repeat", `"x"`, "", 422, "argument", "int"},
		{"/v1/actors/math/repeat", "1", "Idempotency-Key: k", 422, "key-stream", "cannot be repeated"},
		{"/v1/actors/math", "1", "", 405, "method", "DELETE"},
		{"/v2", "1", "", 404, "no-operation", "openapi.json"},
		{"/v1/actors/math/double?x=1", "1", "", 422, "invalid", "validation failed"},
		{"/v1/actors/math/double", "1", "Origin: http://example.org", 403, "cross-site", "web pages"},
		{"/v1/actors/math/double", "1", "X-Forwarded-For: 10.0.0.1", 403, "loopback-only", "proxy"},
	} {
		headers := []string{tt.header}
		if tt.header == "" {
			headers = nil
		}
		resp, body := w.do("POST", tt.path, tt.body, headers...)
		p := w.problem(resp, body)
		if p.Status != tt.status || p.Code != tt.code || !strings.Contains(p.Detail, tt.detail) {
			t.Errorf("%s %.20s %s: %s\nwant %d, %s, %s", tt.path, tt.body, tt.header, body, tt.status, tt.code, tt.detail)
		}
	}
	testkit.Eventually(w, "idle", w.isIdle)
}

func TestRun_givesTheLimitOfABodyInAField(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{MaxBody: 1000})
	w.expect(413, `"limit":1000`, "POST /v1/actors/math/double", `"`+strings.Repeat("x", 1000)+`"`)
}

func TestRun_namesTheDefaultLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{MaxWait: 20 * time.Millisecond})
	w.expect(504, "allows 20ms for a request without X-Request-Timeout", "POST /v1/actors/math/wait", `""`)
	w.expect(504, "allows 20ms", "POST /v1/actors/math/wait", `""`, "X-Tandem-Timeout-From: worker")
}
