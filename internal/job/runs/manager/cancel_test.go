package manager

import (
	"context"
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestCancel_W11_mayBeRepeatedAndKeepsItsFirstCanceller(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.far, slowToEnd(2*time.Second))
		run := w.start("tidy", 0, runs.Forever)
		for _, name := range []string{"bob", "bob", "carol", "carol"} {
			by := identity.ActorID{Name: name, UUID: identity.New(), Node: w.Node.ID().Node}
			w.notify(queue.Notice{Cancels: []queue.Cancel{{Run: run.ID, By: by, Reason: "enough"}}})
			time.Sleep(time.Second)
		}
		w.is(run, "canceled by bob@near: enough")
	})
}

func TestCancel_W11_laterOneAddsAKill(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		known := func(func(identity.ActorID) bool) ([]identity.NodeID, []identity.ActorID) {
			return []identity.NodeID{w.far.ID().Node}, nil
		}
		stop, err := (&journal.Locator{Bus: queue.ClientOf(w.Node.Internal(door.Key{}).Journal()).Bus, Match: known}).Serve()
		w.must(err)
		defer stop()
		var isKilled atomic.Bool
		w.spawn(w.far, task("stay", func(ctx context.Context, _ *counter, _ int) (int, error) {
			select {
			case <-cluster.Killed(ctx):
				isKilled.Store(true)
			case <-time.After(3 * time.Second):
			}
			return 0, context.Cause(ctx)
		}))
		run := w.start("stay", 0, runs.Forever)
		for _, kill := range []bool{false, false, true} {
			w.notify(queue.Notice{Cancels: []queue.Cancel{{Run: run.ID, Kill: kill}}})
			time.Sleep(time.Second / 2)
			if isKilled.Load() != kill {
				w.Errorf("after a cancel with Kill %t, the work is killed: %t", kill, !kill)
			}
		}
	})
}

func TestCancel_W7_comesWithTheAnswerToAState(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.emptyQueue().intercept = func(r queue.Request, a *queue.Answer) error {
			if x, ok := r.(*queue.Exchange); ok && len(x.States) > 0 {
				a.Cancels = []queue.Cancel{{Run: x.States[0].Run.ID, Reason: "called lost"}}
			}
			return nil
		}
		run := w.start("count", 100, runs.Forever)
		time.Sleep(time.Second)
		w.is(run, "canceled by far: called lost")
	})
}

func TestCancel_marksARunAsReplacedOnlyByItsFirstCancel(t *testing.T) {
	t.Parallel()
	for _, want := range []bool{true, false} {
		inWorld(t, Limits{}, func(w *world) {
			d := w.offer("count", 0)
			d.heard()
			w.notify(queue.Notice{Cancels: []queue.Cancel{{Run: d.run.ID, Replaces: want}, {Run: d.run.ID, Replaces: !want}}})
			if _, ends := d.heard(); len(ends) != 1 || ends[0].Run.Replaced != want {
				w.Errorf("the node reports %+v, want Replaced %t", ends, want)
			}
		})
	}
}

func TestCancel_isNamedInTheRecordOfItsRun(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offer("count", 0)
		d.heard()
		want := queue.CancelDetails{Wave: identity.New(), Span: [25]byte{0: 1, 16: 2, 24: 1}}
		w.notify(queue.Notice{Cancels: []queue.Cancel{{Run: d.run.ID, Wave: want.Wave, Span: want.Span}}})
		_, ends := d.heard()
		if len(ends) != 1 {
			w.Fatalf("the node reports %+v, want one end", ends)
		}
		var got queue.CancelDetails
		w.must(json.Unmarshal(ends[0].Details, &got))
		if got.Wave != want.Wave || got.Span.SpanContext().TraceID() != want.Span.SpanContext().TraceID() {
			w.Errorf("the record has %+v, want the id and the trace of %+v", got, want)
		}
	})
}

func TestCancel_W11_sparesTheRunsThatItDoesNotName(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		meant, other := w.start("count", 100, runs.Forever), w.start("count", 100, runs.Forever)
		w.notify(queue.Notice{Cancels: []queue.Cancel{
			{ID: identity.New(), Run: meant.ID},
			{ID: identity.New(), Run: identity.New()},
			{ID: identity.New(), Owner: "alice"},
		}})
		time.Sleep(time.Second)
		w.is(meant, "canceled by far: requested")
		w.is(other, "running")
	})
}

func TestCancelBatch_endsOnlyTheRunsOfThatBatchAndOwner(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		d.latency = 100 * time.Millisecond
		spec := job.Spec{Endpoint: "count", Arg: []byte("100"), Unattended: runs.Forever, Batch: identity.New()}
		meant, err := w.try(spec)
		w.must(err)
		ofBob, err := w.Starter().Start(w.as("bob"), w.actor, spec)
		w.must(err)
		single := w.start("count", 100, runs.Forever)
		got, err := runs.CancelBatch.Call(w.as("alice"), w.service(), runs.BatchCancellation{Batch: spec.Batch, Owner: "alice", Reason: "enough"})
		if err != nil || got.Runs != 1 || len(d.ends()) != 1 {
			w.Errorf("the answer is %+v, %v, and the store has %+v", got, err, d.ends())
		}
		w.is(meant, "canceled by alice@near: enough")
		w.is(ofBob, "running")
		w.is(single, "running")
	})
}

func TestCancelBatch_needsAnID(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		run := w.start("count", 100, runs.Forever)
		_, err := runs.CancelBatch.Call(w.as("alice"), w.service(), runs.BatchCancellation{Owner: "alice"})
		if err == nil || !strings.Contains(err.Error(), "needs an id") {
			w.Errorf("got %v, want a refusal", err)
		}
		w.is(run, "running")
	})
}

// Until the dispatcher knows, a start with the same text would get the canceled run.
func TestCancel_isReportedOnceForAUniqueRun(t *testing.T) {
	t.Parallel()
	for unique, want := range map[string]int{"": 0, "deploy": 1} {
		inWorld(t, Limits{}, func(w *world) {
			d := w.offerSpec(job.Spec{Endpoint: "count", Arg: []byte("1000"), Options: runopt.Options{Unique: unique}})
			d.heard()
			for range 2 {
				_, err := runs.CancelRun.Call(w.as("bob"), w.service(), runs.Cancellation{ID: d.run.ID})
				w.must(err)
			}
			d.heard()
			if len(d.cancels()) != want {
				w.Errorf("with the text %q, the dispatcher gets %+v", unique, d.cancels())
			}
		})
	}
}
