package cluster_test

import (
	"context"
	"strings"
	"testing"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/telemetry"
)

// Actors in processes of their own need the propagator too.
func init() { otel.SetTextMapPropagator(propagation.Baggage{}) }

const bagged = cluster.Func[[]byte, string]("bagged")

func serveBagged() cluster.Endpoint {
	return bagged.Serve(func(ctx context.Context, _ []byte) (string, error) { return baggage.FromContext(ctx).String(), nil })
}

func TestBaggage_travelsOverHops(t *testing.T) {
	eachFabric(t, func(w *world) {
		const pass = cluster.Task[int, int, int, int, string]("pass")
		a := w.node("a")
		b := w.node("b")
		c := w.node("c")
		local := w.spawn(c, "last", serveBagged())
		w.spawn(c, "second", bagged.Serve(func(ctx context.Context, _ []byte) (string, error) { return bagged.Call(ctx, local, nil) }))
		second := w.find(b, "second")
		w.spawn(b, "first", pass.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], size int) (string, error) {
			if err := c.Started(ctx, 0); err != nil {
				return "", err
			}
			return bagged.Call(ctx, second, make([]byte, size))
		}))
		for _, want := range []string{"user=ann", "", "long=" + strings.Repeat("x", 8187)} {
			for _, size := range []int{0, 200 << 10} {
				got, err := pass.Open(telemetry.ExtractBaggage(w.ctx(), want), w.find(a, "first"), size,
					func(context.Context, *cluster.Parent[int, int, string], int) error { return nil })
				if got != want || err != nil {
					w.Errorf("with an argument of %d bytes, the baggage is %.20q, %v, want %.20q", size, got, err, want)
				}
			}
		}
	})
}

// An argument may fit into a frame by itself, but not with the names and the baggage of its call.
func TestSmallFrames_argumentsOfEverySize(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		first := w.node("first")
		w.spawn(first, "actor", serveBagged())
		bus := smallBus{first.Attach()}
		p := w.find(w.with(cluster.Config{Name: "small", Bus: bus}), "actor")
		fits, tooLong := "k="+strings.Repeat("x", 500), "k="+strings.Repeat("x", 8190)
		for sent, want := range map[string]string{"": "", fits: fits, tooLong: ""} {
			for size := bus.MaxPayload() - 1000; size < bus.MaxPayload(); size += 37 {
				if got, err := bagged.Call(telemetry.ExtractBaggage(w.ctx(), sent), p, make([]byte, size)); got != want || err != nil {
					w.Fatalf("an argument of %d bytes and baggage of %d: %d arrive, %v, want %d", size, len(sent), len(got), err, len(want))
				}
			}
		}
	})
}
