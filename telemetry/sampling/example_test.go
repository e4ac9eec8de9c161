package sampling_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/telemetry/sampling"
)

// The program's own sampler drops everything, but the cancel is exported.
func ExampleKeepCancels() {
	ctx := context.Background()
	exporter, sampler := tracetest.NewInMemoryExporter(), sdktrace.NeverSample()

	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter), sdktrace.WithSampler(sampling.KeepCancels(sampler)))

	node, err := cluster.Start(ctx, cluster.Config{TracerProvider: provider})
	if err != nil {
		log.Fatal(err)
	}
	actor, err := node.Spawn(ctx, "clerk")
	if err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(actor.Cancel(ctx, errors.New("closing time")), node.Close(), provider.ForceFlush(ctx)); err != nil {
		log.Fatal(err)
	}
	for _, span := range exporter.GetSpans() {
		if !span.Parent.IsValid() {
			fmt.Println(span.Name)
			break
		}
	}
	// Output: cancel request
}
