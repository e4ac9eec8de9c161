//go:build unix

package pool

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/pool/httpworker"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// asServer returns c with the settings for the tests' HTTP server.
func (c Config) asServer() Config {
	c = c.as("http")
	c.Protocol, c.Command = HTTP, append(c.Command, "$PORT")
	c.HTTP.Calls = map[string]string{
		"state": "GET /state", "echo": "/echo", "find": "GET /echo?key=1", "mirror": "PUT /mirror", "status": "/status",
		"sicken": "/sicken", "collect": "/count", "words": "/count",
	}
	c.HTTP.TextEvents = []string{"words"}
	c.HTTP.Streams = map[string]string{
		"count": "/count", "forever": "/forever", "whole": "/mirror", "drop": "/drop", "crash": "/crash", "unframed": "/crash?unframed",
	}
	return c
}

func (s *fixture) serverState() serverState {
	s.Helper()
	state, err := cluster.Func[any, serverState]("state").Call(s.ctx(), s.to, nil)
	if err != nil {
		s.Fatal(err)
	}
	return state
}

// readAll opens endpoint, and returns its messages and its result.
func (s *fixture) readAll(endpoint string, arg int) (got []int, result int, err error) {
	result, err = cluster.Task[int, any, int, int, int](endpoint).Open(s.ctx(), s.to, arg, func(ctx context.Context, c *cluster.Parent[int, int, int], _ any) error {
		for v, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			got = append(got, v)
		}
		return nil
	})
	return got, result, err
}

// whileOpen calls f while a request for /forever is open, and then cancels the job.
func (s *fixture) whileOpen(f func()) {
	_, err := stream[int]("forever").Open(s.ctx(), s.to, nil, func(ctx context.Context, c *opener[int], _ any) error {
		for _, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			f()
			c.Cancel(ctx, errEnough)
			break
		}
		return nil
	})
	if err != nil {
		s.Error(err)
	}
}

func TestHTTP_settingsAreChecked(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Config){
		"http: these settings need protocol: http": func(c *Config) { c.Protocol = "" },
		"http.calls, http.streams: missing":        func(c *Config) { c.HTTP = httpworker.Config{} },
		"use http.calls and http.streams":          func(c *Config) { c.Endpoints = []string{"run"} },
		"use http.health_interval":                 func(c *Config) { c.Ping.Busy = true },
		"sets PORT itself":                         func(c *Config) { c.Env["PORT"] = "8080" },
	} {
		cfg := Config{}.asServer()
		change(&cfg)
		if !strings.Contains(fmt.Sprint(cfg.Check()), want) {
			t.Errorf("Check() = %v, want %q", cfg.Check(), want)
		}
	}
}

func TestHTTP_forwardsJobs(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1, HTTP: httpworker.Config{Headers: map[string]string{"Authorization": "Bearer x"}}}.asServer())
	state := s.serverState()
	vendors, _ := trace.ParseTraceState("a=1,b=2")
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled, TraceState: vendors})
	got, err := cluster.Func[map[string]string, echoed]("echo").Call(trace.ContextWithSpanContext(s.ctx(), span), s.to, map[string]string{"path": "/state"})
	if err != nil || got.Method != "POST" || got.URI != "/echo" || got.Host != "127.0.0.1:"+state.Port || got.Body != `{"path":"/state"}` {
		t.Errorf("echo = %+v, %v", got, err)
	}
	for name, want := range map[string]string{"Authorization": "Bearer x", "Content-Type": "application/json", "Tracestate": "a=1,b=2", "Traceparent": "00-" + span.TraceID().String()} {
		if !strings.HasPrefix(got.Header.Get(name), want) {
			t.Errorf("%s is %q, want %q", name, got.Header.Get(name), want)
		}
	}

	const find = cluster.Func[any, echoed]("find")
	got, err = find.Call(s.ctx(), s.to, map[string]any{"q": "/../a&key=2#", "n": []int{1, 2}})
	if want := "/echo?key=1&n=1&n=2&q=%2F..%2Fa%26key%3D2%23"; got.URI != want || err != nil {
		t.Errorf("find asked for %s, %v; want %s", got.URI, err, want)
	}
	for _, arg := range []any{map[string]int{"key": 2}, "/state", map[string]any{"a": map[string]int{}}} {
		if got, err := find.Call(s.ctx(), s.to, arg); !IsBadRequest(err) {
			t.Errorf("find(%v) = %+v, %v; want a bad request", arg, got, err)
		}
	}

	got, err = cluster.Func[[]byte, echoed]("echo").Call(s.ctx(), s.to, []byte("raw"))
	if got.Body != "raw" || got.Header.Get("Content-Type") != "application/octet-stream" || err != nil {
		t.Errorf("bytes arrived as %+v, %v", got, err)
	}
	image := bytes.Repeat([]byte{0xff, 0, '"'}, 100_000)
	if got, err := cluster.Func[[]byte, []byte]("mirror").Call(s.ctx(), s.to, image); !bytes.Equal(got, image) || err != nil {
		t.Errorf("mirror returned %d of %d bytes, %v", len(got), len(image), err)
	}
	if got, _, err := s.readAll("count", 3); !slices.Equal(got, []int{0, 1, 2}) || err != nil {
		t.Errorf("count = %v, %v", got, err)
	}
	if got, result, err := s.readAll("whole", 7); got != nil || result != 7 || err != nil {
		t.Errorf("whole = %v, %v, %v; want only the result 7", got, result, err)
	}
	if got, err := cluster.Func[int, []int]("collect").Call(s.ctx(), s.to, 3); !slices.Equal(got, []int{0, 1, 2}) || err != nil {
		t.Errorf("collect = %v, %v", got, err)
	}
	if got, err := cluster.Func[int, []string]("words").Call(s.ctx(), s.to, 2); !slices.Equal(got, []string{"0", "1"}) || err != nil {
		t.Errorf("words = %q, %v", got, err)
	}
}

func TestHTTP_reportsStatuses(t *testing.T) {
	t.Parallel()
	s := open(t, Config{}.asServer())
	if n := s.pool.Stats().Workers; n != 1 {
		t.Errorf("there are %d servers by default, want 1", n)
	}
	for status, want := range map[int]string{
		307: `307 Temporary Redirect, with the location "/state"; a pool follows no redirect`,
		404: "POST /status: the server answered 404 Not Found: no such model",
		500: "500 Internal Server Error: no such model",
	} {
		_, err := cluster.Func[int, any]("status").Call(s.ctx(), s.to, status)
		if !strings.Contains(fmt.Sprint(err), want) || IsBadRequest(err) != (status == 404) {
			t.Errorf("status %d: %#v, want %q", status, err, want)
		}
	}
}

func TestHTTP_cancelClosesOnlyItsRequest(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1, Concurrency: 3}.asServer())
	before := s.serverState()
	s.whileOpen(func() {
		s.whileOpen(func() {
			if got := s.serverState().Streams; got != 2 {
				t.Errorf("%d requests are open, want 2", got)
			}
		})
		testkit.Eventually(t, "one request is left", func() bool { return s.serverState().Streams == 1 })
	})
	testkit.Eventually(t, "the same server has no request", func() bool { return s.serverState() == before })
	if err := s.pool.Close(s.ctx()); err != nil || !dead(before.PID) || runtime.GOOS == "linux" && !dead(before.Child) {
		t.Errorf("after Close: %v; the server is dead: %v, its child: %v", err, dead(before.PID), dead(before.Child))
	}
}

func TestHTTP_cancelKeepsTheServerUnlessToldOtherwise(t *testing.T) {
	t.Parallel()
	for _, keep := range []*bool{nil, new(false)} {
		t.Run(fmt.Sprint("keep is unset: ", keep == nil), func(t *testing.T) {
			s := open(t, Config{Workers: 1, Keep: keep, Ladder: Ladder{Ask: testkit.Timeout}}.asServer())
			pid := cancelAfterFirst[int](s, "forever")
			if stays := keep == nil; dead(pid) == stays || (s.serverState().PID == pid) != stays {
				t.Errorf("the server is dead: %v", dead(pid))
			}
		})
	}
}

func TestHTTP_eachSlotHasItsOwnServer(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 2}.asServer())
	ports := make(map[string]string)
	testkit.Eventually(t, "both slots answer", func() bool {
		state := s.serverState()
		ports[state.Slot] = state.Port
		return len(ports) == 2
	})
	if ports["0"] == "" || ports["1"] == "" || ports["0"] == ports["1"] {
		t.Errorf("the slots have the ports %v", ports)
	}
}

func TestHTTP_idleServerStopsAndStartsAgain(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1, IdleTimeout: 20 * time.Millisecond}.asServer())
	first := s.serverState()
	testkit.Eventually(t, "the server stops", func() bool { return dead(first.PID) })
	if st := s.pool.Stats(); st.Down || st.Failed > 0 {
		t.Errorf("an idle pool is not healthy: %+v", st)
	}
	if s.serverState().PID == first.PID {
		t.Error("a dead server has answered")
	}
}

func TestHTTP_cutStreamsFail(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("each cut stream waits for the exit of its server")
	}
	s := open(t, Config{Workers: 1}.asServer())
	for endpoint, want := range map[string][]string{
		"drop": {"before the answer was complete"},
		// On a loaded machine, the pool may not learn of the exit in time.
		"crash":    {"exit status 3", "before the answer was complete"},
		"unframed": {"exit status 3", "before the answer was complete"},
	} {
		before := s.serverState()
		started := s.pool.Stats().Started
		got, _, err := s.readAll(endpoint, 0)
		if !slices.Equal(got, []int{0}) || !slices.ContainsFunc(want, func(w string) bool { return strings.Contains(fmt.Sprint(err), w) }) {
			t.Errorf("%s = %v, %v; want one message and one of %q", endpoint, got, err, want)
		}
		if endpoint != "drop" {
			testkit.Eventually(t, "the server is replaced", func() bool {
				st := s.pool.Stats()
				return dead(before.Child) && st.Started > started && st.Idle == 1
			})
		}
	}
}

func TestHTTP_unhealthyServerIsReplacedAfterItsJobs(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it waits for three health checks")
	}
	s := open(t, Config{Workers: 1, Concurrency: 2, HTTP: httpworker.Config{HealthInterval: 200 * time.Millisecond}}.asServer())
	var first serverState
	s.whileOpen(func() {
		first = s.serverState()
		if _, err := cluster.Func[any, any]("sicken").Call(s.ctx(), s.to, nil); err != nil {
			t.Error(err)
		}
		s.await("the worker retires", func() bool {
			s.pool.mu.Lock()
			defer s.pool.mu.Unlock()
			return slices.ContainsFunc(slices.Collect(maps.Values(s.pool.workers)), func(w *proc) bool { return w.retireReason != "" })
		})
		if dead(first.PID) {
			t.Error("the server was ended during a job")
		}
	})
	testkit.Eventually(t, "the server is replaced", func() bool { return dead(first.PID) && s.pool.Stats().Idle == 1 })
	if s.serverState().PID == first.PID {
		t.Error("a dead server has answered")
	}
}

func TestHTTP_startErrorsSayWhatToDo(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it waits for a start_timeout")
	}
	for _, c := range []struct {
		script  string
		timeout time.Duration
		want    string
	}{
		{"echo no model >&2; exit 3", 0, "exit status 3: no model"},
		{"exec sleep 1000", 2 * time.Second, "must take its port from $PORT"},
	} {
		cfg := Config{Workers: 1, StartTimeout: c.timeout}.asServer()
		cfg.Command = []string{"sh", "-c", c.script}
		if _, err := Start(t.Context(), cfg, nil); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %q", c.script, err, c.want)
		}
	}
}

func TestHTTP_takenPortIsGivenUp(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells which process has a socket")
	}
	cfg := Config{Workers: 1}.asServer()
	cfg.Env["THIEF"] = filepath.Join(t.TempDir(), "port")
	thief := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health" { // A health check can cross the start of the listener.
			t.Errorf("another program got the request for %s", r.URL)
		}
	})}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer thief.Close()
	wg.Go(func() {
		var port []byte
		for !bytes.HasSuffix(port, []byte("\n")) && t.Context().Err() == nil {
			<-time.After(time.Millisecond)
			port, _ = os.ReadFile(cfg.Env["THIEF"])
		}
		l, err := net.Listen("tcp4", "127.0.0.1:"+strings.TrimSpace(string(port)))
		if err == nil {
			err = thief.Serve(l)
		}
		if !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	open(t, cfg).serverState()
}
