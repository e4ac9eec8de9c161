package dashboard

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

func TestChoose_sendsOrCountsEachEventOfACancel(t *testing.T) {
	t.Parallel()
	many := func(e journal.Event) []journal.Entry[journal.Event] {
		return slices.Repeat([]journal.Entry[journal.Event]{{Value: e}}, 1000)
	}
	msg := selectEvents(slices.Concat(
		many(journal.Event{Kind: journal.CancelReached, Wave: identity.New()}), many(journal.Event{Kind: journal.LinkLost}), many(journal.Event{Kind: journal.ContextEnded})))
	if len(msg.Events) != maxCancels+maxOthers || msg.Events[maxCancels-1].Kind != journal.CancelReached || msg.Left != 1000-maxCancels {
		t.Errorf("%d events are sent and %d left out", len(msg.Events), msg.Left)
	}
}
