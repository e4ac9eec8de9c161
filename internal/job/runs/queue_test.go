package runs

import (
	"context"
	"encoding/binary"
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

func TestQueue_outlastsTheDrainOfItsOnlyNode(t *testing.T) {
	inFarm(t, Limits{}, func(f *farm) {
		a := f.add("a")
		all := f.submitAll(10)
		var wg sync.WaitGroup
		wg.Go(func() {
			if got := f.verdict(all[9]); got != "ok" {
				f.Errorf("a reader that was attached all the time learns %q", got)
			}
		})
		f.cluster.check(f.replace(a, time.Hour))
		time.Sleep(time.Minute)
		if len(f.started()) > 1 {
			f.Errorf("the node that drains has begun %v", f.started())
		}
		f.add("b")
		wg.Wait()
		f.hasRun(len(all), true)
	})
}

// Messages take 20 ms here, so cancels at steps of 10 ms meet every stage of a start.
func TestQueue_R2_cancelWinsOverDrainAndStart(t *testing.T) {
	for step := range 24 {
		inFarm(t, Limits{}, func(f *farm) {
			a := f.add("a")
			f.verdict(f.submit(jobSpec(0)))
			a.Declare(queue.Pool{Name: "farm", Endpoints: []string{"job"}})
			time.Sleep(time.Second)
			f.cluster.Fault(a.node, nil, transport.Fault{Delay: 20 * time.Millisecond})
			f.cluster.Fault(nil, a.node, transport.Fault{Delay: 20 * time.Millisecond})
			run := f.submit(jobSpec(1))
			time.Sleep(time.Duration(step/2) * 10 * time.Millisecond)
			var wg sync.WaitGroup
			if step%2 == 1 {
				wg.Go(func() { _ = a.Drain(f.Context()) })
			}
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
		for i, want := range []string{"ok", "deadline: not done within 500ms", "canceled by r: nobody was attached for 2s"} {
			if got := f.verdict(all[i]); got != want {
				f.Errorf("run %d is %q, want %q", i, got, want)
			}
		}
		f.hasRun(7, true)
	})
}

func TestQueue_endsRunThatHasWaitedTooLong(t *testing.T) {
	inFarm(t, Limits{}, func(f *farm) {
		id := identity.New()
		binary.BigEndian.PutUint64(id[:], uint64(time.Now().Add(time.Minute-queue.MaxWait).UnixMilli())<<16)
		run, err := f.Queue(f.Node.As(f.Context(), "alice", id), "declared", jobSpec(0))
		f.cluster.check(err)
		if got := f.verdict(run); got != "deadline: it has waited in the queue for 7 days" {
			f.Errorf("the run is %q", got)
		}
	})
}

func TestQueue_refusesAtOnce(t *testing.T) {
	inFarm(t, Limits{Queued: 3}, func(f *farm) {
		f.add("a").Declare(queue.Pool{Name: "farm"})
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
		if run := f.submit(jobSpec(1)); f.verdict(run) != "ok" || f.listed(run).Node != b.node.ID().Node {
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
		a.Declare(queue.Pool{Name: "farm", Endpoints: []string{"job"}})
		f.submitAs("alice", batch)
		for i := 1; i < n; i++ {
			spec, by := jobSpec(i), fmt.Sprint("alice/", i%2)
			spec.Batch = batch
			if i == n-1 {
				by = "bob"
			}
			_, err := f.Queue(f.as(by), "farm", spec)
			f.cluster.check(err)
		}
		f.Wave = identity.New()
		if canceled, err := f.CancelBatch(f.as("alice"), batch, "alice", "typo"); canceled != n-1 || err != nil {
			f.Errorf("%d runs were canceled, %v", canceled, err)
		}
		time.Sleep(5 * time.Second)
		list, err := f.List(f.Context(), journal.RunQuery{Batch: batch, By: "alice", Limit: n})
		f.cluster.check(err)
		for _, run := range list.Runs {
			if run.Verdict() != "canceled by alice@client: typo" {
				f.Fatalf("a run is %q", run.Verdict())
			}
		}
		if !slices.ContainsFunc(a.node.Journal().Events(), func(e journal.Event) bool { return e.Kind == journal.RunEnded && e.Wave == f.Wave }) {
			f.Error("the run that worked has not ended by this cancel")
		}
		if got := f.started(); !slices.Equal(got, []int{longJob, n - 1}) || len(list.Runs) != n-1 {
			f.Errorf("%v have begun, and %d runs are listed", got, len(list.Runs))
		}
	})
}
