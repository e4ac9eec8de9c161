package topic

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/protocol/work"
)

func TestTally_countsAValueAsMissedAsSoonAsItIsDropped(t *testing.T) {
	t.Parallel()
	k := &inbox{budget: newBudget(maxTotal), tally: new(tally)}
	first, second := k.addCursor(), k.addCursor()
	for range maxValues + 3 {
		k.put(nil)
	}
	k.miss(4)
	if ended, waiting := k.tally.read(); ended != (work.Counts{Ended: 16, Failed: 16}) || waiting != 2*(maxValues-1) {
		t.Errorf("%+v have ended and %d wait, want 8 missed for each of two subscriptions", ended, waiting)
	}
	k.removeCursor(first)
	k.removeCursor(second)
	if ended, waiting := k.tally.read(); ended.Ended != 16 || waiting != 0 {
		t.Errorf("without subscriptions, %+v have ended and %d wait", ended, waiting)
	}
}
