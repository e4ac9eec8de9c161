package work

import (
	"strings"
	"testing"

	"go.opentelemetry.io/otel/baggage"
)

func TestLineage_reachesOnlyTheCalledEndpoint(t *testing.T) {
	t.Parallel()
	const lineage = "01ab 02cd "
	for sent, want := range map[string]string{"": "", "a=1": "a=1", "a=1,b=" + strings.Repeat("x", maxBaggage-10): "a=1"} {
		text := AppendLineage(WithLineage(t.Context(), lineage), sent)
		ctx, got := CutLineage(t.Context(), text)
		if got != want || ReceivedLineage(ctx) != lineage || SendsLineage(ctx) {
			t.Errorf("the endpoint gets %.20q and %v, want %q and %v; it sends that: %v", got, ReceivedLineage(ctx), want, lineage, SendsLineage(ctx))
		}
		if old, _ := baggage.Parse(text); old.String() != want {
			t.Errorf("a node of release 0.4 reads %.20q, want %q", old, want)
		}
	}
}
