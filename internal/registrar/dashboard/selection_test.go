package dashboard

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// contexts returns the events of n contexts that end with outcome.
func contexts(n int, outcome string) (entries []journal.Entry[journal.Event]) {
	for range n {
		id := identity.New()
		entries = append(entries,
			journal.Entry[journal.Event]{Value: journal.Event{Kind: journal.ContextOpened, Context: id}},
			journal.Entry[journal.Event]{Value: journal.Event{Kind: journal.ContextEnded, Context: id, Outcome: outcome, Time: time.Now()}})
	}
	return entries
}

func TestChoose_sendsTheEndOfEachOpening(t *testing.T) {
	t.Parallel()
	all := append(contexts(1000, "error"), contexts(1000, journal.OutcomeOK)...)
	msg := choose(all, nextQuota)
	open := make(map[identity.UUID]int)
	for _, e := range msg.Events {
		open[e.Context] += map[journal.Kind]int{journal.ContextOpened: 1, journal.ContextEnded: -1}[e.Kind]
	}
	for id, n := range open {
		if n != 0 {
			t.Fatalf("the page gets only one event of %v", id)
		}
	}
	if want := nextQuota.contexts + nextQuota.failures; len(open) != want || len(msg.Events)+msg.Left != len(all) {
		t.Errorf("got %d contexts, want %d; %d events are sent and %d left out, of %d", len(open), want, len(msg.Events), msg.Left, len(all))
	}
}

func TestChoose_sendsOrCountsEachFailure(t *testing.T) {
	t.Parallel()
	for _, q := range []quota{firstQuota, nextQuota} {
		for _, failed := range []int{6, 3000} {
			msg := choose(append(contexts(failed, "error"), contexts(3000, journal.OutcomeOK)...), q)
			sent := 0
			for _, e := range msg.Events {
				if e.Outcome == "error" {
					sent++
				}
			}
			if sent != min(failed, q.failures) || sent+msg.Failed != failed || msg.Until.IsZero() != (msg.Failed == 0) {
				t.Errorf("of %d failures, %d are sent and %d counted, until %v", failed, sent, msg.Failed, msg.Until)
			}
		}
	}
}
