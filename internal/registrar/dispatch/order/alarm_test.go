package order

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func TestAlarms_comeInOrderAndForgetRemovedRuns(t *testing.T) {
	t.Parallel()
	var a Alarms
	for i := 100; i > 0; i-- {
		a.Add(id(i), time.Unix(int64(i), 0))
	}
	for i := 4; i <= 100; i++ {
		a.Remove(id(i))
	}
	a.Remove(id(2))
	a.Add(id(2), time.Unix(2, 0))
	if len(a.heap) > 8 {
		t.Errorf("it keeps %d alarms for three runs", len(a.heap))
	}
	for _, want := range [][]identity.UUID{{id(1), id(2)}, nil} {
		if got := slices.Compact(a.TakeDue(time.Unix(2, 0), 10)); !slices.Equal(got, want) {
			t.Errorf("%v are due, want %v", got, want)
		}
	}
}

func TestAlarms_leaveNothingBehindWhenTheyAreMoved(t *testing.T) {
	t.Parallel()
	var a Alarms
	a.Add(id(1), time.Unix(100, 0))
	a.MoveAll(time.Unix(1, 0))
	if due := a.TakeDue(time.Unix(1, 0), 10); len(due) != 1 || a.Size() != 0 {
		t.Errorf("%v are due and %d bytes are left, want one run and nothing", due, a.Size())
	}
	if at, ok := a.Next(); ok {
		t.Errorf("an alarm is left at %v", at)
	}
}
