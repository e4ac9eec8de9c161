package gateway

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/apidoc"
	"github.com/tandem-actors/tandem/worker"
)

// TestMain fails if the tests leave goroutines behind. They run in parallel, so they cannot check that themselves.
func TestMain(m *testing.M) {
	if os.Getenv(worker.Env) != "" {
		if err := serveWorker(); err != nil {
			panic(err)
		}
		return
	}
	signals := make(chan os.Signal, 1) // The first wait for a signal, as by a pool, starts a goroutine that never ends.
	signal.Notify(signals, os.Interrupt)
	signal.Stop(signals)
	testkit.BypassPythonLauncher()
	before := runtime.NumGoroutine()
	testkit.Parallel(8)
	testkit.CollectLess()
	code := m.Run()
	if code == 0 && flag.Lookup("test.fuzz").Value.String()+flag.Lookup("test.bench").Value.String() == "" {
		for deadline := time.Now().Add(testkit.Timeout); checkLeaks(before) != nil && time.Now().Before(deadline); {
			<-time.After(10 * time.Millisecond)
		}
		if err := checkLeaks(before); err != nil {
			fmt.Println(err)
			code = 1
		}
	}
	os.Exit(code)
}

// checkLeaks returns an error with all stacks if more than want goroutines exist.
func checkLeaks(want int) error {
	if runtime.NumGoroutine() <= want {
		return nil
	}
	stacks := make([]byte, 1<<20)
	return fmt.Errorf("goroutines have not ended:\n%s", stacks[:runtime.Stack(stacks, true)])
}

// slow marks a test that takes seconds. It is skipped with -short, and otherwise runs in parallel with others.
func slow(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes seconds of real time")
	}
	t.Parallel()
}

// linkTimeout is the LinkTimeout of the nodes of a world.
const linkTimeout = 30 * time.Second

// A world is a cluster in memory with actors on one node and the gateway on
// another.
type world struct {
	*testing.T
	far, near *cluster.Node
	gateway   *Gateway
	url, addr string
	join      string           // The address of the registrar, if there is one.
	manager   *manager.Manager // That of near, if there is a registrar.
	client    *http.Client
	ended     chan error // Why each endpoint that waits ended.
}

const (
	double = cluster.Func[int, int]("double")
	wait   = cluster.Func[string, string]("wait")
	// Repeat streams back what it gets, then returns how many there were.
	repeat = cluster.Task[int, string, any, any, int]("repeat")
	// Flood streams until it is canceled.
	flood = cluster.Task[int, cluster.None, cluster.None, string, int]("flood")
)

// newWorld starts a world, which ends with the test.
func newWorld(t *testing.T, cfg Config) *world {
	t.Helper()
	w := &world{T: t}
	w.far = w.node(cluster.Config{Name: "far"})
	w.near = w.node(cluster.Config{Name: "near", Peer: w.far})
	w.populate()
	w.serve(cfg)
	return w
}

// populate starts the actor.
func (w *world) populate() {
	w.Helper()
	w.ended = make(chan error, 1024)
	_, err := w.far.Spawn(testkit.Soon(w), "math",
		double.Serve(func(_ context.Context, n int) (int, error) {
			if n == -422 {
				return 0, &pool.JobError{Message: "the prompt is empty", BadRequest: true}
			}
			if n < 0 {
				return 0, errors.New("it is negative")
			}
			return 2 * n, nil
		}),
		wait.Serve(func(ctx context.Context, _ string) (string, error) {
			<-ctx.Done()
			w.ended <- context.Cause(ctx)
			return "", ctx.Err()
		}),
		repeat.Serve(w.repeat), flood.Serve(w.flood))
	if err != nil {
		w.Fatal(err)
	}
}

// serve starts the gateway.
func (w *world) serve(cfg Config) {
	w.Helper()
	w.gateway = New(cfg)
	w.gateway.Use(w.near)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		w.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- w.gateway.Serve(l) }()
	w.addr, w.url = l.Addr().String(), "http://"+l.Addr().String()
	w.client = &http.Client{Transport: &http.Transport{IdleConnTimeout: web.ClientIdleTimeout}, Timeout: testkit.Timeout}
	w.Cleanup(func() {
		w.client.CloseIdleConnections()
		ctx, stop := context.WithTimeout(context.Background(), testkit.Timeout)
		defer stop()
		if err := errors.Join(w.gateway.Close(ctx), <-served); err != nil {
			w.Error(err)
		}
	})
}

// node starts a node. Unless cfg says otherwise, its links outlast the pauses of a loaded machine.
func (w *world) node(cfg cluster.Config) *cluster.Node {
	w.Helper()
	cfg.LinkTimeout = cmp.Or(cfg.LinkTimeout, linkTimeout)
	n, err := cluster.Start(testkit.Soon(w), cfg)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() {
		if err := n.Close(); err != nil {
			w.Error(err)
		}
	})
	return n
}

func (w *world) repeat(ctx context.Context, c *cluster.Child[string, any, any], n int) (int, error) {
	defer func() { w.ended <- context.Cause(ctx) }()
	if err := c.Started(ctx, "up"); err != nil {
		return 0, err
	}
	for v, err := range c.All(ctx) {
		if err != nil {
			return n, err
		}
		if v == "fail" {
			return n, errors.New("as you wish")
		}
		if err := c.Send(ctx, v); err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

func (w *world) flood(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, string], size int) (int, error) {
	defer func() { w.ended <- context.Cause(ctx) }()
	if err := c.Started(ctx, cluster.None{}); err != nil {
		return 0, err
	}
	for {
		if err := c.Send(ctx, strings.Repeat("x", size)); err != nil {
			return 0, err
		}
	}
}

// isIdle reports whether all contexts and tasks are gone.
func (w *world) isIdle() bool {
	return len(w.gateway.jobs.List()) == 0 && w.near.Stats().Contexts == 0 && w.far.Stats().Contexts == 0 && w.far.Stats().Tasks == 0
}

// end returns why the next endpoint ended.
func (w *world) end() error {
	w.Helper()
	return testkit.Receive(w, "the end of the endpoint", w.ended)
}

// request returns a request with headers given as "Name: value".
func (w *world) request(method, path, body string, headers ...string) *http.Request {
	w.Helper()
	r, err := http.NewRequestWithContext(w.Context(), method, w.url+path, strings.NewReader(body))
	if err != nil {
		w.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Add(name, value)
	}
	return r
}

// do sends a request and returns the answer with its body.
func (w *world) do(method, path, body string, headers ...string) (*http.Response, string) {
	w.Helper()
	resp, err := w.client.Do(w.request(method, path, body, headers...))
	if err != nil {
		w.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		w.Fatal(err)
	}
	w.checkDescribed(resp, text)
	return resp, strings.TrimSuffix(string(text), "\n")
}

// described is the OpenAPI document, against which the tests hold the answers that they get.
var described = apidoc.Load("testdata/openapi.json")

// checkDescribed fails the test unless the OpenAPI document describes resp, with that body or line of a stream.
func (w *world) checkDescribed(resp *http.Response, body []byte) {
	w.Helper()
	if err := described.Check(resp, body); err != nil {
		w.Error(err)
	}
}

// problem returns the problem in an answer.
func (w *world) problem(resp *http.Response, body string) (p web.Problem) {
	w.Helper()
	if err := json.Unmarshal([]byte(body), &p); err != nil || resp.Header.Get("Content-Type") != web.ProblemJSON || p.Status != resp.StatusCode || p.Type != "urn:tandem:"+p.Code {
		w.Errorf("no problem: %v, %s, %s", resp.Status, resp.Header, body)
	}
	return p
}

// A clientStream is a stream that a test reads, frame by frame.
type clientStream struct {
	w     *world
	resp  *http.Response
	lines *bufio.Scanner
	id    string
}

// open begins a stream.
func (w *world) open(path, body string, headers ...string) *clientStream {
	w.Helper()
	resp, err := w.client.Do(w.request("POST", path, body, headers...))
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = resp.Body.Close() })
	r := &clientStream{w: w, resp: resp, lines: bufio.NewScanner(resp.Body), id: resp.Header.Get(headerContext)}
	r.lines.Buffer(nil, 8<<20)
	return r
}

// next returns the next frame, in either format.
func (r *clientStream) next() (f Frame) {
	r.w.Helper()
	for r.lines.Scan() {
		line := strings.TrimPrefix(r.lines.Text(), "data: ")
		if !strings.HasPrefix(line, "{") {
			continue
		}
		if err := json.Unmarshal([]byte(line), &f); err != nil {
			r.w.Fatal(err)
		}
		r.w.checkDescribed(r.resp, r.lines.Bytes())
		return f
	}
	r.w.Fatalf("the stream was cut: %v", r.lines.Err())
	return f
}
