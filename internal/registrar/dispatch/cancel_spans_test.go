package dispatch

import (
	"slices"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/telemetry"
)

var clientSpan = telemetry.Carrier{0: 1, 16: 2, 24: 1}

// recordSpans returns a function that checks the number of all spans, and that they are in the client's trace.
func (w *world) recordSpans() (wantSpans func(n int, canceller identity.ActorID)) {
	spans := tracetest.NewSpanRecorder()
	w.cfg.Traces = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	w.newTerm()
	return func(n int, canceller identity.ActorID) {
		w.Helper()
		if got := len(spans.Ended()); got != n {
			w.Errorf("got %d spans, want %d", got, n)
		}
		for _, s := range spans.Ended() {
			isNamed := slices.Contains(s.Attributes(), telemetry.KeyCancelOrigin.String(canceller.String()))
			if got := s.SpanContext().TraceID(); got != clientSpan.SpanContext().TraceID() || !isNamed {
				w.Fatalf("%s is in the trace %v, with %v", s.Name(), got, s.Attributes())
			}
		}
	}
}

func tracedCancel(c queue.Cancel) queue.CancelRuns {
	c.ID, c.Wave = identity.New(), identity.New()
	c.By = identity.ActorID{Name: "vera", UUID: identity.New()}
	c.Span = clientSpan
	return queue.CancelRuns{Cancel: &c}
}

func TestCancelSpans_followTheCommitAndReachDependentRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		wantSpans := w.recordSpans()
		first := w.add()
		second := w.add(after(first, queue.Plan{}))
		request := tracedCancel(queue.Cancel{Run: first})
		w.fails = beforeWrite
		w.ask(request)
		wantSpans(0, request.Cancel.By)
		w.ask(request)
		w.pass(maintainEvery)
		w.pass(maintainEvery)
		w.is(journal.RunCanceled, first, second)
		wantSpans(2, request.Cancel.By)
	})
}

func TestCancelSpans_ofDependentRunsIgnoreOtherCancels(t *testing.T) {
	inWorld(t, func(w *world) {
		first := w.add()
		request := tracedCancel(queue.Cancel{Run: first})
		w.ask(request)
		wantSpans := w.recordSpans() // A new leader knows only what is stored.
		w.ask(queue.CancelRuns{Cancel: &queue.Cancel{
			ID: identity.New(), Wave: identity.New(), Batch: identity.New(), By: request.Cancel.By, Span: telemetry.Carrier{0: 9, 16: 9, 24: 1},
		}})
		second := w.add(after(first, queue.Plan{}))
		w.pass(maintainEvery)
		w.pass(maintainEvery)
		w.is(journal.RunCanceled, second)
		wantSpans(1, request.Cancel.By)
	})
}

func TestCancelSpans_ofReplacedRunsAreBelowTheNewerStart(t *testing.T) {
	inWorld(t, func(w *world) {
		wantSpans := w.recordSpans()
		a := w.join("a", "job")
		w.begins(a, w.add(inGroup))
		w.add(inGroup)
		newer := w.add(inGroup, func(add *queue.Add) { add.Waiting.Replace, add.Waiting.Span = true, clientSpan })
		wantSpans(2, identity.ActorID{Name: "alice", UUID: newer})
		sent := w.notice(a).Cancels
		if len(sent) != 1 || sent[0].Span.SpanContext().TraceID() != clientSpan.SpanContext().TraceID() {
			w.Errorf("the node gets %+v, want one cancel in the client's trace", sent)
		}
	})
}

func TestCancelSpans_areLimited(t *testing.T) {
	inWorld(t, func(w *world) { w.cancelsWithFewSpans(2 * roundRuns) })
}

func TestLongCancelSpans_ofAHugeBatchAreLimited(t *testing.T) {
	testkit.Long(t)
	inWorld(t, func(w *world) { w.cancelsWithFewSpans(100_000) })
}

func (w *world) cancelsWithFewSpans(n int) {
	wantSpans, batch := w.recordSpans(), identity.New()
	starts := make([]queue.Request, n)
	for i := range starts {
		starts[i] = start(inBatch(batch))
	}
	for some := range slices.Chunk(starts, roundCalls) {
		w.round(some...)
	}
	request, canceled := tracedCancel(queue.Cancel{Batch: batch}), 0
	for more := true; more; {
		a := w.ask(request)
		canceled, more = canceled+a.Count, a.More
	}
	if canceled != n {
		w.Errorf("%d runs are canceled, want %d", canceled, n)
	}
	wantSpans(canceltrace.MaxInQueue, request.Cancel.By)
}

func TestCancelSpans_needNoBodyOfARunThatHasSucceeded(t *testing.T) {
	inWorld(t, func(w *world) {
		a, first := w.join("a", "job"), w.add()
		second := w.add(after(first, queue.Plan{}))
		w.ask(w.ends(w.takes(a, first)[0], journal.RunOK))
		w.onGet = func(ids []identity.UUID, whole bool) {
			if whole && slices.Contains(ids, first) {
				w.Error("the body of the awaited run is read")
			}
		}
		w.pass(0)
		w.takes(a, second)
	})
}
