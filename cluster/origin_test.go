package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/telemetry"
)

// An end is how the last task of a series of actors ended.
type end struct {
	context identity.UUID
	cause   error
}

// spawnSeries spawns a series of four actors. Each calls the next, and the last waits for its cancel. cfg is that of
// its node.
func spawnSeries(w *world, cfg cluster.Config) (first *cluster.Portal, last <-chan end) {
	w.Helper()
	const step = cluster.Func[int, int]("step")
	ends := make(chan end, 1)
	cfg.Name = "leaf"
	w.spawn(w.with(cfg), "leaf", step.Serve(func(ctx context.Context, _ int) (int, error) {
		state, _ := cluster.Current(ctx)
		<-ctx.Done()
		ends <- end{state.Context, context.Cause(ctx)}
		return 0, ctx.Err()
	}))
	next := "leaf"
	for i := 2; i >= 0; i-- {
		n, below := w.node(fmt.Sprint("n", i)), next
		next = fmt.Sprint("relay-", i)
		first = w.spawn(n, next, step.Serve(func(ctx context.Context, _ int) (int, error) {
			p, err := n.WaitFor(ctx, below)
			if err != nil {
				return 0, err
			}
			return step.Call(ctx, p, 0)
		}))
	}
	return first, ends
}

// Whoever is canceled at the end of a chain reads who asked first, and why: in its error, its log, its trace
// and the answer of node explain.
func TestCancel_endOfAChainReadsWhoAskedFirst(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		root := w.node("root")
		w.reporting(func(r *reporter) {
			var log testkit.Log
			spans := tracetest.NewInMemoryExporter()
			first, last := spawnSeries(w, cluster.Config{Logger: slog.New(slog.NewTextHandler(&log, nil)), TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans))})
			ctx, stop := context.WithCancelCause(root.Internal(door.Key{}).As(w.ctx(), "ann", identity.New()))
			expensive := errors.New("too expensive")
			begun := make(chan error, 1)
			go func() {
				_, err := cluster.Func[int, int]("step").Call(ctx, root.Portal(first.ID()), 0)
				begun <- err
			}()
			w.eventually(func() error {
				if load, err := r.Running(w.ctx(), w.find(root, "leaf").ID().Node.UUID); err != nil || load.Total == 0 {
					return fmt.Errorf("nothing runs on the last node: %w", err)
				}
				return nil
			})
			stop(expensive)
			if err := within(w, "the end of the call", begun); !errors.Is(err, expensive) {
				w.Errorf("ann got %v", err)
			}
			end := within(w, "the end of the leaf", last)
			const want = "canceled by ann@root: too expensive"
			c, ok := errors.AsType[*cluster.Canceled](end.cause)
			if !ok || c.Error() != want+" (via relay-0@n0, relay-1@n1, relay-2@n2)" || c.Canceller.Name != "relay-2" || c.Origin().Canceller.Name != "ann" {
				w.Errorf("the leaf reads: %v", end.cause)
			}
			if text := log.String(); !strings.Contains(text, `canceller=ann@root reason="too expensive" via=relay-2@n2`) {
				w.Errorf("its log: %s", text)
			}
			r.explains(end.context, func(x *journal.Explanation) error {
				if text := strings.Join(x.Lines(), "\n"); !strings.Contains(text, "\n"+want+"\npassed on by relay-2@n2\n") {
					return errors.New(text)
				}
				return nil
			})
			w.eventually(func() error {
				for _, s := range spans.GetSpans() {
					for _, a := range s.Attributes {
						if s.Name == telemetry.RunSpan("leaf", "step") && a.Key == telemetry.KeyCancelOrigin && a.Value.AsString() == "ann@root" {
							return nil
						}
					}
				}
				return errors.New("no span of the leaf's names ann")
			})
		})
	})
}
