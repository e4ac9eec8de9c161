package dashboard

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestSelectEvents_sendsOnlyTheNewestLosses(t *testing.T) {
	t.Parallel()
	many := func(e journal.Event) []journal.Entry[journal.Event] {
		return slices.Repeat([]journal.Entry[journal.Event]{{Value: e}}, 1000)
	}
	msg := selectEvents(slices.Concat(
		many(journal.Event{Kind: journal.CancelReached, Wave: identity.New()}), many(journal.Event{Kind: journal.LinkLost}), many(journal.Event{Kind: journal.ContextEnded})))
	if len(msg.Events) != maxLosses || slices.ContainsFunc(msg.Events, func(e journal.Event) bool { return e.Kind != journal.LinkLost }) {
		t.Errorf("got %d events, want %d of lost links", len(msg.Events), maxLosses)
	}
}
