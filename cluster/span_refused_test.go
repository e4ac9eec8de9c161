package cluster_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/telemetry"
)

// A refusal is an error only if it ends the work, and only for the caller.
func TestTrace_onlyFailedWorkHasErrors(t *testing.T) {
	t.Parallel()
	call := func(ctx context.Context, n int) func(*cluster.Portal) error {
		return func(p *cluster.Portal) error { _, err := metered.Call(ctx, p, n); return err }
	}
	for name, tt := range map[string]struct {
		refusals int // How many calls the two actors refuse.
		do       func(context.Context, *cluster.Node, *cluster.Portal) error
		want     []string // The kinds of the spans with an error.
	}{
		"the next actor takes it": {1, func(ctx context.Context, n *cluster.Node, _ *cluster.Portal) error {
			return n.Try(ctx, "clerk", call(ctx, 1))
		}, nil},
		"it is spread to the next": {1, func(ctx context.Context, n *cluster.Node, _ *cluster.Portal) error {
			return n.Spread(ctx, "clerk", call(ctx, 1))
		}, nil},
		"the next actor fails": {1, func(ctx context.Context, n *cluster.Node, _ *cluster.Portal) error {
			return n.Try(ctx, "clerk", call(ctx, -1))
		}, []string{"client", "server"}},
		"all refuse": {2, func(ctx context.Context, n *cluster.Node, _ *cluster.Portal) error {
			return n.Try(ctx, "clerk", call(ctx, 1))
		}, []string{"client"}},
		"the only one refuses": {1, func(ctx context.Context, _ *cluster.Node, p *cluster.Portal) error {
			return call(ctx, 1)(p)
		}, []string{"client"}},
		"a wait is given up": {0, func(ctx context.Context, _ *cluster.Node, p *cluster.Portal) error {
			ctx, stop := context.WithTimeout(ctx, time.Second)
			defer stop()
			if err := p.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
				return err
			}
			return nil
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(w *world) {
				exporter, g := tracetest.NewInMemoryExporter(), gauge{w, sdkmetric.NewManualReader()}
				spans, meters := sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter)), sdkmetric.NewMeterProvider(sdkmetric.WithReader(g.reader))
				a, b := w.with(cluster.Config{Name: "a", TracerProvider: spans, MeterProvider: meters}), w.with(cluster.Config{Name: "b", TracerProvider: spans, MeterProvider: meters})
				refusals := make(chan struct{}, tt.refusals)
				for range 2 {
					w.spawn(a, "clerk", refusing(refusals))
				}
				err := tt.do(w.ctx(), b, w.find(b, "clerk"))
				synctest.Wait()
				for _, s := range exporter.GetSpans() {
					if slices.Contains(s.Attributes, telemetry.KeyTaskOutcome.String(telemetry.OutcomeRefused)) {
						w.Errorf("the refusal has left the span %q", s.Name)
					}
				}
				failed, counted := errorKinds(exporter), int64(0)
				for series, n := range g.series() {
					// As with the spans, one series is the client's and one the server's.
					if strings.Contains(series, "duration") && strings.Contains(series, "error") {
						counted += n
					}
				}
				if !slices.Equal(failed, tt.want) || counted != int64(len(tt.want)) || (err == nil) != (tt.want == nil) || len(refusals) != tt.refusals {
					w.Errorf("got %v after %d refusals, errors in the spans %q and %d in metrics; want %q", err, len(refusals), failed, counted, tt.want)
				}
			})
		})
	}
}

// A caller learns by a refusal that each owner has its own entities.
func TestTrace_theFirstCallOfAnEntityHasNoError(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		exporter := tracetest.NewInMemoryExporter()
		w.with(cluster.Config{Name: "a", Kinds: []cluster.Kind{{
			Name: "room", PerOwner: true, Allow: func(identity.ActorID) bool { return true },
			Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
				return []cluster.Endpoint{refusing(nil)}, nil
			},
		}}})
		b := w.with(cluster.Config{Name: "b", TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter))})
		if _, err := metered.Call(w.ctx(), b.Entity("room", "lobby"), 1); err != nil || errorKinds(exporter) != nil {
			w.Errorf("got %v, and errors in the spans %q", err, errorKinds(exporter))
		}
	})
}

// refusing returns an endpoint that is busy until refusals is full. It then fails for negative numbers.
func refusing(refusals chan<- struct{}) cluster.Endpoint {
	return metered.Serve(func(_ context.Context, n int) (int, error) {
		select {
		case refusals <- struct{}{}:
			return 0, cluster.ErrBusy
		default:
		}
		if n < 0 {
			return 0, errOwn
		}
		return n, nil
	})
}

// errorKinds returns the kinds of the spans with an error, sorted.
func errorKinds(exporter *tracetest.InMemoryExporter) (kinds []string) {
	for _, s := range exporter.GetSpans() {
		if s.Status.Code == codes.Error {
			kinds = append(kinds, s.SpanKind.String())
		}
	}
	slices.Sort(kinds)
	return kinds
}
