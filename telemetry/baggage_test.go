package telemetry_test

import (
	"fmt"
	"strings"
	"testing"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"

	"github.com/tandem-actors/tandem/telemetry"
)

func TestBaggage_followsThePropagator(t *testing.T) {
	const text = "user=ann%2C%20b"
	otel.SetTextMapPropagator(propagation.Baggage{})
	ctx := telemetry.ExtractBaggage(t.Context(), text+",not a member")
	if got := telemetry.InjectBaggage(ctx); got != text {
		t.Errorf("InjectBaggage = %q, want %q", got, text)
	}
	if n := testing.AllocsPerRun(10, func() { telemetry.ExtractBaggage(t.Context(), telemetry.InjectBaggage(t.Context())) }); n > 0 {
		t.Errorf("%v allocations without baggage, want none", n)
	}
	otel.SetTextMapPropagator(propagation.TraceContext{})
	if telemetry.InjectBaggage(ctx) != "" || telemetry.ExtractBaggage(t.Context(), text) != t.Context() {
		t.Error("baggage travels although the propagator does not include it")
	}
}

func TestBaggage_isBounded(t *testing.T) {
	otel.SetTextMapPropagator(propagation.Baggage{})
	for _, tt := range []struct{ members, size, want int }{{100, 1, 64}, {5, 3000, 2}, {1, 9000, 0}} {
		var bag baggage.Baggage
		for i := range tt.members {
			m, _ := baggage.NewMemberRaw(fmt.Sprint("k", i), strings.Repeat("v", tt.size))
			bag, _ = bag.SetMember(m)
		}
		text := telemetry.InjectBaggage(baggage.ContextWithBaggage(t.Context(), bag))
		if got, err := baggage.Parse(text); got.Len() != tt.want || err != nil {
			t.Errorf("of %d members of %d bytes, %d are sent (%v), want %d", tt.members, tt.size, got.Len(), err, tt.want)
		}
	}
}
