package integration_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

func TestCancel_isOneTraceAlsoIfItArrivesLater(t *testing.T) {
	t.Parallel()
	// The results of the cancels are ignored, because the spans show what they reach.
	for scope, cancel := range map[string]func(context.Context, *farm, journal.Run){
		"run":   func(ctx context.Context, f *farm, r journal.Run) { _, _ = f.Stop(ctx, runs.Order{ID: r.ID.String()}) },
		"batch": func(ctx context.Context, f *farm, r journal.Run) { _, _ = f.CancelBatch(ctx, r.Batch, "", "") },
		"owner": func(ctx context.Context, f *farm, r journal.Run) { _, _ = f.StopOwner(ctx, r.By, "") },
		"tree": func(ctx context.Context, f *farm, r journal.Run) {
			_, _ = f.Stop(ctx, runs.Order{ID: r.ID.String(), Tree: true})
		},
	} {
		for _, isSilent := range []bool{false, true} {
			t.Run(fmt.Sprint(scope, ", silent: ", isSilent), func(t *testing.T) {
				t.Parallel()
				inFarm(t, manager.Limits{}, func(f *farm) {
					spans := tracetest.NewSpanRecorder()
					f.cluster.traces = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
					f.Node = f.cluster.Node("desk")
					a, batch := f.add("a"), identity.New()
					run := f.submitAs("alice", batch)
					f.add("b")
					f.submitAs("alice", batch)
					if isSilent {
						f.cluster.Isolate(a.node)
					}
					client := telemetry.Carrier{0: 1, 16: 2, 24: 1}
					cancel(telemetry.Extract(f.as("bob"), client), f, run)
					f.cluster.Heal()
					time.Sleep(time.Minute)
					f.wantOneCancel(spans.Ended(), client, scope)
				})
			})
		}
	}
}

// wantOneCancel checks that bob's cancel is below the span of client, and has reached the node a.
func (f *farm) wantOneCancel(all []sdktrace.ReadOnlySpan, client telemetry.Carrier, scope string) {
	requests, hasArrived := 0, false
	for _, s := range all {
		attrs := s.Attributes()
		isInTrace := s.SpanContext().TraceID() == client.SpanContext().TraceID()
		if !isInTrace && !slices.Contains([]string{telemetry.SpanCancelRequest, telemetry.SpanCancelPropagate, telemetry.SpanCancelApply}, s.Name()) {
			continue
		}
		if !isInTrace || !slices.Contains(attrs, telemetry.KeyCancelOrigin.String("bob@desk")) {
			f.Errorf("%s is in the trace %v, with %v", s.Name(), s.SpanContext().TraceID(), attrs)
		}
		if s.Parent().SpanID() == client.SpanContext().SpanID() && slices.Contains(attrs, telemetry.KeyCancelScope.String(scope)) {
			requests++
		}
		hasArrived = hasArrived || slices.Contains(attrs, telemetry.KeyNode.String("a"))
	}
	if requests != 1 || !hasArrived {
		f.Errorf("got %d requests, and a span on the node: %v; want one of each", requests, hasArrived)
	}
}

// The span travels with the call.
func TestCancellation_doesNotEncodeItsSpan(t *testing.T) {
	t.Parallel()
	data, err := value.Marshal(runs.Cancellation{Span: telemetry.Carrier{1}})
	if err != nil || bytes.Contains(data, []byte("Span")) {
		t.Errorf("got %q, %v", data, err)
	}
}
