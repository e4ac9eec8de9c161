package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/transport"
)

// A farm has nodes with one worker each, whose jobs take a second, and a node for clients. Its time is virtual.
type farm struct {
	*testing.T
	Client
	cluster  *network
	limits   Limits
	managers []*Manager

	mu      sync.Mutex
	begun   []int  // The arguments of the jobs, in the order of their starts.
	onBegin func() // If not nil, the next job calls it first.
}

// longJob is the argument of a job that takes an hour.
const longJob = -1

func inFarm(t *testing.T, limits Limits, test func(f *farm)) {
	synctest.Test(t, func(t *testing.T) {
		c := newNetwork(t)
		f := &farm{T: t, Client: Client{Node: c.Node("client")}, cluster: c, limits: limits}
		defer func() {
			c.Heal()
			for _, m := range f.managers {
				m.Stop(errors.New("the test is over"))
			}
			for _, m := range f.managers {
				m.Wait()
			}
		}()
		test(f)
	})
}

// add starts a node whose actor has a line, as a pool does.
func (f *farm) add(name string) *Manager {
	n := f.cluster.Node(name)
	m, err := NewManager(n, f.limits, slog.New(slog.DiscardHandler))
	if err != nil {
		f.Fatal(err)
	}
	f.managers = append(f.managers, m)
	worker, arrived := make(chan struct{}, 1), make(chan struct{})
	type caller = cluster.Child[spread.Place, cluster.None, spread.Place]
	line := cluster.Task[spread.Ask, spread.Place, cluster.None, spread.Place, cluster.None](spread.Endpoint).Serve(
		func(ctx context.Context, c *caller, _ spread.Ask) (none cluster.None, err error) {
			ctx, left := context.WithCancel(ctx)
			var wg sync.WaitGroup
			defer wg.Wait()
			defer left()
			_ = c.Started(ctx, spread.Place{})
			wg.Go(func() {
				for range c.All(ctx) {
				}
				left()
			})
			select {
			case worker <- struct{}{}:
			case <-ctx.Done():
				return none, nil
			}
			_ = c.Send(ctx, spread.Place{Invited: true})
			select {
			case arrived <- struct{}{}:
			case <-ctx.Done():
				<-worker
			}
			return none, nil
		})
	jobTask := cluster.Task[int, cluster.None, int, int, int]("job").Serve(func(ctx context.Context, c *counter, n int) (int, error) {
		select {
		case <-arrived:
		case worker <- struct{}{}:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
		defer func() { <-worker }()
		f.mu.Lock()
		onBegin := f.onBegin
		f.begun, f.onBegin = append(f.begun, n), nil
		f.mu.Unlock()
		if onBegin != nil {
			onBegin()
		}
		_ = c.Started(ctx, cluster.None{})
		_ = c.Send(ctx, n)
		if n == longJob {
			return n, pause(ctx, time.Hour)
		}
		return n, pause(ctx, time.Second)
	})
	if _, err := n.Spawn(f.Context(), "farm", line, jobTask); err != nil {
		f.Fatal(err)
	}
	return m
}

func (f *farm) as(name string) context.Context { return f.Node.As(f.Context(), name, identity.New()) }

func jobSpec(n int) job.Spec {
	return job.Spec{Endpoint: "job", Arg: []byte(strconv.Itoa(n)), Unattended: Forever}
}

func (f *farm) submit(spec job.Spec) journal.Run {
	f.Helper()
	run, err := f.Queue(f.as("alice"), "farm", spec)
	if err != nil || run.State != journal.RunQueued {
		f.Fatalf("a new run is %q, %v", run.State, err)
	}
	return run
}

// submitAll queues the jobs from 0 to n-1.
func (f *farm) submitAll(n int) (all []journal.Run) {
	for i := range n {
		all = append(all, f.submit(jobSpec(i)))
	}
	return all
}

func (f *farm) started() []int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.begun)
}

// hasRun fails the test unless the jobs from 0 to n-1 have begun once each, and in order if isOrdered is set.
func (f *farm) hasRun(n int, isOrdered bool) {
	f.Helper()
	got := f.started()
	if !isOrdered {
		slices.Sort(got)
	}
	if len(got) != n || !slices.IsSorted(got) || len(slices.Compact(slices.Clone(got))) != n {
		f.Errorf("of %d jobs, these have begun: %v", n, got)
	}
}

// replace drains and closes the node of m, as node run does.
func (f *farm) replace(m *Manager, grace time.Duration) error {
	ctx, stop := context.WithTimeout(f.Context(), grace)
	defer stop()
	err := m.Drain(ctx)
	m.Stop(errors.New("its node was drained"))
	_ = m.node.Close()
	return err
}

func (f *farm) verdict(run journal.Run) string {
	f.Helper()
	end, err := f.Await(f.Context(), run, time.Hour)
	if err != nil {
		f.Fatal(err)
	}
	return end.Run.Verdict()
}

func TestQueue_startsRunsInOrderOnAnyNode(t *testing.T) {
	inFarm(t, Limits{}, func(f *farm) {
		f.add("a")
		all := f.submitAll(12)
		time.Sleep(1500 * time.Millisecond)
		f.add("b")
		nodes := map[string]bool{}
		for i, run := range all {
			attached, output := 0, ""
			end, err := f.Attach(f.Context(), run, View{}, Reader{
				Attached: func(journal.Run) error { attached++; return nil },
				Frame:    func(frame Frame) error { output += string(frame.Data); return nil },
			})
			if err != nil || end.Run.State != journal.RunOK || output != strconv.Itoa(i) || attached != 1 || !end.Run.Since.Equal(run.Since) {
				f.Fatalf("run %d: attached %d times, got %q, then %+v, %v", i, attached, output, end, err)
			}
			nodes[end.Run.Node.Name] = end.Run.Node == end.Run.Actor.Node
		}
		f.hasRun(12, true)
		if !nodes["a"] || !nodes["b"] {
			f.Errorf("the nodes that both did and kept runs are %v", nodes)
		}
	})
}

func TestQueue_movesWhenItsNodeDrains(t *testing.T) {
	testkit.SkipIfShort(t)
	inFarm(t, Limits{}, func(f *farm) {
		a := f.add("a")
		all := f.submitAll(2*transferRuns + 1)
		var wg sync.WaitGroup
		wg.Go(func() {
			if got := f.verdict(all[9]); got != "ok" {
				f.Errorf("a reader that was attached all the time learns %q", got)
			}
		})
		wg.Go(func() {
			if err := f.replace(a, time.Hour); err != nil {
				f.Error(err)
			}
		})
		time.Sleep(time.Minute) // There is no other node yet.
		if _, err := f.Queue(f.as("alice"), "farm", jobSpec(0)); err == nil || len(f.started()) > 1 {
			f.Errorf("the node that drains takes a run (%v), or has begun %v", err, f.started())
		}
		f.add("b")
		wg.Wait()
		time.Sleep(3 * time.Minute)
		f.hasRun(len(all), true)
	})
}

func TestQueue_saysWhyRunsEndThatFoundNoOtherNode(t *testing.T) {
	inFarm(t, Limits{}, func(f *farm) {
		a := f.add("a")
		last := f.submitAll(3)[2]
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			if err := f.replace(a, time.Minute); err == nil {
				f.Error("the drain has succeeded")
			}
		})
		if end, err := f.Await(f.Context(), last, time.Hour); end.Run.Verdict() != "canceled by a: its node was drained" || !end.Run.Begun.IsZero() {
			f.Errorf("ends with %+v, %v", end, err)
		}
	})
}

// Messages take 20 ms here, so cancels at steps of 10 ms meet every stage of a handover.
func TestQueue_R2_cancelWinsOverMoveAndStart(t *testing.T) {
	for step := range 24 {
		inFarm(t, Limits{}, func(f *farm) {
			a := f.add("a")
			run := f.submitAll(2)[1]
			b := f.add("b")
			f.cluster.Fault(a.node, b.node, transport.Fault{Delay: 20 * time.Millisecond})
			f.cluster.Fault(b.node, a.node, transport.Fault{Delay: 20 * time.Millisecond})
			var wg sync.WaitGroup
			if step%2 == 1 {
				wg.Go(func() { _ = a.Drain(f.Context()) })
			}
			time.Sleep(time.Duration(step/2) * 10 * time.Millisecond)
			ended, err := f.Cancel(f.as("bob"), run, "enough")
			hadBegun := slices.Contains(f.started(), 1)
			wg.Wait()
			time.Sleep(10 * time.Second)
			if err != nil || ended.Verdict() != "canceled by bob@client: enough" || slices.Contains(f.started(), 1) != hadBegun {
				f.Errorf("step %d: %s, %v; it had begun: %t; later, %v have", step, ended.Verdict(), err, hadBegun, f.started())
			}
		})
	}
}

// The answers of b are lost for longer than a link lasts, at each stage of a move or a start.
func TestQueue_R1_runsEachOnceIfAnswersAreLost(t *testing.T) {
	testkit.SkipIfShort(t)
	for step := range 16 {
		inFarm(t, Limits{}, func(f *farm) {
			a := f.add("a")
			f.submitAll(8)
			b := f.add("b")
			f.cluster.Fault(a.node, b.node, transport.Fault{Delay: 20 * time.Millisecond})
			var wg sync.WaitGroup
			if step%2 == 1 {
				wg.Go(func() { _ = a.Drain(f.Context()) })
			}
			time.Sleep(time.Duration(step/2)*10*time.Millisecond + time.Millisecond)
			f.cluster.Cut(b.node, a.node)
			time.Sleep(12 * time.Second)
			f.cluster.Heal()
			wg.Wait()
			time.Sleep(20 * time.Second)
			f.hasRun(8, false)
			for _, run := range slices.Concat(a.Runs(), b.Runs()) {
				if run.State != journal.RunOK {
					f.Errorf("step %d: a run is %s", step, run.Verdict())
				}
			}
		})
	}
}

func TestManager_R1_refusesTicketThatItHasDenied(t *testing.T) {
	inFarm(t, Limits{}, func(f *farm) {
		manager := f.Node.Service(f.add("a").node.ID().Node, service)
		late := transfer{Ticket: identity.New(), Runs: []movingRun{{ID: identity.New(), By: "alice", Actor: "farm", Spec: jobSpec(0)}}}
		if got, err := settleRuns.Call(f.Context(), manager, inquiry{Ticket: late.Ticket}); got != refused || err != nil {
			f.Fatalf("an unknown ticket has the fate %d, %v", got, err)
		}
		if _, err := adoptRuns.Call(f.Context(), manager, late); !errors.Is(err, cluster.ErrBusy) {
			f.Errorf("the late transfer: %v", err)
		}
		p, err := f.Node.Find(f.Context(), "farm")
		if err != nil {
			f.Fatal(err)
		}
		if _, err := startRun.Call(f.Context(), manager, start{ID: identity.New(), Actor: p.ID(), Spec: jobSpec(0), Ticket: late.Ticket}); !errors.Is(err, cluster.ErrBusy) {
			f.Errorf("the late start: %v", err)
		}
		f.hasRun(0, true)
	})
}

func TestQueue_timesApplyAsTheySay(t *testing.T) {
	inFarm(t, Limits{}, func(f *farm) {
		f.add("a")
		f.submitAll(5)
		enough := jobSpec(5)
		short := jobSpec(6)
		alone := jobSpec(7)
		enough.Timeout = 2 * time.Second
		short.Timeout = time.Second / 2
		alone.Unattended = 2 * time.Second
		all := []journal.Run{f.submit(enough), f.submit(short), f.submit(alone)}
		for i, want := range []string{"ok", "deadline: not done within 500ms", "canceled by a: nobody was attached for 2s"} {
			if got := f.verdict(all[i]); got != want {
				f.Errorf("run %d is %q, want %q", i, got, want)
			}
		}
		f.hasRun(7, true)
	})
}

func TestQueue_endsRunThatHasWaitedTooLong(t *testing.T) {
	inFarm(t, Limits{}, func(f *farm) {
		a := f.add("a")
		r, err := a.admitQueued(f.Context(), &movingRun{ID: identity.New(), By: "alice", Actor: "gone", Spec: jobSpec(0), Past: past{Since: time.Now().Add(time.Minute - queue.MaxWait)}})
		if err != nil {
			f.Fatal(err)
		}
		if got := f.verdict(a.state(r)); got != "deadline: no worker was free for 7 days" {
			f.Errorf("the run is %q", got)
		}
	})
}

func TestQueue_refusesAtOnce(t *testing.T) {
	inFarm(t, Limits{Queued: 3}, func(f *farm) {
		f.add("a")
		f.submit(jobSpec(0))
		time.Sleep(time.Second / 2)
		f.submitAll(3)
		for name, want := range map[string]error{"farm": cluster.ErrBusy, "barn": cluster.ErrNotFound} {
			if _, err := f.Queue(f.as("alice"), name, jobSpec(4)); !errors.Is(err, want) {
				f.Errorf("%s: %v, want %v", name, err, want)
			}
		}
		if _, err := f.Queue(f.as("alice"), "farm", job.Spec{Endpoint: "plow"}); !errors.Is(err, cluster.ErrNoEndpoint) {
			f.Errorf("an endpoint that the actor lacks: %v", err)
		}
		f.add("b")
		time.Sleep(time.Minute)
		bad := jobSpec(0)
		bad.Arg = []byte(`"text"`)
		if got := f.verdict(f.submit(bad)); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, "argument") {
			f.Errorf("a run with a wrong argument is %q", got)
		}
	})
}

func TestQueue_usesItsOwnManagerIfRegistrarsNameNone(t *testing.T) {
	t.Parallel()
	inFarm(t, Limits{}, func(f *farm) {
		a := f.add("a")
		if _, err := f.Node.Spawn(f.Context(), "bare", endpoints...); err != nil {
			f.Fatal(err)
		}
		f.cluster.Cut(a.node, nil) // The node misses one question.
		_, _ = f.List(f.Context(), journal.RunQuery{ID: identity.New().String(), Limit: 1})
		f.cluster.Heal()
		if keepers, err := f.keepers(f.Context()); err != nil || len(keepers) > 0 {
			f.Fatalf("the keepers are %v, %v; want none", keepers, err)
		}
		spec := job.Spec{Endpoint: "sleep", Arg: []byte("1"), Unattended: Forever}
		if run, err := (Client{Node: a.node}).Queue(a.node.As(f.Context(), "alice", identity.New()), "bare", spec); err != nil || f.verdict(run) != "ok" {
			f.Errorf("the run is %q, %v", run.State, err)
		}
	})
}

func TestQueue_passesOverDeadNode(t *testing.T) {
	inFarm(t, Limits{}, func(f *farm) {
		a, b := f.add("a"), f.add("b")
		f.verdict(f.submit(jobSpec(0)))
		f.cluster.Kill(a.node)
		if run := f.submit(jobSpec(1)); run.Node != b.node.ID().Node || f.verdict(run) != "ok" {
			f.Errorf("the run is %+v", run)
		}
	})
}

func TestCancelBatch_isOneCancelOfManyRuns(t *testing.T) {
	t.Parallel()
	cancelBatchOf(t, 200)
}

func TestLongCancelBatch_isOneCancelOfManyRuns(t *testing.T) {
	t.Parallel()
	testkit.Long(t)
	cancelBatchOf(t, 11_000)
}

// cancelBatchOf queues n runs as one batch, and cancels all that belong to one owner.
func cancelBatchOf(t *testing.T, n int) {
	inFarm(t, Limits{}, func(f *farm) {
		a, batch := f.add("a"), identity.New()
		for i := range n {
			next := movingRun{ID: identity.New(), By: "alice/" + fmt.Sprint(i%2), Actor: "farm", Spec: jobSpec(i), Past: past{Since: time.Now()}}
			next.Spec.Batch = batch
			if i == n-1 {
				time.Sleep(time.Second / 4) // The first run takes the worker.
				next.By = "bob"
			}
			if _, err := a.admitQueued(f.Context(), &next); err != nil {
				f.Fatal(err)
			}
		}
		time.Sleep(time.Second / 2)
		answer, err := cancelBatch.Call(f.as("alice"), f.Node.Service(a.node.ID().Node, service), batchCancellation{Batch: batch, Owner: "alice", Reason: "typo"})
		if answer.Runs != n-1 || err != nil {
			f.Errorf("%d runs were canceled, %v", answer.Runs, err)
		}
		time.Sleep(5 * time.Second)
		var wave identity.UUID
		for _, e := range a.node.Journal().Events() {
			if e.Kind != journal.RunEnded || e.Actor.Name == "bob" {
				continue
			}
			if wave = cmp.Or(wave, e.Wave); e.Wave != wave || wave == batch || e.Reason != "typo" || e.Canceller.Name != "alice" {
				f.Fatalf("a run has ended with %+v", e)
			}
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		if got := f.started(); !slices.Equal(got, []int{0, n - 1}) || a.queue.size != 0 || len(a.queue.runs)+len(a.queue.byOwner) != 0 {
			f.Errorf("%v have begun, and the queue has %d runs with %d bytes", got, len(a.queue.runs), a.queue.size)
		}
	})
}
