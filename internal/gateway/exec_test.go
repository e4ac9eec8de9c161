package gateway

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const (
	acceptFrames = "Accept: " + web.Frames + ", " + web.Lines + ";q=0.5"
	acceptBytes  = "Accept: " + web.Bytes
	sendsBytes   = "Content-Type: " + web.Bytes
	sendsLines   = "Content-Type: " + web.Lines
)

// spawnPrograms starts the actor sh, which speaks like a pool of programs. The first argument says what it does. Its
// endpoints same, count and unpack stand for those of a worker. Package e2e has the tests with real ones.
func (w *world) spawnPrograms() {
	w.Helper()
	blocks := cluster.Buffer{Overrun: cluster.OverrunBlocks}
	_, err := w.far.Spawn(testkit.Soon(w), "sh",
		job.ExecOf("run").Serve(w.program).WithBuffer(blocks),
		cluster.Func[[]byte, value.Data]("same").Serve(func(_ context.Context, b []byte) (value.Data, error) {
			return value.Data{Bytes: append([]byte{}, b...), AsBase64: true}, nil
		}),
		cluster.Task[value.JSON, cluster.None, []byte, cluster.None, []int]("count").Serve(
			func(ctx context.Context, c *cluster.Child[cluster.None, []byte, cluster.None], _ value.JSON) (sizes []int, err error) {
				_ = c.Started(ctx, cluster.None{})
				for b, err := range c.All(ctx) {
					sizes = append(sizes, len(b))
					if err != nil {
						return nil, err
					}
				}
				return sizes, nil
			}).WithBuffer(blocks),
		cluster.Task[[]string, cluster.None, cluster.None, value.Data, []byte]("unpack").Serve(
			func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, value.Data], parts []string) ([]byte, error) {
				_ = c.Started(ctx, cluster.None{})
				for _, part := range parts {
					text, isText := strings.CutPrefix(part, "text ")
					v := value.Data{Bytes: []byte(text), AsBase64: true}
					if isText {
						v = value.Data{JSON: value.Base64([]byte(text))}
					}
					if part == "fail" {
						return nil, &pool.JobError{Message: "as you wish", Stack: "line 7"}
					} else if err := c.Send(ctx, v); err != nil {
						return nil, err
					}
				}
				return []byte("!"), nil
			}))
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) program(ctx context.Context, c *cluster.Child[cluster.None, []byte, job.Output], arg job.ExecArgs) (job.Exit, error) {
	if err := c.Started(ctx, cluster.None{}); err != nil {
		return job.Exit{}, err
	}
	var err error
	switch name := string(arg.Args[0]); name {
	case "args":
		err = c.Send(ctx, job.Output{Stdout: fmt.Appendf(nil, "%q %v %q %t", arg.Args[1:], arg.Env, arg.Dir, arg.Merge)})
	case "fetch":
		err = c.Send(ctx, job.Output{Stdout: fmt.Appendf(nil, "%q", arg.Fetch)})
	case "fail":
		return job.Exit{Status: 3}, errors.Join(c.Send(ctx, job.Output{Stdout: bytes.Join(arg.Args[1:], nil)}), c.Send(ctx, job.Output{Stderr: []byte("no such file\n")}))
	case "split":
		err = errors.Join(c.Send(ctx, job.Output{Stdout: []byte("a\xc3")}), c.Send(ctx, job.Output{Stdout: []byte("\xa9\xc3")}), c.Send(ctx, job.Output{Files: []byte("tar")}))
	case "sleep":
		<-ctx.Done()
		w.ended <- context.Cause(ctx)
	case "cat", "head":
		defer func() { w.ended <- context.Cause(ctx) }()
		for data, err := range c.All(ctx) {
			if err == nil {
				err = c.Send(ctx, job.Output{Stdout: data})
			}
			if err != nil || name == "head" {
				return job.Exit{}, err
			}
		}
	}
	return job.Exit{}, err
}

// A frameStream reads an answer of the type [web.Frames].
type frameStream struct {
	w    *world
	resp *http.Response
	in   *bufio.Reader
}

// frames sends r, and returns its answer.
func (w *world) frames(r *http.Request) *frameStream {
	w.Helper()
	resp, err := w.client.Do(r)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = resp.Body.Close() })
	if kind := resp.Header.Get("Content-Type"); kind != web.Frames {
		text, _ := io.ReadAll(resp.Body)
		w.Fatalf("the answer is %s, %s: %s", resp.Status, kind, text)
	}
	return &frameStream{w, resp, bufio.NewReader(resp.Body)}
}

// next returns the next frame that is not a heartbeat.
func (s *frameStream) next() (f Frame) {
	s.w.Helper()
	line, err := s.in.ReadBytes('\n')
	if err = errors.Join(err, json.Unmarshal(line, &f)); err == nil && f.Size != nil {
		f.Raw = make([]byte, *f.Size)
		_, err = io.ReadFull(s.in, f.Raw)
	}
	if err != nil {
		s.w.Fatalf("%.200q: %v", line, err)
	}
	s.w.checkDescribed(s.resp, line)
	if f.Type == frameHeartbeat {
		return s.next()
	}
	return f
}

// rest returns the raw bytes of all further frames before the last one, and that frame.
func (s *frameStream) rest() (output string, end Frame) {
	s.w.Helper()
	var all []byte
	for end = s.next(); end.Type != frameEnd; end = s.next() {
		all = append(all, end.Raw...)
	}
	return string(all), end
}

// outcome returns the last frame of the answer to a request for frames. A problem with a status becomes one, too.
func (w *world) outcome(path, body string, headers ...string) (end Frame) {
	w.Helper()
	resp, text := w.do("POST", path, body, append(headers, acceptFrames)...)
	if resp.StatusCode != http.StatusOK {
		return Frame{Problem: new(w.problem(resp, text))}
	}
	_, end = (&frameStream{w, resp, bufio.NewReader(strings.NewReader(text + "\n"))}).rest()
	return end
}

func TestExec_runsPrograms(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.spawnPrograms()
	for _, tt := range []struct{ query, body, want string }{
		{"", `{"args": ["args", "é", ""], "env": {"A": "1"}, "dir": "src", "merge": true}`, `["é" ""] map[A:1] "src" true`},
		{"?endpoint=run", `{"args_base64": ["YXJncw==", "/w=="]}`, `["\xff"] map[] "" false`},
		{"", `{"args": ["args"], "env_base64": {"A": "6Q=="}, "dir_base64": "6Q=="}`, "[] map[A:\xe9] \"\\xe9\" false"},
		{"", `{"args": ["fetch"], "fetch_base64": ["YQ==", "6Q=="]}`, `["a" "\xe9"]`},
		{"?arg=args&arg=&arg=a,b%3B&env=A=1=2&dir=src&merge=true", "", `["" "a,b;"] map[A:1=2] "src" true`},
		{"", `{"args": ["cat"]}`, ""}, // It finds its input ended.
		{"?arg=cat&input=body", "\xff\n{", "\xff\n{"},
	} {
		got, end := w.frames(w.request("POST", "/v1/exec/sh"+tt.query, tt.body, acceptFrames)).rest()
		if got != tt.want || end.Outcome != "ok" || end.Exit == nil || end.Exit.Status != 0 {
			t.Errorf("%+v: %q, then %+v", tt, got, end)
		}
	}
	if end := w.outcome("/v1/exec/sh?arg=fail", ""); end.Outcome != "ok" || end.Exit == nil || end.Exit.Status != 3 {
		t.Errorf("a program that fails ends with %+v", end)
	}
	// In text, a character stays whole, and other bytes are exact, too.
	_, got := w.do("POST", "/v1/exec/sh?arg=split", "")
	want := `{"type":"stdout","value":"a"}` + "\n" + `{"type":"stdout","value":"é"}` + "\n" + `{"type":"files","bytes":"dGFy"}` + "\n" + `{"type":"stdout","value":"` + "\uFFFD" + `","bytes":"ww=="}`
	if !strings.Contains(got, want) {
		t.Errorf("as NDJSON:\n%s", got)
	}
	testkit.Eventually(w, "idle", w.isIdle)
}

func TestRun_saysThatWorkHasNotBegun(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.spawnPrograms()
	for _, tt := range []struct{ path, body, header, code string }{
		{"/v1/exec/nobody", "", "", "actor-not-found"},
		{"/v1/exec/math", "", "", "endpoint-not-found"},
		{"/v1/exec/sh?endpoint=other", "", "", "endpoint-not-found"},
		{"/v1/exec/sh", "hello", "", "json"},
		{"/v1/exec/sh", `{"stdin": "a"}`, "", "argument"},
		{"/v1/exec/sh", `{"args": ["a"], "args_base64": ["YQ=="]}`, "", "argument"},
		{"/v1/exec/sh", `{"fetch": ["a"], "fetch_base64": ["YQ=="]}`, "", "argument"},
		{"/v1/exec/sh", `{"env": {"A": "a"}, "env_base64": {"B": "YQ=="}}`, "", "argument"},
		{"/v1/exec/sh?dir=a", `{"dir_base64": "YQ=="}`, "", "argument"},
		{"/v1/exec/sh", `{"fetch_base64": ["YQ=="]}`, "Prefer: respond-async", "argument"},
		{"/v1/exec/sh?arg=a", `{"args": ["a"]}`, "", "argument"},
		{"/v1/exec/sh?env=A", "", "", "argument"},
		{"/v1/exec/sh?arg=a;b", "", "", "invalid"},
		{"/v1/exec/sh?arg=cat", "", "Idempotency-Key: 1", "key-stream"},
		{"/v1/exec/sh?arg=cat", "", "X-Tandem-Max-Pause: long", "timeout"},
		{"/v1/exec/sh?arg=cat&input=body", "", "Prefer: respond-async", "unattended"},
		{"/v1/actors/math/double?input=body", "1", "", "no-stream"},
		{"/v1/actors/math/double?arg=1", "", "", "invalid"},
		{"/v1/actors/math/repeat?input=body&arg=one", "", "", "json"},
		{"/v1/actors/math/double", `"one"`, "", "argument"},
		{"/v1/actors/math/double?input=file", "1", "", "invalid"},
		{"/v1/actors/math/double?unknown=1", "1", "", "invalid"},
		{"/v1/actors/math/double", "1", "X-Tandem-Parent: me", "parent"},
		{"/v1/actors/math/double", "1", "X-Forwarded-For: 192.0.2.1", "loopback-only"},
		{"/v1/contexts/none/messages", "1", "", "context-not-found"},
	} {
		headers := strings.FieldsFunc(tt.header, func(r rune) bool { return r == '\n' })
		if p := w.outcome(tt.path, tt.body, headers...).Problem; p == nil || p.Code != tt.code || p.Begun == nil || *p.Begun {
			t.Errorf("%+v: %+v", tt, p)
		}
	}
	for path, body := range map[string]string{"/v1/actors/math/double": "-422", "/v1/actors/sh/unpack": `["fail"]`} {
		if p := w.outcome(path, body).Problem; p == nil || p.Begun != nil {
			t.Errorf("%s has begun, and ends with %+v", path, p)
		}
	}
}

// Bytes stay apart from text that looks like base64.
func TestFrames_carryRawBytes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.spawnPrograms()
	if end := w.outcome("/v1/actors/sh/same", "\xff\x00", sendsBytes); string(end.Raw) != "\xff\x00" || end.Result != nil {
		t.Errorf("a call ends with %+v", end)
	}
	if end := w.outcome("/v1/actors/math/double", "21"); string(end.Result) != "42" || end.Size != nil {
		t.Errorf("a call with JSON ends with %+v", end)
	}
	s := w.frames(w.request("POST", "/v1/actors/sh/unpack", `["a\n", "text a", ""]`, acceptFrames))
	if all := []Frame{s.next(), s.next(), s.next(), s.next(), s.next()}; all[0].Type != frameStarted || string(all[1].Raw) != "a\n" ||
		string(all[2].Value) != `"YQ=="` || all[3].Size == nil || string(all[4].Raw) != "!" {
		t.Errorf("the stream is %+v", all)
	}
	if p := w.outcome("/v1/actors/sh/unpack", `["fail"]`).Problem; p == nil || p.Stack != "line 7" {
		t.Errorf("a failure is %+v", p)
	}

	// The id comes while a function runs.
	s = w.frames(w.request("POST", "/v1/actors/math/wait", `""`, acceptFrames))
	w.expect(200, "", "DELETE /v1/contexts/"+s.resp.Header.Get(headerContext)+"?reason=enough", "")
	if _, end := s.rest(); end.Problem == nil || end.Problem.Reason != "enough" {
		t.Errorf("the call ends with %+v", end)
	}
}

func TestRaw_failureNeverLooksLikeSuccess(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.spawnPrograms()
	const cut = 0
	for _, tt := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"/v1/exec/sh?arg=cat&input=body", "\xff\x00", 200, "\xff\x00"},
		{"/v1/exec/sh?arg=cat", "", 200, ""},
		{"/v1/exec/sh?arg=fail", "", 500, "exit status 3: no such file"},
		{"/v1/exec/sh?arg=fail&arg=half", "", cut, "half"},
		{"/v1/exec/sh", `{"args": ["cat"], "fetch": ["out"]}`, 406, "frames"},
		{"/v1/actors/sh/unpack", `["a", "b"]`, 200, "ab!"},
		{"/v1/actors/sh/unpack", `["fail"]`, 500, "as you wish"},
		{"/v1/actors/sh/unpack", `["text a"]`, 406, "Accept rules out"},
		{"/v1/actors/sh/unpack", `["a", "text b"]`, cut, "a"},
		{"/v1/actors/sh/count?input=body", "abc", 200, "[3]\n"},
	} {
		resp, err := w.client.Do(w.request("POST", tt.path, tt.body, acceptBytes))
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil {
			resp.StatusCode = cut
		}
		if resp.StatusCode != tt.status || string(got) != tt.want && (tt.status < 400 || !strings.Contains(string(got), tt.want)) {
			t.Errorf("%+v: %d, %q, %v", tt, resp.StatusCode, got, err)
		}
	}
}

func TestStream_badRequestBeforeTheFirstValueHasItsStatus(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.gateway.startDelay = time.Hour
	_, err := w.far.Spawn(t.Context(), "model", cluster.Task[int, any, cluster.None, int, cluster.None]("generate").Serve(
		func(ctx context.Context, c *cluster.Child[any, cluster.None, int], tokens int) (cluster.None, error) {
			_ = c.Started(ctx, nil)
			if tokens > 0 {
				_ = c.Send(ctx, 1)
			}
			return cluster.None{}, &pool.JobError{Message: "no prompt", BadRequest: tokens >= 0}
		}))
	if err != nil {
		t.Fatal(err)
	}
	const request = "POST /v1/actors/model/generate"
	w.expect(422, "no prompt", request, "0")
	w.expect(200, `"type":"started"`, request, "1")
	w.expect(200, `"type":"started"`, request, "-1")
	w.expect(200, `"code":"bad-request"`, request, "0", "Accept: "+web.Lines)
}
