package manager

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// request returns the start of a new run that bypasses the queue.
func (w *world) request(endpoint string, n int) runs.StartRequest {
	spec := job.Spec{Endpoint: endpoint, Arg: []byte(strconv.Itoa(n)), Unattended: runs.Forever}
	return runs.StartRequest{ID: identity.New(), Actor: w.actor.ID(), Spec: spec}
}

// send sends s to the manager, without the repeats of a client.
func (w *world) send(s runs.StartRequest) error {
	_, err := runs.StartRun.Call(w.as("alice"), w.service(), s)
	return queue.FromNode(err)
}

// countBegins replaces the actor with one whose endpoint "wait" counts its calls.
func (w *world) countBegins() *atomic.Int64 {
	begun := new(atomic.Int64)
	w.spawn(w.far, task("wait", func(ctx context.Context, _ *counter, _ int) (int, error) {
		begun.Add(1)
		return 0, pause(ctx, time.Hour)
	}))
	return begun
}

// onAdd calls f before d answers the start of a run.
func (d *dispatcher) onAdd(f func(*queue.Answer) error) {
	d.intercept = func(r queue.Request, a *queue.Answer) error {
		if _, ok := r.(*queue.Add); ok {
			return f(a)
		}
		return nil
	}
}

func TestStart_W1_storesTheRunBeforeItsWorkBegins(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d, begun := w.emptyQueue(), w.countBegins()
		parent := identity.New()
		d.latency = 100 * time.Millisecond
		d.onAdd(func(a *queue.Answer) error {
			if begun.Load() > 0 {
				w.Error("the work has begun before the run is stored")
			}
			a.Run.Parent = parent
			return nil
		})
		s := w.request("wait", 7)
		s.Spec.Batch = identity.New()
		s.Spec.SetKey("alice", "k", nil)
		w.must(w.send(s))
		adds := requestsOf[*queue.Add](d)
		if len(adds) != 1 || adds[0].Way != queue.AtNode {
			w.Fatalf("the dispatcher gets %+v", adds)
		}
		if r := adds[0].Record; r.Key != s.Spec.Key || r.Run.Batch != s.Spec.Batch || r.Run.Node != w.far.ID().Node || len(r.Args) == 0 || r.Run.Since.IsZero() {
			w.Errorf("the run is stored as %+v", r)
		}
		if states := d.states(s.ID); len(states) != 1 || states[0].Run.Parent != parent {
			w.Errorf("when the start returns, the store has %+v, want the begin with the stored parent", states)
		}
	})
}

func TestStart_W1_beginsNothingUnlessTheRunIsStored(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prepare    func(*dispatcher)
		want       queue.Refusal
		isReturned bool
	}{
		"no dispatcher": {(*dispatcher).leave, queue.Unserved, false},
		"a refusal": {func(d *dispatcher) {
			d.onAdd(func(a *queue.Answer) error { *a = queue.Answer{Refusal: queue.KeyReused}; return nil })
		}, queue.KeyReused, false},
		"no answer": {func(d *dispatcher) {
			d.onAdd(func(*queue.Answer) error { d.leave(); return errDropped })
		}, queue.Unserved, true},
	} {
		inWorld(t, Limits{}, func(w *world) {
			d, begun := w.emptyQueue(), w.countBegins()
			c.prepare(d)
			s := w.request("wait", 0)
			s.Spec.SetKey("alice", "k", nil)
			if err := w.send(s); !queue.IsRefused(err, c.want) {
				w.Errorf("with %s, the start gets %v", name, err)
			}
			d.comeBack()
			var want []queue.Return
			if c.isReturned {
				want = []queue.Return{{Run: s.ID, Version: queue.AnyVersion}}
			}
			if returned, ended := d.heard(); !slices.Equal(returned, want) || len(ended) > 0 || begun.Load() > 0 {
				w.Errorf("with %s, the node returns %v, ends %v, and has begun %d times", name, returned, ended, begun.Load())
			}
			w.emptyQueue()
			w.must(w.send(s)) // The id is free.
		})
	}
}

func TestStart_W2_returnsARefusedRunBeforeItAnswers(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		d.latency = 100 * time.Millisecond
		s := w.request("full", 0)
		if err := w.send(s); !errors.Is(err, cluster.ErrBusy) {
			w.Errorf("the start gets %v", err)
		}
		d.change(func() {
			if !slices.Equal(d.returned, []queue.Return{{Run: s.ID, Version: 1}}) || len(d.ended) > 0 {
				w.Errorf("the node has returned %v, and ended %v", d.returned, d.ended)
			}
		})
		s.Spec.Endpoint = "sleep"
		w.must(w.send(s))
	})
}

// Otherwise the return of the first start could withdraw the second.
func TestStart_W3_refusesAnIDThatTheNodeAnswersFor(t *testing.T) {
	t.Parallel()
	for first, n := range map[string]int{"count": 100, "sleep": 0, "full": 0} {
		inWorld(t, Limits{}, func(w *world) {
			d := w.emptyQueue()
			d.leavesAfterAdd = first == "full"
			s := w.request(first, n)
			_ = w.send(s)
			time.Sleep(time.Second)
			if err := w.send(s); !queue.IsRefused(err, queue.Repeated) {
				w.Errorf("after %s, the repeat gets %v", first, err)
			}
		})
	}
}

func TestStart_W8_isNotMissingWhileItIsBeingStored(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		d.onAdd(func(a *queue.Answer) error {
			w.notify(queue.Notice{Expected: []queue.Return{{Run: a.Run.ID, Version: a.Run.Moves}}})
			time.Sleep(time.Second)
			return nil
		})
		w.start("count", 100, runs.Forever)
		if returned, _ := d.heard(); len(returned) > 0 {
			w.Errorf("the node returns %v", returned)
		}
	})
}

func TestCancel_R2_W11_W12_reachesARunThatItsActorHasNotTaken(t *testing.T) {
	t.Parallel()
	for name, cancel := range map[string]func(*world, *runs.StartRequest){
		"a call": func(w *world, s *runs.StartRequest) {
			// Only the store can give such a run an end.
			if run, err := runs.CancelRun.Call(w.as("bob"), w.service(), runs.Cancellation{ID: s.ID}); err != nil || run.IsOver() {
				w.Errorf("the cancel gets %q, %v", run.State, err)
			}
		},
		"a batch": func(w *world, s *runs.StartRequest) {
			_, err := runs.CancelBatch.Call(w.as("bob"), w.service(), runs.BatchCancellation{Batch: s.Spec.Batch})
			w.must(err)
		},
		"a notice": func(w *world, s *runs.StartRequest) { w.notify(queue.Notice{Cancels: []queue.Cancel{{Run: s.ID}}}) },
	} {
		inWorld(t, Limits{}, func(w *world) {
			d, begun := w.emptyQueue(), w.countBegins()
			d.onAdd(func(*queue.Answer) error { time.Sleep(time.Second); return nil })
			s := w.request("wait", 0)
			s.Spec.Batch = identity.New()
			var starting sync.WaitGroup
			starting.Go(func() {
				if err := w.send(s); err == nil {
					w.Errorf("after %s, the start succeeds", name)
				}
			})
			time.Sleep(time.Second / 2)
			cancel(w, &s)
			starting.Wait()
			if returned, _ := d.heard(); begun.Load() > 0 || len(returned) != 1 {
				w.Errorf("after %s, the work has begun %d times, and the node returns %v", name, begun.Load(), returned)
			}
		})
	}
}
