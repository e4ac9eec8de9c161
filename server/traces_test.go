//go:build unix

package server_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/telemetry/sampling"
)

func TestStart_theQueueTracesCancelsWithTheProviderOfTheNode(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewInMemoryExporter()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans), sdktrace.WithSampler(sampling.KeepCancels(sdktrace.NeverSample())))
	s := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort, Node: cluster.Config{TracerProvider: provider}})
	run, err := Greet.Queue(testkit.Soon(t), s.Node().Named("greeter"), "Ann", cluster.RunOptions{Delay: time.Hour})
	noError(t, err)
	noError(t, run.Cancel(testkit.Soon(t), errors.New("too late")))
	testkit.Eventually(t, "the cancel of the waiting run has a span", func() bool {
		return slices.ContainsFunc(spans.GetSpans(), func(s tracetest.SpanStub) bool {
			return s.Name == telemetry.SpanCancelApply && slices.Contains(s.Attributes, telemetry.KeyRunID.String(run.ID()))
		})
	})
}
