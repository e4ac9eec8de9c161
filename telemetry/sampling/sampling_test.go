package sampling_test

import (
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/telemetry/sampling"
)

func TestKeepCancels_takesNilForTheDefaultSampler(t *testing.T) {
	t.Parallel()
	dropped := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}})
	sampler := sampling.KeepCancels(nil)
	root := sampler.ShouldSample(sdktrace.SamplingParameters{ParentContext: t.Context()})
	child := sampler.ShouldSample(sdktrace.SamplingParameters{ParentContext: trace.ContextWithSpanContext(t.Context(), dropped)})
	if root.Decision != sdktrace.RecordAndSample || child.Decision != sdktrace.Drop {
		t.Errorf("a root gets %v, and the child of a dropped span %v", root.Decision, child.Decision)
	}
}
