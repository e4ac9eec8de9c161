package topic

import (
	"reflect"
	"testing"
	"time"
)

func newBudget(limit int64) *budget { return &budget{limit: limit, filled: make(map[*usage]backlog)} }

func TestInbox_droppedGapsStillCount(t *testing.T) {
	t.Parallel()
	k := &inbox{budget: newBudget(maxTotal), tally: new(tally)}
	old, young := k.addCursor(), k.addCursor()
	old.since = old.since.Add(-2 * time.Hour)
	k.put(nil)
	k.miss(5)
	k.doubt(time.Hour)
	for range maxValues {
		k.put(nil)
	}
	if got := k.take(&old, nil)[:3]; !reflect.DeepEqual(got, []item{{isGap: true}, {isGap: true, values: 6}, {values: 1}}) {
		t.Errorf("the cursor that is older than the doubt got %v", got)
	}
	if got := k.take(&young, nil)[:2]; !reflect.DeepEqual(got, []item{{isGap: true, values: 6}, {values: 1}}) {
		t.Errorf("the younger one got %v", got)
	}
	k.removeCursor(old)
	k.removeCursor(young)
	if k.budget.total != 0 || len(k.budget.filled) != 0 {
		t.Errorf("%d bytes are left", k.budget.total)
	}
}

func TestBudget_cutsTheLargestBacklog(t *testing.T) {
	t.Parallel()
	b := newBudget(1 << 20)
	small, large := &inbox{budget: b, tally: new(tally), cursors: 1}, &inbox{budget: b, tally: new(tally), cursors: 1}
	for range 100 {
		small.put(make([]byte, 100))
		large.put(make([]byte, 50_000))
		if b.total > b.limit {
			t.Fatalf("%d bytes wait", b.total)
		}
	}
	if len(small.entries) != 100 || len(large.entries) < 10 {
		t.Errorf("%d small and %d large values are left", len(small.entries), len(large.entries))
	}
}

func TestInbox_keepsNothingThatNobodyWillRead(t *testing.T) {
	t.Parallel()
	k := &inbox{budget: newBudget(maxTotal), tally: new(tally)}
	k.put([]byte("before the first subscription has begun"))
	if k.budget.total != 0 {
		t.Errorf("%d bytes wait for nobody", k.budget.total)
	}
	c := k.addCursor()
	for range 100 {
		k.put(nil)
	}
	if got := k.take(&c, nil); len(got) != 100 || k.entries != nil {
		t.Errorf("%d of 100 values were taken, and the inbox keeps room for %d", len(got), cap(k.entries))
	}
}
