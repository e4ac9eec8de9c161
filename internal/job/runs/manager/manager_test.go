package manager

import (
	"cmp"
	"context"
	"errors"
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
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

// A world has a node that works and keeps runs, and another for clients. Its time is virtual. Only the first has a
// dispatcher.
type world struct {
	*testing.T
	runs.Client
	room    runs.Room // For the reader of transcript. It may be nil.
	cluster *simcluster.Cluster
	far     *cluster.Node
	manager *Manager
	actor   *cluster.Portal
}

type counter = cluster.Child[cluster.None, int, int]

func task(name string, serve func(ctx context.Context, c *counter, n int) (int, error)) cluster.Endpoint {
	return cluster.Task[int, cluster.None, int, int, int](name).Serve(func(ctx context.Context, c *counter, n int) (int, error) {
		if err := c.Started(ctx, cluster.None{}); err != nil {
			return 0, err
		}
		return serve(ctx, c, n)
	})
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

var endpoints = []cluster.Endpoint{
	task("count", func(ctx context.Context, c *counter, n int) (_ int, err error) { // One number a second.
		for i := 1; i <= n && err == nil; i++ {
			if err = pause(ctx, time.Second); err == nil {
				err = c.Send(ctx, i)
			}
		}
		return n, err
	}),
	task("burst", func(ctx context.Context, c *counter, n int) (int, error) { // All at once, then it fails.
		for i := 1; i <= n; i++ {
			_ = c.Send(ctx, i)
		}
		return 0, errors.New("out of numbers")
	}),
	task("sum", func(ctx context.Context, c *counter, sum int) (int, error) {
		for n := range c.All(ctx) {
			sum += n
		}
		return sum, nil
	}),
	cluster.Func[int, int]("sleep").Serve(func(ctx context.Context, n int) (int, error) { return n, pause(ctx, time.Duration(n)*time.Second) }),
	cluster.Func[int, string]("fill").Serve(func(_ context.Context, n int) (string, error) { return strings.Repeat("x", n), nil }),
	cluster.Func[int, int]("snooze").Serve(func(ctx context.Context, n int) (int, error) {
		return 0, cmp.Or(pause(ctx, time.Duration(n)*time.Second), worker.Snooze(time.Minute))
	}),
	cluster.Func[int, int]("full").Serve(func(context.Context, int) (int, error) { return 0, cluster.ErrBusy }),
}

func inWorld(t *testing.T, limits Limits, f func(w *world), options ...Option) {
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		w := &world{T: t, Client: runs.Client{Node: c.Node("near")}, cluster: c, far: c.Node("far")}
		w.emptyQueue()
		var err error
		if w.manager, err = New(w.far, limits, slog.New(slog.DiscardHandler), options...); err != nil {
			t.Fatal(err)
		}
		defer w.manager.CloseNotes(true)
		defer w.manager.Wait()
		defer w.manager.Stop(errors.New("the test is over"))
		p, err := w.far.Spawn(t.Context(), "math", endpoints...)
		if err != nil {
			t.Fatal(err)
		}
		w.actor = w.Node.Portal(p.ID())
		f(w)
	})
}

// spawn replaces the actor of w with a new one on node n.
func (w *world) spawn(n *cluster.Node, with ...cluster.Endpoint) {
	w.Helper()
	p, err := n.Spawn(w.Context(), "other", with...)
	w.must(err)
	w.actor = w.Node.Portal(p.ID())
}

// service returns the manager's endpoints, without the retries and fallbacks of a client.
func (w *world) service() *cluster.Portal {
	return w.Node.Internal(door.Key{}).Service(w.far.ID().Node, runs.Service)
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) as(name string) context.Context {
	return w.Node.Internal(door.Key{}).As(w.Context(), name, identity.New())
}

func (w *world) try(spec job.Spec) (journal.Run, error) {
	return w.Starter().Start(w.as("alice"), w.actor, spec)
}

func (w *world) start(endpoint string, n int, unattended time.Duration) journal.Run {
	w.Helper()
	run, err := w.try(job.Spec{Endpoint: endpoint, Arg: []byte(strconv.Itoa(n)), Unattended: unattended})
	if err != nil {
		w.Fatal(err)
	}
	return run
}

// read stays attached for at most d, and returns the values that it got.
func (w *world) read(run journal.Run, v runs.View, d time.Duration) (values []string, end runs.End) {
	w.Helper()
	ctx, stop := context.WithTimeout(w.Context(), d)
	defer stop()
	end, err := w.Attacher().Attach(ctx, run, v, runs.Reader{Frame: func(f runs.Frame) error { values = append(values, string(f.Data)); return nil }})
	if err != nil && ctx.Err() == nil {
		w.Fatal(err)
	}
	return values, end
}

// is fails the test unless run has that verdict now.
func (w *world) is(run journal.Run, want string) {
	w.Helper()
	synctest.Wait() // The start of a quick run may return an instant before its end.
	if end, err := w.Attacher().Await(w.Context(), run, 0); err != nil || end.Run.Verdict() != want {
		w.Errorf("the run is %q, %v; want %q", end.Run.Verdict(), err, want)
	}
}

func TestAttach_losesAndRepeatsNothing(t *testing.T) {
	inWorld(t, Limits{}, func(w *world) {
		run := w.start("count", 9, 5*time.Second)
		var all []string
		var end runs.End
		for end.Run.State == "" {
			var some []string
			some, end = w.read(run, runs.View{After: uint64(len(all))}, 1300*time.Millisecond)
			all = append(all, some...)
			time.Sleep(2 * time.Second)
		}
		if strings.Join(all, "") != "123456789" || end.Run.State != journal.RunOK || string(end.Result) != "9" {
			w.Errorf("got %v, then %+v", all, end)
		}
		if last, _ := w.read(run, runs.View{Tail: new(uint64(2))}, time.Second); strings.Join(last, "") != "89" {
			w.Errorf("the last two are %v", last)
		}
		if slices.ContainsFunc(w.far.Internal(door.Key{}).Journal().Events(), func(e journal.Event) bool { return e.Wave != identity.UUID{} }) {
			w.Error("a reader that left, or the good end, is recorded as a cancel")
		}
	})
}

func TestRun_endsWhenUnattendedForItsTime(t *testing.T) {
	inWorld(t, Limits{}, func(w *world) {
		run := w.start("count", 1000, 30*time.Second)
		time.Sleep(29 * time.Second)
		w.read(run, runs.View{}, time.Minute)
		left := time.Now()
		end, err := w.Attacher().Await(w.Context(), run, time.Hour) // This is not attending.
		if took := time.Since(left); err != nil || took.Round(time.Second) != 30*time.Second || end.Run.Verdict() != "canceled by far: nobody was attached for 30s" {
			w.Errorf("after %v: %s, %v", took, end.Run.Verdict(), err)
		}
	})
}

func TestRun_outlivesItsClientAndTheBroker(t *testing.T) {
	inWorld(t, Limits{}, func(w *world) {
		run := w.start("count", 1000, runs.Forever)
		w.cluster.Kill(w.Node)
		w.cluster.Blip(15 * time.Second)
		time.Sleep(20 * time.Second)
		w.Node = w.cluster.Node("other")
		if values, end := w.read(run, runs.View{NoFollow: true}, time.Minute); len(values) < 19 || end.Run.IsOver() {
			w.Errorf("%d values, %+v", len(values), end)
		}
		for _, name := range []string{"bob", "carol"} { // The first cancel counts.
			if got, err := w.Cancel(w.as(name), run, "wrong input"); err != nil || got.Verdict() != "canceled by bob@other: wrong input" {
				w.Errorf("%s got %s, %v", name, got.Verdict(), err)
			}
		}
	})
}

func TestAttach_readerLearnsThatTheNodeHasDied(t *testing.T) {
	inWorld(t, Limits{}, func(w *world) {
		var killed time.Time
		_, err := w.Attacher().Attach(w.Context(), w.start("sleep", 1000, runs.Forever), runs.View{}, runs.Reader{Attached: func(journal.Run) error {
			w.cluster.Kill(w.far)
			killed = time.Now()
			return nil
		}})
		if took := time.Since(killed); !errors.As(err, new(*cluster.LinkLost)) || took > time.Second {
			w.Errorf("after %v: %v", took, err)
		}
	})
}

func TestAttach_slowReaderHoldsUpNobodyAndLearnsWhatItMissed(t *testing.T) {
	inWorld(t, Limits{Output: 1 << 10}, func(w *world) {
		const n = 10_000
		run := w.start("burst", n, runs.Forever)
		next := uint64(1)
		gaps := 0
		step := func(from, to uint64) error {
			if from != next {
				w.Errorf("got number %d, want %d", from, next)
			}
			next = to + 1
			return nil
		}
		end, err := w.Attacher().Attach(w.Context(), run, runs.View{}, runs.Reader{
			Attached: func(journal.Run) error {
				time.Sleep(time.Minute)
				w.is(run, "error: math@far: out of numbers")
				return nil
			},
			Frame: func(f runs.Frame) error { return step(f.Seq, f.Seq) },
			Gap:   step,
		})
		if err != nil || next != n+1 || end.Source != "math@far" {
			w.Errorf("ends before number %d with %+v, %v", next, end, err)
		}
		if _, err := w.Attacher().Attach(w.Context(), run, runs.View{}, runs.Reader{Gap: func(_, _ uint64) error { gaps++; return nil }}); err != nil || gaps != 1 {
			w.Errorf("a late reader is told of %d gaps, %v", gaps, err)
		}
	})
}

func TestStart_refusedWorkIsNoRun(t *testing.T) {
	inWorld(t, Limits{Runs: 2, Memory: 1 << 10}, func(w *world) {
		for endpoint, want := range map[string]error{"full": cluster.ErrBusy, "none": cluster.ErrNoEndpoint} {
			if _, err := w.try(job.Spec{Endpoint: endpoint, Arg: []byte("1")}); !w.actor.Refused(err, want) {
				w.Errorf("%s: %v, want %v", endpoint, err, want)
			}
		}
		for _, endpoint := range []string{"count", "sleep"} {
			if _, err := w.try(job.Spec{Endpoint: endpoint, Arg: []byte(`"one"`)}); !errors.As(err, new(*cluster.BadMessage)) {
				w.Errorf("%s with text: %v", endpoint, err)
			}
		}
		if _, err := w.try(job.Spec{Endpoint: "sleep", Arg: make([]byte, 2<<10)}); !w.actor.Refused(err, cluster.ErrBusy) {
			w.Errorf("a large argument: %v", err)
		}
		w.start("sleep", 100, runs.Forever)
		w.start("count", 100, runs.Forever)
		if _, err := w.try(job.Spec{Endpoint: "sleep", Arg: []byte("1")}); !w.actor.Refused(err, cluster.ErrBusy) || !strings.Contains(err.Error(), "limits.max_runs") {
			w.Errorf("one too many: %v", err)
		}
		if all := w.manager.Runs(); len(all) != 2 {
			w.Errorf("the runs are %+v", all)
		}
	})
}

func TestRun_endsAtItsTimeout(t *testing.T) {
	inWorld(t, Limits{}, func(w *world) {
		for _, endpoint := range []string{"count", "sleep"} {
			run, err := w.try(job.Spec{Endpoint: endpoint, Arg: []byte("100"), Unattended: runs.Forever, Options: runopt.Options{Timeout: 5 * time.Second}})
			if err != nil {
				w.Fatal(err)
			}
			time.Sleep(6 * time.Second)
			w.is(run, "deadline: not done within 5s")
		}
	})
}

func TestLongManager_forgetsEndedRunsByNumberAndAge(t *testing.T) {
	testkit.LongOrRace(t)
	inWorld(t, Limits{Runs: 2}, func(w *world) {
		for range 3 {
			w.start("count", 1, runs.Forever)
			time.Sleep(time.Minute)
		}
		if n := len(w.manager.Runs()); n != 2 {
			w.Errorf("%d runs are kept", n)
		}
		time.Sleep(keepEnded)
		if n := len(w.manager.Runs()); n != 0 || w.manager.outputs.used != 0 {
			w.Errorf("after an hour, %d runs are kept, with %d bytes", n, w.manager.outputs.used)
		}
	})
}

func TestSend_reachesTheWorkUntilItsInputEnds(t *testing.T) {
	inWorld(t, Limits{}, func(w *world) {
		run := w.start("sum", 1, runs.Forever)
		for _, in := range []job.Input{{Value: []byte("20")}, {Value: []byte("300")}, {End: true}} {
			if err := w.Attacher().Send(w.Context(), run, in); err != nil {
				w.Fatal(err)
			}
		}
		if _, end := w.read(run, runs.View{}, time.Minute); string(end.Result) != "321" {
			w.Errorf("ends with %+v", end)
		}
		for _, run := range []journal.Run{run, w.start("sleep", 100, runs.Forever)} {
			if err := w.Attacher().Send(w.Context(), run, job.Input{Value: []byte("1")}); !errors.Is(err, runs.ErrNoInput) {
				w.Errorf("%s: %v", run.Endpoint, err)
			}
		}
	})
}

// A node that drains waits for its runs, lets readers attach, takes no new runs, and says at last why the rest ends.
func TestManager_drainsWithItsNode(t *testing.T) {
	inWorld(t, Limits{}, func(w *world) {
		short, long := w.start("count", 10, runs.Forever), w.start("count", 1000, runs.Forever)
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			ctx, stop := context.WithTimeout(w.Context(), 30*time.Second)
			defer stop()
			_ = w.far.Drain(ctx)
			w.manager.Stop(errors.New("its node was drained"))
			_ = w.far.Close()
		})
		time.Sleep(15 * time.Second)
		w.is(short, "ok")
		if _, err := w.try(job.Spec{Endpoint: "count", Arg: []byte("1")}); !w.actor.Refused(err, cluster.ErrDraining) {
			w.Errorf("a new run: %v", err)
		}
		if _, end := w.read(long, runs.View{}, time.Minute); end.Run.Verdict() != "canceled by far: its node was drained" {
			w.Errorf("ends with %+v", end)
		}
	})
}

// A node that drains stays for a result that stays out of the history, until a client has it or a minute is over.
func TestManager_drainWaitsForUnreadResult(t *testing.T) {
	for wait, want := range map[time.Duration]time.Duration{20 * time.Second: 20 * time.Second, time.Hour: keepUnread} {
		inWorld(t, Limits{}, func(w *world) {
			run, begun := w.endPrivately(), time.Now()
			defer time.AfterFunc(wait, func() { w.is(run, "ok") }).Stop()
			if err := w.manager.Drain(w.Context()); err != nil || time.Since(begun).Round(10*time.Second) != want {
				w.Errorf("the drain has taken %v, want %v; %v", time.Since(begun), want, err)
			}
		})
	}
}

// The dispatcher is away, so even a small result exists only on the node.
func TestManager_drainWaitsForResultThatNoRegistrarHas(t *testing.T) {
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		d.leavesAfterAdd = true
		w.start("fill", 1, runs.Forever)
		begun := time.Now()
		defer time.AfterFunc(20*time.Second, d.comeBack).Stop()
		if err := w.manager.Drain(w.Context()); err != nil || time.Since(begun).Round(10*time.Second) != 20*time.Second {
			w.Errorf("the drain has taken %v, and the result was stored after 20s; %v", time.Since(begun), err)
		}
	})
}

// Registrars show what a node lists, so a list may say no more than a record.
func TestManager_listsNoFailureTextOfPrivateRun(t *testing.T) {
	inWorld(t, Limits{}, func(w *world) {
		d := w.offer("burst", 0)
		d.heard()
		run := d.run
		const text = "out of numbers"
		if _, end := w.read(run, runs.View{}, time.Minute); !strings.Contains(end.Run.Reason, text) {
			w.Errorf("a reader learns %q", end.Run.Verdict())
		}
		for _, list := range [][]journal.Run{w.manager.Runs(), w.manager.RunsWith([]identity.UUID{run.ID})} {
			if len(list) != 1 || list[0].State != journal.RunFailed || strings.Contains(list[0].Reason, text) {
				w.Errorf("the node lists %+v", list)
			}
		}
	})
}

// The work has begun when a start waits for the store to have that. If the client's time is up meanwhile, the work must end.
func TestStart_leavesNoWorkBehindItsDeadline(t *testing.T) {
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		d.leavesAfterAdd = true
		ctx, stop := context.WithTimeout(w.as("alice"), 100*time.Millisecond)
		defer stop()
		run, err := w.manager.start(ctx, w.request("count", 1000))
		synctest.Wait()
		if !errors.Is(err, context.DeadlineExceeded) || run.Begun.IsZero() || w.far.Stats().Tasks != 0 {
			w.Errorf("the start returns %+v, %v, and %d tasks run", run, err, w.far.Stats().Tasks)
		}
	})
}

func TestStart_refusesOptionsOfTheQueue(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		for _, spec := range []job.Spec{{Options: runopt.Options{Priority: 1}}, {Options: runopt.Options{Group: "deploy"}}, {Options: runopt.Options{Retries: new(1)}}, {Options: runopt.Options{Delay: time.Hour}}, {Options: runopt.Options{Unique: "deploy"}}} {
			spec.Endpoint, spec.Arg = "count", []byte("1")
			_, err := runs.StartRun.Call(w.as("alice"), w.service(), runs.StartRequest{ID: identity.New(), Actor: w.actor.ID(), Spec: spec})
			if err == nil || !strings.Contains(err.Error(), "only a queued run") {
				w.Errorf("%+v: got %v, want a refusal", spec, err)
			}
		}
	})
}

func TestStart_limitsEachOwnerSeparately(t *testing.T) {
	t.Parallel()
	for setting, limits := range map[string]Limits{"limits.owner_runs": {OwnerRuns: 1}, "limits.owner_memory": {OwnerArgs: 5}} {
		inWorld(t, limits, func(w *world) {
			w.start("count", 100, runs.Forever)
			spec := job.Spec{Endpoint: "count", Arg: []byte("100"), Unattended: runs.Forever}
			if _, err := w.try(spec); !errors.Is(err, cluster.ErrBusy) || !strings.Contains(err.Error(), setting) {
				w.Errorf("a second run gets %v, want a refusal that names %s", err, setting)
			}
			if _, err := w.Starter().Start(w.as("bob"), w.actor, spec); err != nil {
				w.Errorf("with %s, another owner gets %v", setting, err)
			}
		})
	}
}
