package work

import (
	"strings"
	"testing"

	"go.opentelemetry.io/otel/baggage"
)

func TestTracestate_travelsBesideTheBaggage(t *testing.T) {
	t.Parallel()
	full := "a=" + strings.Repeat("x", maxTracestate-2)
	for state, want := range map[string]string{"": "", "a=1,b@c=2 3;4": "a=1,b@c=2 3;4", full + ",b=1": full} {
		for members, kept := range map[string]string{"": "", "user=ann": "user=ann", "k=" + strings.Repeat("x", maxBaggage-2): ""} {
			_, text := CutDescent(t.Context(), AppendDescent(PrependTracestate(state, members), Descent{"lineage", "origin", "go"}))
			if got, rest := CutTracestate(text); got != want || rest != kept {
				t.Errorf("got %.20q and %.20q, want %.20q and %q", got, rest, want, kept)
			}
			if bag, _ := baggage.Parse(text); bag.String() != kept {
				t.Errorf("a reader of baggage gets %.20q, want %q", bag.String(), kept)
			}
		}
	}
}
