package manager

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestTakeCancels_R5_appliesEachOnce(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		cancels := []journal.KeptCancel{{ID: identity.New(), Owner: "alice"}}
		first := w.start("count", 100, runs.Forever)
		w.manager.TakeCancels(cancels)
		later := w.start("count", 1, runs.Forever)
		w.manager.TakeCancels(cancels)
		time.Sleep(5 * time.Second)
		w.is(first, "canceled by far: requested")
		w.is(later, "ok")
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

func TestTakeCancels_sparesTheRunsThatItDoesNotSelect(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		meant, other := w.start("count", 100, runs.Forever), w.start("count", 100, runs.Forever)
		w.manager.TakeCancels([]journal.KeptCancel{
			{ID: identity.New(), Run: meant.ID},
			{ID: identity.New(), Owner: "bob"},
			{ID: identity.New(), Batch: identity.New()},
		})
		time.Sleep(time.Second)
		w.is(meant, "canceled by far: requested")
		w.is(other, "running")
	})
}

func TestCancelBatch_endsOnlyTheRunsOfThatBatchAndOwner(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.keepHistory()
		spec := job.Spec{Endpoint: "count", Arg: []byte("100"), Unattended: runs.Forever, Batch: identity.New()}
		meant, err := w.try(spec)
		w.must(err)
		ofBob, err := w.Starter().Start(w.as("bob"), w.actor, spec)
		w.must(err)
		single := w.start("count", 100, runs.Forever)
		got, err := runs.CancelBatch.Call(w.as("alice"), w.service(), runs.BatchCancellation{Batch: spec.Batch, Owner: "alice", Reason: "enough"})
		if err != nil || got.Runs != 1 || len(got.Unstored) > 0 {
			w.Errorf("the answer is %+v, %v", got, err)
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

func TestKeptCancels_areFetchedOnceForOffersInARow(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.emptyQueue()
		receipts := w.keepHistory()
		for _, owner := range []string{"alice", "bob", "carol"} {
			w.offerRuns(owner, 1, "count")
			time.Sleep(fetchCancelsTimeout / 10)
		}
		if n := receipts.Load(); n != 1 {
			w.Errorf("the node asks %d times", n)
		}
	})
}

func TestKeptCancels_areFetchedAgainAfterAFailure(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.emptyQueue()
		run := w.start("count", 100, runs.Forever)
		w.offerRuns("bob", 1, "count")
		time.Sleep(fetchCancelsTimeout + 100*time.Millisecond)
		w.keepHistory(journal.KeptCancel{ID: identity.New(), Run: run.ID})
		w.offerRuns("carol", 1, "count")
		time.Sleep(100 * time.Millisecond)
		w.is(run, "canceled by far: requested")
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
