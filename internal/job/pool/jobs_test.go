//go:build unix

package pool

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/telemetry"
)

type (
	stream[Up any] = cluster.Task[any, any, int, Up, any]
	opener[Up any] = cluster.Parent[int, Up, any]
)

var errEnough = errors.New("too expensive")

// cancelAfterFirst opens endpoint, waits for its first message, and cancels.
func cancelAfterFirst[Up any](s *fixture, endpoint string) (first Up) {
	s.Helper()
	_, err := stream[Up](endpoint).Open(s.ctx(), s.to, nil, func(ctx context.Context, c *opener[Up], _ any) error {
		for v, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			first = v
			c.Cancel(ctx, errEnough)
			return nil
		}
		return io.ErrUnexpectedEOF
	})
	if err != nil {
		s.Fatalf("%s: %v", endpoint, err)
	}
	return first
}

// exchange opens endpoint, sends it the first numbers, and returns its messages and
// its result.
func exchange[Ret any](s *fixture, endpoint string, numbers int) (got []int, ret Ret, err error) {
	ret, err = cluster.Task[any, any, int, int, Ret](endpoint).Open(s.ctx(), s.to, nil, func(ctx context.Context, c *cluster.Parent[int, int, Ret], _ any) error {
		for n := range numbers {
			if err := c.Send(ctx, n); err != nil {
				return err
			}
		}
		if err := c.CloseSend(ctx); err != nil {
			return err
		}
		for v, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			got = append(got, v)
		}
		return nil
	})
	return got, ret, err
}

// When a canceled call returns, all processes of its job are gone. Other jobs go on.
func TestPool_J01_cancelKillsAllBelowTheWorker(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 2}.as("worker"))
	ctx, cancel := context.WithCancel(s.ctx())
	var other sync.WaitGroup
	other.Go(func() {
		for ctx.Err() == nil {
			if got, err := double.Call(s.ctx(), s.to, 2); got != 4 || err != nil {
				t.Errorf("double(2) during a cancel = %d, %v", got, err)
			}
		}
	})
	for range 5 {
		c := cancelAfterFirst[crew](s, "crew")
		for _, pid := range []int{c.Worker, c.Helper, c.Sleep} {
			if pid == 0 || !dead(pid) {
				t.Errorf("process %d of %+v is left", pid, c)
			}
		}
	}
	cancel()
	other.Wait()
	s.await("a fresh worker for each", func() bool { st := s.pool.Stats(); return st.Idle == 2 && st.Dying == 0 })
	if st := s.pool.Stats(); st.Failed != 0 || st.Started != 7 {
		t.Errorf("stats = %+v, want 7 workers started and none failed", st)
	}
}

// Scenarios J-08, J-11: whatever the job does, its caller gets its own cancel as the
// error, and in bounded time.
func TestPool_J08_J11_stubbornJobsClimbTheLadder(t *testing.T) {
	t.Parallel()
	cfg := Config{Workers: 1, Ladder: Ladder{Ask: 20 * time.Millisecond, Interrupt: 20 * time.Millisecond, Terminate: 20 * time.Millisecond}}
	s := open(t, cfg.as("worker"))
	if pid := cancelAfterFirst[int](s, "stubborn"); !dead(pid) {
		t.Errorf("worker %d is left", pid)
	}
	if st := s.pool.Stats(); st.Killed != 1 || st.Failed != 0 {
		t.Errorf("stats = %+v, want one killed", st)
	}
	s.wantSteps("asked", "interrupted", "terminated", "killed")
}

// wantSteps asserts that the explanation of the only canceled context has these steps,
// which ended its worker.
func (s *fixture) wantSteps(want ...string) {
	s.Helper()
	events := s.near.Internal(door.Key{}).Journal().Events()
	i := slices.IndexFunc(events, func(e journal.Event) bool { return e.Kind == journal.CancelReached })
	if i < 0 {
		s.Fatalf("nobody was canceled: %+v", events)
	}
	x, err := journal.Explain(events, events[i].Context.String())
	if err != nil {
		s.Fatal(err)
	}
	var got []string
	for _, step := range x.Path {
		for _, rung := range step.Process {
			got = append(got, rung.What)
		}
	}
	if !slices.Equal(got, want) || x.Actor.Name != "pool" || x.Opener.Name != "far" || x.Outcome != "canceled" {
		s.Errorf("its worker was %v, want %v\n%s", got, want, strings.Join(x.Lines(), "\n"))
	}
}

// Scenario J-08: the worker, and actors that it has called, learn who canceled.
func TestPool_J08_aCancelKeepsItsName(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1}.as("worker"))
	_, err := stream[int]("wait").Open(s.ctx(), s.to, nil, func(ctx context.Context, c *opener[int], _ any) error {
		for _, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			if err := s.to.Cancel(ctx, errEnough); err != nil {
				return err
			}
		}
		return nil
	})
	c, ok := errors.AsType[*cluster.Canceled](err)
	if !ok || c.Canceller.Node.Name != "far" || c.Reason() != errEnough.Error() {
		t.Errorf("Open = %v, want that far canceled it as %v", err, errEnough)
	}
}

// Scenario J-13: the job of a dead worker fails once, with the exit status. The next job
// gets another worker.
func TestPool_J07_J13_aDeadWorkerFailsItsJobOnce(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1}.as("worker"))
	for endpoint, c := range map[string]struct {
		arg  int
		want string
	}{
		"exit":   {7, "exit status 7: so long"},
		"signal": {int(syscall.SIGKILL), "signal: killed"},
	} {
		_, err := cluster.Func[int, int](endpoint).Call(s.ctx(), s.to, c.arg)
		if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || r.Type != "process_exit" || !strings.Contains(r.Message, c.want) {
			t.Errorf("%s = %v, want %q", endpoint, err, c.want)
		}
		if got, err := double.Call(s.ctx(), s.to, 4); got != 8 || err != nil {
			t.Errorf("double(4) after %s = %d, %v", endpoint, got, err)
		}
	}
	if st := s.pool.Stats(); st.Failed != 2 || st.Jobs != 4 {
		t.Errorf("stats = %+v, want 2 workers failed, and 4 jobs", st)
	}
}

// Scenario J-13: an idle worker that dies is replaced.
func TestPool_J13_aWorkerThatDiesIdleIsReplaced(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1}.as("worker"))
	pid, err := cluster.Func[any, int]("pid").Call(s.ctx(), s.to, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	s.await("another worker", func() bool { st := s.pool.Stats(); return st.Idle == 1 && st.Failed == 1 })
	if again, err := cluster.Func[any, int]("pid").Call(s.ctx(), s.to, nil); again == pid || err != nil {
		t.Errorf("pid = %d, %v, before %d", again, err, pid)
	}
}

// Scenario J-13: the same for a worker that dies when it gets a job.
func TestLongPool_J13_deathAtAnyMoment(t *testing.T) {
	t.Parallel()
	testkit.LongOrRace(t)
	s := open(t, Config{Workers: 1}.as("worker"))
	failed := 0
	for n := range 40 {
		pid, err := cluster.Func[any, int]("pid").Call(s.ctx(), s.to, nil)
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Duration(n)*20*time.Microsecond, func() { _ = syscall.Kill(pid, syscall.SIGKILL) })
		for again := pid; again == pid; {
			if again, err = cluster.Func[any, int]("pid").Call(s.ctx(), s.to, nil); err != nil {
				failed++
				if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || r.Type != "process_exit" {
					t.Fatalf("round %d: %v", n, err)
				}
				break
			}
		}
	}
	if st := s.pool.Stats(); st.Failed < 40 {
		t.Errorf("stats = %+v, want 40 failed", st)
	}
	t.Logf("%d of 40 deaths met a job", failed)
}

// Scenario J-14.
func TestPool_J14_aPanicLeavesTheWorkerAlive(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1}.as("worker"))
	_, err := cluster.Func[any, int]("panic").Call(s.ctx(), s.to, nil)
	if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || r.Type != "panic" || !strings.Contains(r.Stack, "endpoints") {
		t.Errorf("panic = %#v, want it with its stack", err)
	}
	if st := s.pool.Stats(); st.Started != 1 || st.Failed != 0 {
		t.Errorf("stats = %+v, want the one worker", st)
	}
}

// Scenarios J-15, J-20, J-21: when a caller gives up, by a deadline, a cancel or the end of
// its node, nothing is left of its job. A waiting job never starts.
func TestPool_J15_J20_J21_whoGivesUpLeavesNothing(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1, Queue: 10}.as("worker"))
	ctx, cancel := context.WithCancelCause(s.ctx())
	var wg sync.WaitGroup
	running := make(chan struct{})
	wg.Go(func() {
		_, err := stream[int]("wait").Open(ctx, s.to, nil, func(ctx context.Context, c *opener[int], _ any) error {
			close(running)
			<-ctx.Done()
			return nil
		})
		if !errors.Is(err, errEnough) {
			t.Errorf("Open = %v, want %v", err, errEnough)
		}
	})
	<-running
	gone, err := cluster.Start(s.ctx(), cluster.Config{Name: "gone", Peer: s.far})
	if err != nil {
		t.Fatal(err)
	}
	to, err := gone.Find(s.ctx(), "pool")
	if err != nil {
		t.Fatal(err)
	}
	for _, portal := range []*cluster.Portal{s.to, to} {
		for range 3 {
			wg.Go(func() {
				if _, err := double.Call(ctx, portal, 1); err == nil {
					t.Error("a canceled job was done")
				}
			})
		}
	}
	short, stop := context.WithTimeout(s.ctx(), 10*time.Millisecond)
	defer stop()
	if _, err := double.Call(short, s.to, 1); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("double with a deadline = %v", err)
	}
	s.await("6 jobs wait", func() bool { return s.pool.Stats().Queued == 6 })
	_ = gone.Close()
	s.await("those of a node that is gone do not", func() bool { return s.pool.Stats().Queued == 3 })
	cancel(errEnough)
	wg.Wait()
	s.await("nothing is left", func() bool { st := s.pool.Stats(); return st.Queued+st.Busy+st.Dying == 0 && st.Idle == 1 })
	if st := s.pool.Stats(); st.Started != 2 {
		t.Errorf("stats = %+v, want one worker to have been replaced", st)
	}
}

// A cancel does not overtake its job on the way to the worker, which would ignore it then.
func TestPool_J21_cancelAsTheJobBegins(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	cancelAsJobsBegin(t, 100)
}

func TestLongPool_J21_cancelAsTheJobBegins(t *testing.T) {
	t.Parallel()
	cancelAsJobsBegin(t, 1000*testkit.Long(t))
}

func cancelAsJobsBegin(t *testing.T, jobs int) {
	s := open(t, Config{Workers: 1, Keep: new(true), Ladder: Ladder{Ask: 20 * time.Second}}.as("worker"))
	for n := range jobs {
		ctx, cancel := context.WithCancelCause(s.ctx())
		time.AfterFunc(time.Duration(n%100)*time.Microsecond, func() { cancel(errEnough) })
		if got, err := s.pool.runJob(ctx, "linger", null, "", nil); !errors.Is(err, errEnough) {
			t.Errorf("linger = %v, %v, want %v", got, err, errEnough)
		}
		if st := s.pool.Stats(); st.Started != 1 {
			t.Fatalf("stats = %+v, want the one polite worker", st)
		}
	}
}

// Scenario J-21: a waiting job that is canceled costs no worker.
func TestPool_J21_aJobThatIsCanceledBeforeNeverStarts(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1}.as("worker"))
	ctx, cancel := context.WithCancelCause(s.ctx())
	cancel(errEnough)
	if got, err := s.pool.runJob(ctx, "linger", null, "", nil); !errors.Is(err, errEnough) {
		t.Errorf("linger = %v, %v, want %v", got, err, errEnough)
	}
	if st := s.pool.Stats(); st.Started != 1 || st.Idle != 1 {
		t.Errorf("stats = %+v, want the one worker", st)
	}
}

func TestPool_aJobKnowsItsTraceAndItsTime(t *testing.T) {
	s := open(t, Config{Workers: 1}.as("worker"))
	id, span := trace.TraceID{1, 2}, trace.SpanID{3}
	ctx := trace.ContextWithSpanContext(s.ctx(), trace.NewSpanContext(trace.SpanContextConfig{TraceID: id, SpanID: span, TraceFlags: trace.FlagsSampled}))
	otel.SetTextMapPropagator(propagation.Baggage{})
	ctx = telemetry.ExtractBaggage(ctx, "user=ann")
	type answer struct {
		Trace, Baggage string
		Left           float64
	}
	got, err := cluster.Task[any, any, any, any, answer]("about").Open(ctx, s.to, nil, func(context.Context, *cluster.Parent[any, any, answer], any) error { return nil })
	if want := "00-" + id.String() + "-" + span.String() + "-01"; got.Trace != want || got.Baggage != "user=ann" || got.Left <= 0 || got.Left > patience.Seconds() || err != nil {
		t.Errorf("about = %+v, %v, want the trace %s, the baggage, and less than %v", got, err, want, patience)
	}
}

func TestPool_tooManyJobsAreRefused(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1, Queue: -1}.as("worker"))
	_, err := stream[int]("wait").Open(s.ctx(), s.to, nil, func(ctx context.Context, c *opener[int], _ any) error {
		if _, err := double.Call(ctx, s.to, 1); !errors.Is(err, cluster.ErrBusy) {
			t.Errorf("double in a full pool = %v, want ErrBusy", err)
		}
		c.Cancel(ctx, nil)
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	if st := s.pool.Stats(); st.Refused != 1 {
		t.Errorf("stats = %+v, want one refused", st)
	}
}

// Scenario J-12: Close ends workers of all kinds, at the same time.
func TestPool_J12_closeIsBounded(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	rung := 200 * time.Millisecond
	p, err := Start(t.Context(), Config{Workers: 8, Ladder: Ladder{Ask: rung, Interrupt: rung, Terminate: rung}}.as("worker"), nil)
	if err != nil {
		t.Fatal(err)
	}
	node, err := cluster.Start(t.Context(), cluster.Config{CancelGrace: patience})
	if err != nil {
		t.Fatal(err)
	}
	to, err := node.Spawn(t.Context(), "pool", p.Endpoints()...)
	if err != nil {
		t.Fatal(err)
	}
	var wg, running sync.WaitGroup
	wg.Go(func() { // The process is stopped, so it does not react.
		if _, err := cluster.Func[int, any]("signal").Call(t.Context(), to, int(syscall.SIGSTOP)); !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("a frozen worker in a pool that closes = %v, want ErrClosed", err)
		}
	})
	running.Add(1)
	wg.Go(func() { // Its messages are not read.
		_, err := stream[any]("flood").Open(t.Context(), to.WithBuffer(cluster.Buffer{Size: 1, Overrun: cluster.OverrunBlocks}), nil, func(ctx context.Context, _ *opener[any], _ any) error {
			running.Done()
			<-ctx.Done()
			return context.Cause(ctx)
		})
		if !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("flood in a pool that closes = %v, want ErrClosed", err)
		}
	})
	for _, endpoint := range []string{"stubborn", "stubborn", "stubborn", "stubborn", "wait", "crew"} {
		running.Add(1)
		wg.Go(func() {
			_, err := stream[any](endpoint).Open(t.Context(), to, nil, func(ctx context.Context, c *cluster.Parent[int, any, any], _ any) error {
				once := sync.OnceFunc(running.Done)
				for _, err := range c.All(ctx) {
					once()
					if err != nil {
						return err
					}
				}
				return nil
			})
			if !errors.Is(err, cluster.ErrClosed) {
				t.Errorf("%s in a pool that closes = %v, want ErrClosed", endpoint, err)
			}
		})
	}
	running.Wait()
	for p.Stats().Busy < 8 {
		<-time.After(time.Millisecond) // Bounded by the test's own time.
	}
	began := time.Now()
	if err := p.Close(context.Background()); err != nil {
		t.Error(err)
	}
	if took := time.Since(began); took > patience/2 { // Far above 600 ms, on any machine.
		t.Errorf("Close took %v", took)
	}
	wg.Wait()
	if st := p.Stats(); st.Killed < 4 || st.Idle+st.Busy+st.Dying+st.Starting != 0 {
		t.Errorf("stats = %+v, want 4 killed and none left", st)
	}
	if err := p.Close(context.Background()); err != nil {
		t.Errorf("second Close = %v", err)
	}
	if _, err := double.Call(t.Context(), to, 1); !errors.Is(err, cluster.ErrClosed) {
		t.Errorf("double in a closed pool = %v, want ErrClosed", err)
	}
	_ = node.Close()
}

func TestPool_streamsBothWays(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1}.as("worker"))
	for range 3 { // On the same worker.
		got, sum, err := exchange[int](s, "sum", 4)
		if sum != 6 || err != nil || !slices.Equal(got, []int{0, 1, 3, 6}) {
			t.Errorf("sum = %d, %v, on the way %v", sum, err, got)
		}
	}
	if st := s.pool.Stats(); st.Started != 1 {
		t.Errorf("stats = %+v, want one worker for all", st)
	}
}
