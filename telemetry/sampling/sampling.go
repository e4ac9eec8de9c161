// Package sampling is for programs that set up OpenTelemetry's SDK themselves. It is apart from package telemetry, so that
// other programs do not link the SDK.
package sampling

import (
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/telemetry"
)

// KeepCancels returns a sampler that keeps every span of a cancel, and leaves all other spans to next. Cancels are rare,
// and are what people look for. Wrap the outermost sampler, because one such as [sdktrace.ParentBased] may decide
// without asking those within it.
//
// If next is nil, the SDK's default sampler, ParentBased(AlwaysSample()), takes its place.
func KeepCancels(next sdktrace.Sampler) sdktrace.Sampler {
	if next == nil {
		next = sdktrace.ParentBased(sdktrace.AlwaysSample())
	}
	return cancelSampler{next}
}

type cancelSampler struct{ next sdktrace.Sampler }

// ShouldSample looks for the id of a wave among the start attributes.
func (s cancelSampler) ShouldSample(p sdktrace.SamplingParameters) sdktrace.SamplingResult {
	for _, a := range p.Attributes {
		if a.Key == telemetry.KeyCancelID {
			return sdktrace.SamplingResult{
				Decision:   sdktrace.RecordAndSample,
				Tracestate: trace.SpanContextFromContext(p.ParentContext).TraceState(),
			}
		}
	}
	return s.next.ShouldSample(p)
}

// Description names the sampler and the one that it wraps.
func (s cancelSampler) Description() string { return "CancelSampler{" + s.next.Description() + "}" }
