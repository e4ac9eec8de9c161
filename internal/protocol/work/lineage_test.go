package work

import (
	"strings"
	"testing"

	"go.opentelemetry.io/otel/baggage"
)

func TestLineage_reachesOnlyTheCalledEndpoint(t *testing.T) {
	t.Parallel()
	const lineage, origin = "01ab 02cd ", "b3JpZ2lu"
	for sent, want := range map[string]string{"": "", "a=1": "a=1", "a=1,b=" + strings.Repeat("x", maxBaggage-10): "a=1"} {
		text := AppendDescent(sent, Sends(WithLineage(WithOrigin(WithFormat(t.Context(), "go"), origin), lineage)))
		ctx, got := CutDescent(t.Context(), text)
		if got != want || ReceivedLineage(ctx) != lineage || OriginOf(ctx) != origin {
			t.Errorf("the endpoint gets %.20q, %q and %q, want %q, %q and %q", got, ReceivedLineage(ctx), OriginOf(ctx), want, lineage, origin)
		}
		if format := ReceivedFormat(ctx); format != "go" {
			t.Errorf("the endpoint gets the format %q, want go", format)
		}
		if d := Sends(ctx); d != (Descent{}) {
			t.Errorf("the endpoint sends %q", d)
		}
		if old, _ := baggage.Parse(text); old.String() != want {
			t.Errorf("a reader of baggage reads %.20q, want %q", old, want)
		}
	}
}
