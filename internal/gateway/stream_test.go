package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestStream_sendsEveryFrame(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	for accept, kind := range map[string]string{"*/*": "application/x-ndjson", "text/event-stream": "text/event-stream"} {
		r := w.open("/v1/actors/math/repeat", "10", "Accept: "+accept)
		if got := r.resp.Header.Get("Content-Type"); got != kind || r.resp.StatusCode != 200 {
			t.Errorf("Accept %s: %s, %s", accept, r.resp.Status, got)
		}
		if f := r.next(); f.Type != "started" || f.Context != r.id || string(f.Value) != `"up"` {
			t.Errorf("begins with %+v", f)
		}
		to := "/v1/contexts/" + r.id + "/messages"
		if resp, body := w.do("POST", to, `{"n":9007199254740993}`); resp.StatusCode != 200 || body != `{"api":"v1","sent":1}` {
			t.Errorf("%s, %s", resp.Status, body)
		}
		if f := r.next(); f.Type != "value" || string(f.Value) != `{"n":9007199254740993}` {
			t.Errorf("then %+v", f)
		}
		if _, body := w.do("POST", to+"?end=true", "null\n\n[1]\n", "Content-Type: Application/X-NDJSON"); body != `{"api":"v1","sent":2}` {
			t.Error(body)
		}
		if a, b := r.next(), r.next(); string(a.Value) != "null" || string(b.Value) != "[1]" {
			t.Errorf("then %+v, %+v", a, b)
		}
		if f := r.next(); f.Type != "end" || f.Outcome != "ok" || string(f.Result) != "13" || f.Problem != nil || f.Context != r.id {
			t.Errorf("ends with %+v", f)
		}
		if err := w.end(); err != nil {
			t.Errorf("the endpoint was interrupted: %v", err)
		}
	}
	testkit.Eventually(w, "idle", w.isIdle)
}

func TestStream_endSaysWhoFailed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	r := w.open("/v1/actors/math/repeat", "0")
	r.next()
	w.do("POST", "/v1/contexts/"+r.id+"/messages", `"fail"`)
	f := r.next()
	if f.Outcome != "error" || f.Problem == nil || f.Problem.Source != "math@far" || f.Problem.ErrorType != "*errors.errorString" || !strings.Contains(f.Problem.Detail, "as you wish") {
		t.Errorf("ends with %+v, %+v", f, f.Problem)
	}
	testkit.Eventually(w, "idle", w.isIdle) // The client may get the last frame a moment before.
	resp, body := w.do("POST", "/v1/contexts/"+r.id+"/messages", "1")
	if p := w.problem(resp, body); p.Code != "context-not-found" {
		t.Errorf("a message for what has ended: %s", body)
	}
}

func TestStream_endSaysWhoCanceled(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	for _, path := range []string{"/v1/contexts/%s?reason=too+expensive", "/v1/actors/math?reason=too+expensive"} {
		r := w.open("/v1/actors/math/repeat", "0")
		r.next()
		if strings.Contains(path, "%s") {
			path = fmt.Sprintf(path, r.id)
		}
		resp, body := w.do("DELETE", path, "")
		if resp.StatusCode != 200 || !strings.Contains(body, `"canceller":"anyone@near"`) {
			t.Fatalf("%s: %s, %s", path, resp.Status, body)
		}
		f := r.next()
		if f.Outcome != "canceled" || f.Problem.Reason != "too expensive" || f.Problem.Canceller != "anyone@near" || !strings.Contains(body, `"`+f.Problem.Canceller+`"`) {
			t.Errorf("%s says %s, the stream ends with %+v, %+v", path, body, f, f.Problem)
		}
		if c, ok := errors.AsType[*cluster.Canceled](w.end()); !ok || !strings.Contains(c.Error(), "too expensive") {
			t.Errorf("the endpoint was told %v", c)
		}
	}
	resp, body := w.do("DELETE", "/v1/actors/math", "")
	if p := w.problem(resp, body); p.Code != "actor-not-found" {
		t.Errorf("again: %s", body)
	}
	testkit.Eventually(w, "idle", w.isIdle)
}

func TestStream_endSaysThatTheNodeCloses(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	r := w.open("/v1/actors/math/repeat", "0")
	r.next()
	go w.far.Close()
	f := r.next()
	if f.Outcome != "canceled" || f.Problem.Canceller != "far" || f.Problem.Reason != "the node is stopping" {
		t.Errorf("ends with %+v, %+v", f, f.Problem)
	}
}

// Calls are answered with the same codes.
func TestRun_saysWhoCanceled(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	answers := make(chan string, 1)
	go func() {
		resp, body := w.do("POST", "/v1/actors/math/wait", `""`)
		answers <- resp.Status + body
	}()
	testkit.Eventually(w, "it runs", func() bool { return w.far.Stats().Tasks == 1 })
	_, list := w.do("GET", "/v1/contexts", "")
	id := w.gateway.jobs.List()[0].ID.String()
	if !strings.Contains(list, `{"context":"`+id+`","actor":"math","endpoint":"wait","stream":false,`) {
		t.Errorf("it runs %s", list)
	}
	resp, body := w.do("POST", "/v1/contexts/"+id+"/messages", `""`)
	if p := w.problem(resp, body); p.Code != "no-stream" {
		t.Errorf("a message for a call: %s", body)
	}
	w.do("DELETE", "/v1/contexts/"+id+"?reason=enough", "")
	if got := <-answers; !strings.HasPrefix(got, "409 Conflict") || !strings.Contains(got, `"reason":"enough"`) {
		t.Errorf("answered %s", got)
	}
}

// A proxy ends a request that gets no answer for a minute. So a client that accepts a stream gets
// heartbeats from every endpoint, also before the endpoint begins.
func TestRun_heartbeats(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{Heartbeat: 10 * time.Millisecond})
	for accept, want := range map[string]string{"Application/X-NDJSON": `{"type":"heartbeat"}`, "text/html, Text/Event-Stream; q=0.5": ": heartbeat"} {
		r := w.open("/v1/actors/math/wait", `""`, "Accept: "+accept, "Prefer: wait=600")
		if got := r.resp.Header.Get("Content-Type"); r.resp.StatusCode != 200 || got != web.StreamOf(accept) || r.id == "" || r.resp.Header.Get(headerApplied) == "" {
			t.Errorf("Accept: %s: %s, %v", accept, r.resp.Status, r.resp.Header)
		}
		for beats := 0; beats < 3; {
			if !r.lines.Scan() {
				t.Fatalf("cut: %v", r.lines.Err())
			}
			line := r.lines.Text()
			if beats == 0 {
				line = strings.Replace(line, `,"context":"`+r.id+`"`, "", 1)
			}
			if line == want {
				beats++
			} else if line != "" {
				t.Errorf("got %q, want %q", line, want)
			}
		}
		testkit.Eventually(w, "the endpoint runs", func() bool { return w.far.Stats().Tasks > 0 })
		w.do("DELETE", "/v1/contexts/"+r.id+"?reason=enough", "")
		f := r.next()
		for f.Type == frameHeartbeat {
			f = r.next()
		}
		if f.Type != frameEnd || f.Outcome != "canceled" || f.Problem == nil || f.Problem.Reason != "enough" {
			t.Errorf("ends with %+v", f)
		}
		w.end()
	}
	for _, accept := range []string{"*/*", "text/event-stream;q=0, */*", "application/json"} {
		resp, body := w.do("POST", "/v1/actors/math/wait", `""`, "Accept: "+accept, "X-Request-Timeout: 50ms")
		if p := w.problem(resp, body); p.Code != string(job.CodeDeadline) {
			t.Errorf("Accept: %s: %s", accept, body)
		}
	}
	testkit.Eventually(w, "idle", w.isIdle)
}

func TestStream_heartbeats(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{Heartbeat: 10 * time.Millisecond})
	r := w.open("/v1/actors/math/repeat", "0")
	for r.next().Type == frameHeartbeat { // Some may come before the endpoint has started.
	}
	for range 3 {
		if f := r.next(); f.Type != "heartbeat" {
			t.Errorf("got %+v", f)
		}
	}
	w.do("POST", "/v1/contexts/"+r.id+"/messages", "7") // No message is lost between two heartbeats.
	f := r.next()
	for f.Type == "heartbeat" {
		f = r.next()
	}
	if string(f.Value) != "7" {
		t.Errorf("got %+v", f)
	}
	events := w.open("/v1/actors/math/repeat", "0", "Accept: text/event-stream")
	var lines []string
	for len(lines) < 7 && events.lines.Scan() {
		if line := events.lines.Text(); len(lines) > 0 || line != "" && line != ": heartbeat" {
			lines = append(lines, line)
		}
	}
	if got := strings.Join(lines, "|"); !strings.HasPrefix(got, "event: started|data: {") || !strings.HasSuffix(got, "}||: heartbeat||: heartbeat|") {
		t.Errorf("as events: %s", got)
	}
}

// J-20: when a client disconnects, in whatever way, its work is canceled at once. The
// endpoint learns by whom and why.
func TestDisconnect_J20_cancelsTheWork(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(*net.TCPConn) error{
		"close":      (*net.TCPConn).Close,
		"reset":      func(c *net.TCPConn) error { return errors.Join(c.SetLinger(0), c.Close()) },
		"half-close": (*net.TCPConn).CloseWrite,
	} {
		for _, request := range []string{
			"POST /v1/actors/math/wait HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n\"\"",
			"POST /v1/actors/math/wait HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n\"\"\r\n0\r\n\r\n",
			"POST /v1/actors/math/wait HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100002\r\n\r\n\"" + strings.Repeat("x", 100000) + "\"",
			"POST /v1/actors/math/repeat HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n1",
		} {
			t.Run(name+" "+request[19:30], func(t *testing.T) {
				w := newWorld(t, Config{})
				conn, err := net.Dial("tcp", w.addr)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				if _, err := io.WriteString(conn, request); err != nil {
					t.Fatal(err)
				}
				testkit.Eventually(w, "it runs", func() bool { return w.far.Stats().Tasks == 1 })
				if err := leave(conn.(*net.TCPConn)); err != nil {
					t.Fatal(err)
				}
				cause := w.end()
				if want := "canceled by anyone@near: client disconnected"; cause == nil || cause.Error() != want {
					t.Errorf("the endpoint was %v, want %s", cause, want)
				}
				testkit.Eventually(w, "idle", w.isIdle)
			})
		}
	}
}

// Both subtests wait for timeouts of real connections.
func TestLongGateway_timeoutsOfConnections(t *testing.T) {
	testkit.Long(t)
	slow(t)
	t.Run("a slow answer is not a client that left", func(t *testing.T) { // By then, the deadline for the body has passed.
		t.Parallel()
		w := newWorld(t, Config{})
		resp, body := w.do("POST", "/v1/actors/math/wait", `""`, "X-Request-Timeout: 5.5s")
		if p := w.problem(resp, body); p.Code != "deadline" {
			t.Errorf("got %s", body)
		}
	})
	t.Run("a slow reader makes the endpoint wait, one that takes nothing loses it", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t, Config{})
		r := w.open("/v1/actors/math/flood", "100000")
		r.next()
		testkit.Eventually(w, "the endpoint waits", func() bool {
			before := w.far.Stats()
			time.Sleep(50 * time.Millisecond)
			return before == w.far.Stats()
		})
		// Frames are compared with the first one, because decoding all of them under the race detector can use up the
		// client's timeout.
		f := r.nextEvent()
		if len(f.Value) != 100002 {
			t.Fatalf("got %+v", f)
		}
		want := r.lines.Text()
		for range 300 { // More than all buffers hold.
			if !r.lines.Scan() {
				t.Fatalf("the stream was cut: %v", r.lines.Err())
			}
			if got := r.lines.Text(); got != want && got != `{"type":"heartbeat"}` {
				t.Fatalf("got %.200s (%d bytes), and the error %v", got, len(got), r.lines.Err())
			}
		}
		if err := w.end(); err == nil || !strings.Contains(err.Error(), "client did not read for 10s") {
			t.Errorf("the endpoint was %v", err)
		}
	})
}

// A client that does not read cannot delay a cancel.
func TestStream_cancelOvertakesASlowReader(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	r := w.open("/v1/actors/math/flood", "500000")
	r.next()
	testkit.Eventually(w, "the endpoint waits", func() bool {
		before := w.far.Stats()
		time.Sleep(50 * time.Millisecond)
		return before == w.far.Stats()
	})
	start := time.Now()
	w.do("DELETE", "/v1/contexts/"+r.id+"?reason=enough", "")
	if err := w.end(); err == nil || !strings.Contains(err.Error(), "enough") || time.Since(start) > web.WriteTimeout-time.Second {
		t.Errorf("after %v the endpoint was %v", time.Since(start), err)
	}
	for f := r.next(); f.Type != "end"; f = r.next() {
	}
}

func TestGateway_isBounded(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{MaxContexts: 1})
	r := w.open("/v1/actors/math/repeat", "1")
	r.next()
	resp, body := w.do("POST", "/v1/actors/math/double", "1")
	if p := w.problem(resp, body); p.Status != 429 || resp.Header.Get("Retry-After") != "1" {
		t.Errorf("one too many: %s, %v", body, resp.Header)
	}
	_ = r.resp.Body.Close()
	testkit.Eventually(w, "idle", w.isIdle)
	if resp, body := w.do("POST", "/v1/actors/math/double", "1"); resp.StatusCode != 200 {
		t.Errorf("then: %s", body)
	}
}

// Requests that send messages to a slow endpoint are bounded, too.
func TestSend_isBounded(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{MaxContexts: 2})
	const deaf = cluster.Task[int, int, int, int, int]("deaf")
	if _, err := w.far.Spawn(t.Context(), "deaf", deaf.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], _ int) (int, error) {
		if err := c.Started(ctx, 0); err != nil {
			return 0, err
		}
		<-ctx.Done()
		return 0, nil
	}).WithBuffer(cluster.Buffer{Size: 1, Overrun: cluster.OverrunBlocks})); err != nil {
		t.Fatal(err)
	}
	r := w.open("/v1/actors/deaf/deaf", "0")
	r.next()
	to := "/v1/contexts/" + r.id + "/messages"
	answers := make(chan int, 3)
	for range 3 {
		go func() {
			resp, _ := w.do("POST", to, "1\n2\n3", "Content-Type: application/x-ndjson", "X-Request-Timeout: 10s")
			answers <- resp.StatusCode
		}()
	}
	if got := <-answers; got != 429 {
		t.Errorf("one too many is answered with %d", got)
	}
	w.do("DELETE", "/v1/contexts/"+r.id, "")
	for range 2 {
		if got := <-answers; got != 409 {
			t.Errorf("the others, canceled, with %d", got)
		}
	}
}

// If an actor is busy, another one of the same name is tried. If all are, the client gets
// status 429.
func TestRun_busyActorsShareTheWork(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	for range 2 {
		small := w.node(cluster.Config{Peer: w.far, MaxTasks: 1})
		if _, err := small.Spawn(t.Context(), "small", repeat.Serve(w.repeat), double.Serve(func(context.Context, int) (int, error) { return 0, nil })); err != nil {
			t.Fatal(err)
		}
	}
	w.open("/v1/actors/small/repeat", "1").next()
	if resp, body := w.do("POST", "/v1/actors/small/double", "1"); resp.StatusCode != 200 {
		t.Errorf("one is free: %s", body)
	}
	w.open("/v1/actors/small/repeat", "1").next()
	for _, endpoint := range []string{"repeat", "double"} {
		resp, body := w.do("POST", "/v1/actors/small/"+endpoint, "1")
		if p := w.problem(resp, body); p.Status != 429 || p.Code != "busy" || resp.Header.Get("Retry-After") != "1" {
			t.Errorf("%s, one too many: %s, %v", endpoint, body, resp.Header)
		}
	}
}

// An endpoint that has run, and was itself refused by a busy actor, has failed. The answer
// is not 429, and a repeated request runs nothing twice.
func TestRun_busyElsewhereIsAFailure(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	small := w.node(cluster.Config{Peer: w.far, MaxTasks: 1})
	p, err := small.Spawn(t.Context(), "small", repeat.Serve(w.repeat), double.Serve(func(context.Context, int) (int, error) { return 0, nil }))
	if err != nil {
		t.Fatal(err)
	}
	const order = cluster.Func[int, int]("order")
	var ran atomic.Int32
	if _, err := w.far.Spawn(t.Context(), "boss", order.Serve(func(ctx context.Context, n int) (int, error) {
		ran.Add(1)
		p, err := w.far.Find(ctx, p.ID().Name)
		if err != nil {
			return 0, err
		}
		return double.Call(ctx, p, n)
	})); err != nil {
		t.Fatal(err)
	}
	w.open("/v1/actors/small/repeat", "1").next()
	for range 2 {
		resp, body := w.do("POST", "/v1/actors/boss/order", "1", "Idempotency-Key: once")
		if p := w.problem(resp, body); p.Status != 500 || p.Code != "failed" || p.Source != "small@"+small.ID().Name {
			t.Errorf("got %s", body)
		}
	}
	if n := ran.Load(); n != 1 {
		t.Errorf("it ran %d times", n)
	}
}

func TestGateway_drains(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	if resp, body := w.do("GET", "/readyz", ""); resp.StatusCode != 200 || body != `{"status":"ok"}` {
		t.Errorf("ready: %s, %s", resp.Status, body)
	}
	r := w.open("/v1/actors/math/repeat", "1")
	r.next()
	w.gateway.Drain(errClosed)
	if f := r.next(); f.Type != "end" || f.Problem == nil || f.Problem.Code != "stopping" || f.Problem.RetryAfter == 0 {
		t.Errorf("the stream ends with %+v, %+v", f, f.Problem)
	}
	if c, ok := errors.AsType[*cluster.Canceled](w.end()); !ok || c.Origin().Canceller.String() != "near" || !strings.Contains(c.Error(), "the node is stopping") {
		t.Errorf("the endpoint was %v", c)
	}
	for _, path := range []string{"/readyz", "/v1/actors/math/double"} {
		method := map[bool]string{true: http.MethodGet, false: http.MethodPost}[path == "/readyz"]
		resp, body := w.do(method, path, "")
		if p := w.problem(resp, body); p.Status != 503 || resp.Header.Get("Retry-After") == "" {
			t.Errorf("%s: %s, %v", path, body, resp.Header)
		}
	}
	if resp, _ := w.do("GET", "/livez", ""); resp.StatusCode != 200 {
		t.Errorf("it lives: %s", resp.Status)
	}
}
