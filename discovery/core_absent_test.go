package discovery

import (
	"testing"
)

func TestCore_expectsANameBackOnlyIfItsNodeHasStoppedIt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why            Why
		draining, want bool
	}{
		{Why{Canceller: "n1", Reason: reasonStopping}, false, true},
		{Why{Canceller: "alice", Reason: "obsolete"}, true, false},
		{Why{Reason: "done"}, true, true},
		{Why{Reason: "done"}, false, false},
	} {
		b, a := newBench(t, 0), newAuthor(1)
		a.write(op{Actor: countedUUID(0), Name: "a"})
		a.head.Draining = c.draining
		a.write(op{Actor: countedUUID(0), Gone: &c.why})
		b.receive(a.deltas...)
		if got := b.isExpected(b.now, "a"); got != c.want {
			t.Errorf("%+v: the name is expected back: %v", c, got)
		}
	}
}

func TestCore_lossOfAHugeNodeLeavesRoomForOtherNames(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	huge, small := authorWith(1, maxAbsent+1), newAuthor(2)
	small.write(op{Actor: testUUID('a', 1), Name: "billing"})
	for _, a := range []*author{huge, small} {
		b.receiveLog(a)
		b.hearOfEviction(a)
	}
	if !b.isExpected(b.now, "billing") {
		t.Error("the name of the small node is not expected back")
	}
}
