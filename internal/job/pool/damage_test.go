//go:build linux

package pool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const inference = cluster.Func[string, int]("infer")

func TestCancel_aFailureAfterItReplacesTheOnlyWorker(t *testing.T) {
	t.Parallel()
	s := open(t, model(t, Config{Workers: 1}))
	before := s.about().PID
	isKeptAfter := func(arg string) bool {
		if _, err := inference.Call(s.ctx(), s.to, arg); err == nil {
			t.Fatalf("infer(%s) succeeds", arg)
		}
		return s.about().PID == before
	}
	s.begin("hold", "").end(t)
	if !isKeptAfter("fail") {
		t.Fatal("the worker is replaced, although it knows that the cancel came at an await")
	}
	s.begin("doze", nil).end(t)
	if !isKeptAfter("invalid") {
		t.Fatal("the worker is replaced for a bad request")
	}
	if _, err := inference.Call(s.ctx(), s.to, "good"); err != nil { // It ends the streak of failures.
		t.Fatal(err)
	}
	s.begin("doze", nil).end(t)
	if isKeptAfter("fail") {
		t.Error("the worker stays, although it fails right after an interruption")
	}
}

func TestCancel_aUsualErrorAfterItKeepsTheWorker(t *testing.T) {
	t.Parallel()
	s := open(t, model(t, Config{Workers: 1}))
	before := s.about().PID
	for range 2 {
		if _, err := inference.Call(s.ctx(), s.to, "fail"); err == nil {
			t.Fatal("infer(fail) succeeds")
		}
		s.begin("doze", nil).end(t)
	}
	if s.about().PID != before {
		t.Error("the worker is replaced for an error that it also raises without a cancel")
	}
}

func TestConcurrency_aBrokenWorkerIsReplacedDespiteAnOpenStream(t *testing.T) {
	t.Parallel()
	s := open(t, model(t, Config{Workers: 1, Concurrency: 3, DrainTimeout: time.Millisecond}))
	other := s.begin("hold", "")
	s.begin("hold", "").end(t)
	for range 4 {
		if s.about().PID != other.first {
			t.Fatal("the worker is replaced too early")
		}
		if _, err := inference.Call(s.ctx(), s.to, "fail"); err == nil {
			t.Fatal("infer(fail) succeeds")
		}
	}
	if s.about().PID == other.first {
		t.Error("the worker stays")
	}
	r, ok := errors.AsType[*cluster.RemoteError](testkit.Receive(t, "the end of the stream", other.ended))
	if !ok || r.Type != "worker_replaced" || !strings.Contains(r.Message, "broken the worker") {
		t.Errorf("the stream ends with %v, want why the worker was replaced", r)
	}
}

func TestConcurrency_aWorkerThatBecomesCleanLaterStays(t *testing.T) {
	t.Parallel()
	cfg := model(t, Config{Concurrency: 3, Ladder: quick, DrainTimeout: time.Hour})
	s := open(t, cfg)
	other, late := s.begin("hold", ""), s.begin("late", nil)
	late.cancel(errEnough)
	s.awaitLeftover()
	if err := os.WriteFile(filepath.Join(cfg.Dir, "gate"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	late.end(t)
	other.finish(t)
	if s.about().PID != late.first {
		t.Error("the worker is replaced")
	}
}

// awaitLeftover waits until the pool knows that a canceled job has left something running, and returns its worker.
func (s *fixture) awaitLeftover() (w *proc) {
	s.await("a job leaves something", func() bool {
		s.pool.mu.Lock()
		defer s.pool.mu.Unlock()
		for _, j := range s.pool.jobs {
			if j.leftRunning != "" {
				w = j.worker
			}
		}
		return w != nil
	})
	return w
}

func TestCancel_namesWhatHasCostTheWorker(t *testing.T) {
	t.Parallel()
	for what, want := range map[string]string{"thread": `left the thread 'Thread-\d.*' running`, "child": `left the process \d+ \(sleep\) running`} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			s := open(t, model(t, Config{Concurrency: 2, Ladder: quick, DrainTimeout: time.Hour}))
			other, j := s.begin("hold", ""), s.begin("leave", what)
			j.cancel(errEnough)
			w := s.awaitLeftover()
			other.finish(t)
			j.end(t)
			s.pool.mu.Lock()
			defer s.pool.mu.Unlock()
			if why := w.whyNotKept(); !regexp.MustCompile(want).MatchString(why) {
				t.Errorf("the reason is %q, want %q", why, want)
			}
		})
	}
}

func TestPool_givesAWorkerTimeForItsTeardown(t *testing.T) {
	t.Parallel()
	env := map[string]string{"TEARDOWN": "1"}
	for name, cfg := range map[string]Config{
		"recycled": {Recycle: Recycle{Jobs: 1}}, "idle": {IdleTimeout: time.Millisecond}, "reloaded": {}, "closed": {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg.Workers, cfg.Env = 1, env
			cfg = model(t, cfg)
			s := open(t, cfg)
			pid := s.about().PID
			var err error
			switch name {
			case "reloaded":
				_, err = s.pool.Reload(s.ctx(), cfg, nil)
			case "closed":
				err = s.pool.Close(s.ctx())
			}
			s.await("the worker ends", func() bool { return err != nil || dead(pid) })
			if _, missing := os.Stat(filepath.Join(cfg.Dir, "teardown"+strconv.Itoa(pid))); errors.Join(err, missing) != nil {
				t.Errorf("teardown has not run to its end: %v", errors.Join(err, missing))
			}
		})
	}
}

// sharingScript is a worker whose jobs share libraries, connections and locks. Only the work "careless" is written so
// that a cancel must break it.
const sharingScript = `
import contextlib, os, threading, time, httpx, worker

client = httpx.Client(base_url=os.environ["URL"], limits=httpx.Limits(max_connections=1), trust_env=False, verify=False)
lock, unfinished = threading.Lock(), []

@contextlib.contextmanager
def device():
    lock.acquire()
    try:
        yield
    finally:
        lock.release()

def table():
    import pandas
    pandas.DataFrame({"a": [1, 2, 1]}).groupby("a").size().to_json()

def request():
    client.get("/")
    with client.stream("GET", "/") as response:
        next(response.iter_bytes())

def locks():
    with device():
        pass
    with lock:
        pass
    lock.acquire()
    try:
        time.sleep(0.0001)
    finally:
        lock.release()

def careless():
    unfinished.append(1)
    time.sleep(0.001)
    unfinished.pop()

def work(job, name):
    yield 0
    while True:
        globals()[name]()

def check(job, arg):
    try:
        table()
        client.get("/", timeout=httpx.Timeout(60, pool=0.01))
        assert not lock.locked(), "the lock is taken"
        assert not unfinished, "careless"
    except Exception as error:
        raise RuntimeError(f"worker {os.getpid()}: {error!r}")

worker.serve(work, check)
`

func TestLongCancel_failsOneLaterJobForEachBrokenWorker(t *testing.T) {
	t.Parallel()
	times, pythons := testkit.Long(t), filepath.SplitList(os.Getenv("TANDEM_TEST_PYTHON"))
	if len(pythons) == 0 {
		t.Skip("needs pandas and httpx: set TANDEM_TEST_PYTHON to what .ci/python prints")
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") }))
	t.Cleanup(server.Close)
	for i, program := range pythons {
		for k, concurrency := range []int{1, 4} {
			if times == 1 && len(pythons) > 1 && k != i%2 { // Each new worker takes seconds to import pandas.
				continue
			}
			t.Run(fmt.Sprintf("interpreter %d, concurrency %d", i, concurrency), func(t *testing.T) {
				cfg := python(t)
				cfg.Command = []string{program, "-c", sharingScript}
				cfg.Concurrency = concurrency
				cfg.Env = map[string]string{"URL": server.URL}
				open(t, cfg).cancelAndCheck(rand.New(rand.NewPCG(uint64(i), uint64(concurrency))), 20*times, concurrency)
			})
		}
	}
}

// cancelAndCheck cancels so many jobs, a few at once. After each round, it runs the job check until that succeeds.
func (s *fixture) cancelAndCheck(random *rand.Rand, cancels, atOnce int) {
	failures, owner := map[string]string{}, regexp.MustCompile(`worker \d+`)
	for round := range cancels / atOnce {
		var wg sync.WaitGroup
		for range atOnce {
			name, delay := []string{"table", "request", "locks"}[random.IntN(3)], time.Duration(random.IntN(20_000))*time.Microsecond
			if random.IntN(100) == 0 {
				name = "careless"
			}
			if round == 0 || s.isFresh() { // Only a new worker has yet to import pandas.
				name, delay = "table", 10*delay
			}
			wg.Go(func() { s.cancelAfter(name, delay) })
		}
		wg.Wait()
		if s.isFresh() && random.IntN(2) == 0 {
			continue
		}
		if _, err := cluster.Func[any, any]("check").Call(s.ctx(), s.to, nil); err != nil {
			worker := owner.FindString(err.Error())
			if worker == "" || failures[worker] != "" {
				s.Fatalf("round %d: %v; earlier failures: %v", round, err, failures)
			}
			failures[worker] = err.Error()
		}
	}
	s.Logf("%d cancels, %d workers, failed jobs: %v", cancels, s.pool.Stats().Started, failures)
}

// isFresh reports whether no worker has had a job.
func (s *fixture) isFresh() bool {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	for _, w := range s.pool.workers {
		if w.hasHadJob && w.stopCause == 0 {
			return false
		}
	}
	return true
}

// cancelAfter runs that work for some time, and returns when its cancel is answered. The work itself must not fail.
func (s *fixture) cancelAfter(name string, delay time.Duration) {
	_, err := stream[int]("work").Open(s.ctx(), s.to, name, func(ctx context.Context, c *opener[int], _ any) error {
		for _, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			<-time.After(delay)
			c.Cancel(ctx, errEnough)
			break
		}
		return nil
	})
	if remote, ok := errors.AsType[*cluster.RemoteError](err); err != nil && (!ok || remote.Type != "worker_replaced") {
		s.Errorf("%s: %v", name, err)
	}
}
