package job_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// A world has a node with a table of jobs, and a node for actors.
type world struct {
	*testing.T
	cluster   *simcluster.Cluster
	near, far *cluster.Node
	table     job.Table
}

func inWorld(t *testing.T, test func(w *world)) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		test(&world{T: t, cluster: c, near: c.Node("near"), far: c.Node("far")})
	})
}

func (w *world) spawn(name string, endpoints ...cluster.Endpoint) *cluster.Portal {
	w.Helper()
	p, err := w.far.Spawn(w.Context(), name, endpoints...)
	if err != nil {
		w.Fatal(err)
	}
	return p
}

func (w *world) begin() *job.Job {
	w.Helper()
	j, err := w.table.Begin(w.Context(), w.near, job.Request{By: "ann"})
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(j.Close)
	return j
}

func (w *world) run(work job.Work) job.End {
	w.Helper()
	if work.Serve == nil {
		work.Serve = discard
	}
	j := w.begin()
	return j.Run(j.Context(), &work)
}

func discard(_, reading context.Context, s *job.Stream) error {
	return s.Copy(reading, func(job.Message) error { return nil })
}

func call(actor, endpoint, arg string) job.Work {
	return job.Work{Actor: actor, Spec: job.Spec{Endpoint: endpoint, Arg: []byte(arg)}}
}

const (
	double = cluster.Func[int, int]("run")
	count  = cluster.Task[int, cluster.None, []byte, int, cluster.None]("run")
)

type counter = cluster.Child[cluster.None, []byte, int]

func TestRun_J1_triesEndpointsInOrder(t *testing.T) {
	inWorld(t, func(w *world) {
		named := cluster.Task[int, cluster.None, []byte, int, int]("calc")
		w.spawn("calc", named.Serve(func(ctx context.Context, c *counter, n int) (int, error) {
			return 2 * n, c.Started(ctx, cluster.None{})
		}))
		var asked []string
		work := job.Work{
			Actor: "calc", Spec: job.Spec{Program: new(job.ExecArgs)},
			Instead: func(context.Context) (value.JSON, error) { return value.JSON("21"), nil },
			Prepare: func(ctx context.Context, a job.Attempt) (context.Context, func(), error) {
				asked = append(asked, fmt.Sprint(a.Spec.Wanted(), " ", a.Kind == job.Function))
				return ctx, func() {}, nil
			},
		}
		// The second job profits from the refusals that the first has got.
		for _, want := range [][]string{{"run:exec false", "run true", "calc:exec false", "calc true", "calc false"}, {"calc false"}} {
			asked = nil
			end := w.run(work)
			if result, err := end.JSON(); end.Err != nil || err != nil || string(result) != "42" || !slices.Equal(asked, want) {
				w.Errorf("after %q, the result is %s, %v, %v; want 42 after %q", asked, result, end.Err, err, want)
			}
		}
	})
}

// labeled is an error with the label of a pool's refusal.
type labeled string

func (e labeled) Error() string     { return string(e) }
func (e labeled) ErrorType() string { return string(e) }

func TestRun_J2_knowsWhetherTheJobHasBegun(t *testing.T) {
	fails := func(err error) cluster.Endpoint {
		return double.Serve(func(context.Context, int) (int, error) { return 0, err })
	}
	refusals := map[string]struct {
		endpoint cluster.Endpoint
		code     job.Code
	}{
		"busy":         {fails(cluster.ErrBusy), job.CodeBusy},
		"draining":     {fails(cluster.ErrDraining), job.CodeDraining},
		"not allowed":  {fails(labeled(job.TypeNotAllowed)), job.CodeNotAllowed},
		"no endpoint":  {cluster.Func[int, int]("other").Serve(func(context.Context, int) (int, error) { return 0, nil }), job.CodeEndpointNotFound},
		"bad argument": {cluster.Func[[]string, int]("run").Serve(func(context.Context, []string) (int, error) { return 0, nil }), job.CodeArgument},
	}
	for name, tt := range refusals {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				inner := w.spawn("inner", tt.endpoint)
				if end := w.run(call("inner", "run", "1")); end.Code != tt.code || end.MayHaveBegun || end.Context != (identity.UUID{}) {
					w.Errorf("the refusal ends as %+v, want %s, and not begun", end, tt.code)
				}
				// Two actors pass the refusal on. The first has begun, so the second must not.
				ran := 0
				for range 2 {
					w.spawn("outer", double.Serve(func(ctx context.Context, n int) (int, error) {
						ran++
						return double.Call(ctx, inner, n)
					}))
				}
				if end := w.run(call("outer", "run", "1")); end.Code != job.CodeFailed || !end.MayHaveBegun || ran != 1 {
					w.Errorf("passed on, it ends as %+v after %d runs, want a failure after one", end, ran)
				}
			})
		})
	}
}

func TestRun_J2_refusalAfterTheStartIsAFailure(t *testing.T) {
	inWorld(t, func(w *world) {
		w.spawn("late", count.Serve(func(ctx context.Context, c *counter, _ int) (none cluster.None, err error) {
			return none, errors.Join(c.Started(ctx, none), labeled(job.TypeNotAllowed))
		}))
		w.spawn("slow", count.Serve(func(ctx context.Context, c *counter, _ int) (none cluster.None, err error) {
			_ = c.Started(ctx, none)
			<-ctx.Done()
			return none, context.Cause(ctx)
		}))
		unsent := call("slow", "run", "1")
		unsent.Serve = func(context.Context, context.Context, *job.Stream) error { return cluster.ErrUnreachable }
		for _, work := range []job.Work{call("late", "run", "1"), unsent} {
			if end := w.run(work); end.Err == nil || !end.MayHaveBegun {
				w.Errorf("%s ends as %+v, want a failure of work that has begun", work.Actor, end)
			}
		}
	})
}

func TestRun_J2_lostLinkLeavesADoubt(t *testing.T) {
	inWorld(t, func(w *world) {
		w.spawn("cut", double.Serve(func(ctx context.Context, _ int) (int, error) {
			w.cluster.Partition(w.far)
			<-ctx.Done()
			return 0, context.Cause(ctx)
		}))
		if end := w.run(call("cut", "run", "1")); end.Code != job.CodeLinkLost || !end.MayHaveBegun {
			w.Errorf("the job ends as %+v, want a lost link, and that it may have begun", end)
		}
	})
}

// The start of a run asks a node's manager, and not the actor of the job.
func TestRun_timeoutThatCrossesTheRefusalOfAnotherActorIsATimeout(t *testing.T) {
	inWorld(t, func(w *world) {
		w.spawn("slow", double.Serve(func(_ context.Context, n int) (int, error) { return n, nil }))
		other := w.near.Portal(w.spawn("other").ID())
		work := call("slow", "run", "1")
		work.Start = func(ctx context.Context, _ *cluster.Portal, _ job.Spec) error {
			w.cluster.Fault(w.far, w.near, simcluster.Fault{Delay: 100 * time.Millisecond})
			ctx, stop := context.WithTimeout(ctx, 50*time.Millisecond)
			defer stop()
			_, err := double.Call(ctx, other, 1)
			return err
		}
		if end := w.run(work); end.Code != job.CodeDeadline || !errors.Is(end.Err, cluster.ErrNoEndpoint) {
			w.Errorf("the job ends as %+v, want a timeout that has met a refusal", end)
		}
	})
}

// The refusal of the wrong kind is on its way when the job ends.
func TestRun_endThatCrossesARefusalKeepsItsCause(t *testing.T) {
	t.Parallel()
	for code, cause := range map[job.Code]error{
		job.CodeDeadline: context.DeadlineExceeded,
		job.CodeGone:     job.ErrDisconnected,
		job.CodeCanceled: &cluster.Canceled{Canceller: identity.ActorID{Name: "bob"}, Cause: errors.New("stop")},
	} {
		t.Run(string(code), func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.spawn("slow", count.Serve(func(context.Context, *counter, int) (none cluster.None, err error) {
					return none, errors.New("it has begun")
				}))
				j := w.begin()
				ctx, stop := context.WithCancelCause(j.Context())
				defer stop(nil)
				work := call("slow", "run", "1")
				work.Prepare = func(ctx context.Context, _ job.Attempt) (context.Context, func(), error) {
					w.cluster.Fault(w.far, w.near, simcluster.Fault{Delay: 100 * time.Millisecond})
					timer := time.AfterFunc(50*time.Millisecond, func() { stop(cause) })
					return ctx, func() { timer.Stop() }, nil
				}
				if end := j.Run(ctx, &work); end.Code != code || end.MayHaveBegun {
					w.Errorf("the job ends as %+v, want %v before its begin", end, code)
				}
			})
		})
	}
}

func TestStop_J4_keepsAJobFromBeginning(t *testing.T) {
	inWorld(t, func(w *world) {
		w.spawn("calc", double.Serve(func(context.Context, int) (int, error) {
			w.Error("the job has begun")
			return 0, nil
		}))
		w.run(call("calc", "other", "1")) // From now on, the search needs no registrar, and does not look at ctx.
		j := w.begin()
		if hasEnded, err := j.Stop(w.Context(), &cluster.Canceled{Canceller: w.far.ID()}); !hasEnded || err != nil {
			w.Errorf("Stop = %t, %v", hasEnded, err)
		}
		if end := j.Run(j.Context(), new(call("calc", "run", "1"))); end.Code != job.CodeCanceled || end.MayHaveBegun {
			w.Errorf("the job ends as %+v, want a cancel before its begin", end)
		}
	})
}

func TestStop_waitsForTheCleanup(t *testing.T) {
	inWorld(t, func(w *world) {
		isClean := make(chan struct{})
		w.spawn("slow", double.Serve(func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			time.Sleep(time.Second)
			close(isClean)
			return 0, context.Cause(ctx)
		}))
		j := w.begin()
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { j.Run(j.Context(), new(call("slow", "run", "1"))) })
		time.Sleep(time.Second)
		hasEnded, err := j.Stop(w.Context(), errors.New("enough"))
		select {
		case <-isClean:
		default:
			w.Errorf("Stop = %t, %v before the end of the work", hasEnded, err)
		}
	})
}

func TestFeed_J5_brokenStreamGetsNoEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		w.spawn("sink", count.Serve(func(ctx context.Context, c *counter, _ int) (none cluster.None, err error) {
			_ = c.Started(ctx, none)
			for _, err := range c.All(ctx) {
				if err != nil {
					return none, err
				}
			}
			return none, nil
		}))
		j, work := w.begin(), call("sink", "run", "1")
		work.Serve = func(ctx, reading context.Context, s *job.Stream) error {
			defer j.AcceptInput(ctx, s)()
			_ = j.Feed(ctx, true, func(ctx context.Context, send job.Sink) error {
				return errors.Join(send(ctx, job.Input{Bytes: []byte("half")}), errors.New("cut"))
			})
			err := j.Feed(ctx, false, func(ctx context.Context, send job.Sink) error { return send(ctx, job.Input{End: true}) })
			if !job.IsNoStream(err) {
				w.Errorf("the end of the input gives %v, want that the job takes no more", err)
			}
			return discard(ctx, reading, s)
		}
		if end := j.Run(j.Context(), &work); end.Code != job.CodeBody {
			w.Errorf("the job ends as %+v, want incomplete input", end)
		}
	})
}

// slots counts the slots in use, and has one.
type slots struct{ used int64 }

func (s *slots) TakeRequest(string, string) error {
	if s.used > 0 {
		return cluster.ErrBusy
	}
	s.used++
	return nil
}

func (s *slots) Release(_ string, n int64) { s.used -= n }

func TestTable_admitsCancelersWhenFull(t *testing.T) {
	inWorld(t, func(w *world) {
		w.table.Slots = new(slots)
		begin := func(r job.Request) error {
			r.By = "bob"
			j, err := w.table.Begin(w.Context(), w.near, r)
			if err == nil {
				j.Close()
				j.Close()
			}
			return err
		}
		first := w.begin()
		if err := begin(job.Request{ID: first.ID}); !errors.Is(err, job.ErrIDRunning) {
			w.Errorf("an id in use gives %v", err)
		}
		if canceler, other := begin(job.Request{Role: job.Canceler}), begin(job.Request{}); canceler != nil || other == nil {
			w.Errorf("a full table gives a canceler %v, and another job %v", canceler, other)
		}
		w.table.Close(errors.New("an update"))
		synctest.Wait()
		for _, err := range []error{context.Cause(first.Context()), begin(job.Request{Role: job.Canceler})} {
			if code := job.CodeOf(err, identity.ActorID{}); code != job.CodeStopping {
				w.Errorf("a closed table gives %v, with the code %s", err, code)
			}
		}
	})
}

// noSlots refuses every request.
type noSlots struct{ *testing.T }

func (noSlots) TakeRequest(_, _ string) error { return cluster.ErrBusy }
func (s noSlots) Release(string, int64)       { s.Error("a slot was released, but none was taken") }

func TestTable_admitsOneRequestOfEachJobWhenFull(t *testing.T) {
	inWorld(t, func(w *world) {
		w.table.Slots = noSlots{w.T}
		a, b := new(grant.Grant), new(grant.Grant)
		var admitted []int
		for i, sender := range []*grant.Grant{nil, a, a, b} {
			if j, err := w.table.Begin(grant.With(w.Context(), sender), w.near, job.Request{By: "ann"}); err == nil {
				w.Cleanup(j.Close)
				admitted = append(admitted, i)
			}
		}
		if !slices.Equal(admitted, []int{1, 3}) {
			w.Errorf("the requests %v were admitted, want 1 and 3", admitted)
		}
	})
}
