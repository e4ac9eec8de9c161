//go:build unix

package pool

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

// patience bounds every wait of the tests. It says nothing about speed.
const patience = testkit.Timeout

// pollEvery is the pause of a test between two looks at what it waits for.
const pollEvery = 5 * time.Millisecond

// role is the variable that makes the test binary a worker.
const role = "TANDEM_POOL_TEST"

func TestMain(m *testing.M) {
	switch os.Getenv(role) {
	case "":
		// A race detector otherwise waits for a second at the end of each worker.
		if err := os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0"); err != nil {
			panic(err)
		}
		new(process.Tree).Mark() // The first mark opens a file for good, which must not count as a leak.
		testkit.Parallel(8)
		testkit.BypassPythonLauncher()
		os.Exit(runWithoutLeaks(m))
	case "outdated":
		_ = worker.Serve(worker.Func("earlier", func(context.Context, any) (int, error) { return 0, nil }))
	case "worker":
		if err := worker.Serve(endpoints()...); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	case "graceful":
		serveGracefully()
	case "catching":
		serveCatching()
	case "background":
		serveBackground()
	case "preset":
		servePreset()
	case "http":
		serveHTTP()
	case "odd":
		odd()
	case "future":
		_ = worker.NewConn(nil, os.NewFile(4, "out")).Write(&worker.Frame{Kind: worker.KindHello, Version: 99})
		select {}
	case "prints":
		_, _ = os.NewFile(4, "out").WriteString("hello, world")
	case "silent":
		fmt.Println("I have nothing to say")
		time.Sleep(patience)
	case "broken":
		fmt.Fprintln(os.Stderr, "no module named torch")
		os.Exit(3)
	}
}

// runWithoutLeaks runs the tests, and fails if they leave a goroutine or a descriptor behind. Tests that run in
// parallel cannot check that themselves.
func runWithoutLeaks(m *testing.M) (code int) {
	before := descriptors()
	if code := m.Run(); code != 0 {
		return code
	}
	for end := time.Now().Add(patience); len(ours()) > 0 || descriptors() > before; <-time.After(10 * time.Millisecond) {
		if time.Now().After(end) {
			fmt.Printf("%d descriptors, %d before; goroutines:\n%s\n", descriptors(), before, strings.Join(ours(), "\n\n"))
			return 1
		}
	}
	return 0
}

// descriptors returns how many files this process has open, or 0 if the system does not tell.
func descriptors() int {
	fds, _ := os.ReadDir("/proc/self/fd")
	return len(fds)
}

// ours returns the other goroutines that run code of this module.
func ours() (left []string) {
	buf := make([]byte, 1<<20)
	all := strings.Split(string(buf[:runtime.Stack(buf, true)]), "\n\n")
	for _, g := range all[1:] {
		if strings.Contains(g, "tandem-actors/tandem/") {
			left = append(left, g)
		}
	}
	return left
}

// A crew has the process ids of a job with helpers.
type crew struct{ Worker, Helper, Sleep int }

// endpoints returns the endpoints of the tests' worker.
func endpoints() []worker.Endpoint {
	return []worker.Endpoint{
		worker.Func("double", func(_ context.Context, n int) (int, error) { return 2 * n, nil }),
		worker.Func("pid", func(context.Context, any) (int, error) { return os.Getpid(), nil }).WithLostAfter(time.Hour),
		worker.Func("linger", func(ctx context.Context, _ any) (any, error) {
			<-ctx.Done()
			return nil, context.Cause(ctx)
		}),
		worker.Func("fail", func(_ context.Context, text string) (int, error) { return 0, errors.New(text) }),
		worker.Func("panic", func(context.Context, any) (int, error) { panic("oh") }).WithLostAfter(-1),
		worker.Func("mutter", func(_ context.Context, text string) (any, error) {
			_, err := os.Stderr.WriteString(text)
			return nil, err
		}),
		worker.Func("exit", func(_ context.Context, status int) (int, error) {
			fmt.Fprintln(os.Stderr, "so long")
			os.Exit(status)
			return 0, nil
		}),
		worker.Func("signal", func(_ context.Context, sig int) (int, error) {
			_ = syscall.Kill(os.Getpid(), syscall.Signal(sig))
			select {}
		}),
		worker.Func("helper", func(context.Context, any) (string, error) {
			out, err := exec.Command("sh", "-c", inherits).Output()
			return string(out), err
		}),
		worker.Func("info", func(ctx context.Context, _ any) (worker.Info, error) { return worker.InfoOf(ctx), nil }),
		worker.Func("sh", func(_ context.Context, script string) (string, error) {
			out, _ := exec.Command("sh", "-c", script).CombinedOutput() // A job may well ignore that its helpers fail.
			return string(out), nil
		}),
		worker.Func("echo", func(_ context.Context, s *testkit.Sample) (*testkit.Sample, error) { return s, nil }),
		worker.Stream("wait", func(ctx context.Context, job *worker.Job, _ any) (any, error) {
			_ = job.Send(os.Getpid())
			<-ctx.Done()
			return nil, context.Cause(ctx)
		}),
		worker.Stream("about", func(ctx context.Context, job *worker.Job, _ any) (any, error) {
			deadline, _ := ctx.Deadline()
			return map[string]any{"trace": job.Traceparent, "baggage": job.Baggage, "left": time.Until(deadline).Seconds()}, nil
		}),
		worker.Stream("flood", func(_ context.Context, job *worker.Job, _ any) (any, error) {
			for {
				if err := job.Send("more"); err != nil {
					return nil, err
				}
			}
		}),
		// Scenario J-11: a job that ignores cancels and signals.
		worker.Stream("stubborn", func(_ context.Context, job *worker.Job, _ any) (any, error) {
			signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
			_ = job.Send(os.Getpid())
			select {}
		}),
		worker.Stream("crew", func(ctx context.Context, job *worker.Job, _ any) (any, error) {
			helper := exec.Command("sh", "-c", "sleep 1000 & echo $!; wait")
			out, err := helper.StdoutPipe()
			if err == nil {
				err = helper.Start()
			}
			if err != nil {
				return nil, err
			}
			var sleep int
			if _, err := fmt.Fscan(out, &sleep); err != nil {
				return nil, err
			}
			_ = job.Send(crew{os.Getpid(), helper.Process.Pid, sleep})
			<-ctx.Done()
			return nil, nil
		}),
		worker.Stream("sum", func(ctx context.Context, job *worker.Job, _ any) (sum int, err error) {
			for v := range job.Messages(ctx) {
				n, err := strconv.Atoi(string(v))
				if err != nil {
					return 0, err
				}
				sum += n
				if err := job.Send(sum); err != nil {
					return 0, err
				}
			}
			return sum, nil
		}),
	}
}

// A fixture is a pool under test, and another node that uses it.
type fixture struct {
	*testing.T
	pool *Pool
	near *cluster.Node
	far  *cluster.Node
	to   *cluster.Portal
}

func (c Config) as(what string) Config {
	c.Command = []string{os.Args[0]}
	c.Env = map[string]string{role: what}
	return c
}

// open starts a pool, serves it on a node and finds it from another one.
func open(t *testing.T, cfg Config) *fixture {
	t.Helper()
	return openWithLog(t, cfg, nil)
}

func openWithLog(t *testing.T, cfg Config, log *slog.Logger) *fixture {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	p, err := Start(ctx, cfg, log)
	if err != nil {
		t.Fatal(err)
	}
	near, err := cluster.Start(ctx, cluster.Config{Name: "near", CancelGrace: patience, LinkTimeout: patience})
	if err != nil {
		t.Fatal(err)
	}
	far, err := cluster.Start(ctx, cluster.Config{Name: "far", Peer: near, CancelGrace: patience, LinkTimeout: patience})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		for _, close := range []func() error{far.Close, near.Close, func() error { return p.Close(ctx) }} {
			if err := close(); err != nil {
				t.Error(err)
			}
		}
		if len(p.jobs)+len(p.workers)+p.scheduler.Ahead(0) > 0 {
			t.Errorf("left in the tables: %v %v %+v", p.jobs, p.workers, p.scheduler)
		}
	})
	actor, err := near.Spawn(ctx, "pool", p.Endpoints()...)
	if err != nil {
		t.Fatal(err)
	}
	p.ReportAs(actor.ID(), near)
	to, err := far.WaitFor(ctx, "pool")
	if err != nil {
		t.Fatal(err)
	}
	return &fixture{t, p, near, far, to}
}

func (s *fixture) ctx() context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), patience)
	s.Cleanup(cancel)
	return ctx
}

// await waits until check holds.
func (s *fixture) await(what string, check func() bool) {
	s.Helper()
	for end := time.Now().Add(patience); !check(); {
		if time.Now().After(end) {
			s.Fatalf("%s: not after %v; %+v", what, patience, s.pool.Stats())
		}
		<-time.After(pollEvery)
	}
}

// dead reports whether a process is gone and reaped.
func dead(pid int) bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }

// inherits is a script that prints what it has inherited from the worker that starts it.
const inherits = `true 2>&- <&3 && echo 3; true 2>&- >&4 && echo 4; echo "$TANDEM_WORKER."`

// Scenario J-05: programs that a worker starts can neither read its jobs nor answer for it.
func (s *fixture) wantHelperApart() {
	s.Helper()
	if got, err := cluster.Func[any, string]("helper").Call(s.ctx(), s.to, nil); got != ".\n" || err != nil {
		s.Errorf("a helper has %q of its worker, %v", got, err)
	}
}

const double = cluster.Func[int, int]("double")

func TestPool_callsAWorkerFromAnotherNode(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 2}.as("worker"))
	if got, err := double.Call(s.ctx(), s.to, 21); got != 42 || err != nil {
		t.Errorf("double(21) = %d, %v", got, err)
	}
	_, err := cluster.Func[string, int]("fail").Call(s.ctx(), s.to, "no luck")
	if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || r.Type != "*errors.errorString" || r.Message != "no luck" {
		t.Errorf("fail = %#v", err)
	}
	s.wantHelperApart()
}

// serveGracefully is a worker that exits with status 0 on SIGTERM, which its job sends.
func serveGracefully() {
	signaled, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	context.AfterFunc(signaled, func() { syscall.Exit(0) })
	_ = worker.Serve(worker.Stream("rows", func(ctx context.Context, _ *worker.Job, _ any) (any, error) {
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		<-ctx.Done()
		return nil, nil
	}))
}

// serveCatching catches SIGTERM, until a job stops that and sends the signal.
func serveCatching() {
	_, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	_ = worker.Serve(
		worker.Func("pid", func(context.Context, any) (int, error) { return os.Getpid(), nil }),
		worker.Func("twice", func(context.Context, any) (any, error) {
			caught := make(chan os.Signal, 1)
			signal.Notify(caught, syscall.SIGTERM)
			for range 2 {
				_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
				<-caught
			}
			return nil, nil
		}),
		worker.Func("term", func(context.Context, any) (any, error) {
			stop()
			_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
			select {}
		}))
}
