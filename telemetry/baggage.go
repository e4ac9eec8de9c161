package telemetry

import (
	"context"
	"slices"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
)

// The limits of W3C Baggage.
const (
	// Limit (calls): Baggage of a trace: {bytes}, in {maxBaggageMembers} members. The longest members are left out; the
	// gateway ignores a longer header.
	maxBaggage        = 8192 // bytes
	maxBaggageMembers = 64
)

// InjectBaggage returns the baggage of ctx in the format of W3C Baggage. It returns "" if
// OpenTelemetry's global propagator does not include baggage. Beyond 8192 bytes or 64 members, it
// leaves out the longest members. It does not allocate if ctx has no baggage.
func InjectBaggage(ctx context.Context) string {
	bag := baggage.FromContext(ctx)
	if bag.Len() == 0 || !propagatesBaggage() {
		return ""
	}
	text := bag.String()
	if len(text) <= maxBaggage && bag.Len() <= maxBaggageMembers {
		return text
	}
	members := strings.Split(text, ",") // Commas in values are escaped.
	// Sort by length, with ties in alphabetical order, so that the same members are dropped every time.
	slices.Sort(members)
	slices.SortStableFunc(members, func(a, b string) int { return len(a) - len(b) })
	for size := len(text); size > maxBaggage || len(members) > maxBaggageMembers; {
		last := len(members) - 1
		size, members = size-len(members[last])-1, members[:last]
	}
	return strings.Join(members, ",")
}

// ExtractBaggage returns ctx with the valid members of text as its baggage. It returns ctx itself
// if there are none, if text is longer than 8192 bytes, or if OpenTelemetry's global propagator
// does not include baggage.
func ExtractBaggage(ctx context.Context, text string) context.Context {
	if text == "" || !propagatesBaggage() {
		return ctx
	}
	bag, _ := baggage.Parse(text) // Bad baggage is no reason to refuse work.
	if bag.Len() == 0 {
		return ctx
	}
	return baggage.ContextWithBaggage(ctx, bag)
}

func propagatesBaggage() bool {
	return slices.Contains(otel.GetTextMapPropagator().Fields(), "baggage")
}
