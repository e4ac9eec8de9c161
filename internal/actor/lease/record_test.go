package lease

import (
	"testing"
	"time"
)

// stop stops a voter in order, and returns its record.
func (b *bench) stop(name string) *Record {
	v := b.voters[name]
	delete(b.voters, name)
	return v.stop(b.moment(v))
}

// restart stops the only voter in order, and starts it again with its record.
func (b *bench) restart(wrong time.Duration) {
	record := b.stop("a")
	b.start("a", 1, wrong).resume(record)
}

func TestRule16_noWaitIfNobodyHoldsAName(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	for range 3 {
		b.once("x") // The node stays a lessee, without a name.
		b.restart(0)
	}
}

func TestRule16_aHolderKeepsItsName(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	n := b.node()
	x := b.hold(n, "x")
	n.reaches = []string{}
	b.pass(5 * time.Second)
	b.restart(0)
	b.pass(n.extend(x) + MaxMargin - b.now - 5*benchStep)
	b.refused("x", Starting)
	b.pass(time.Second)
	b.once("x")
}

func TestRule16_theRestOfTheWaitIsPassedOn(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	b.start("a", 1, 0)
	for range 4 {
		b.pass(3 * time.Second)
		b.restart(0)
		b.refused("x", Starting)
	}
	b.pass(time.Second)
	b.once("x")
}

func TestRule16_aLongerLeaseOutlastsItsSetting(t *testing.T) {
	t.Parallel()
	for _, others := range [][]string{nil, {"b", "c"}} {
		b := newBench(t, "a")
		b.voters["a"].maxLease = time.Minute
		n := b.node()
		n.lease = time.Minute
		b.hold(n, "x")
		n.reaches = []string{}
		record := b.stop("a")
		b.start("a", 1+len(others), 0).resume(record)
		for _, name := range others {
			b.start(name, 3, 0)
		}
		b.pass(time.Minute)
		if against, ok := b.ask("a", b.moment(b.voters["a"]).micros(), ""); ok || against.Reason != Starting {
			t.Errorf("with the others %v: %v, %v", others, against, ok)
		}
	}
}

func TestRule16_aVoterAnswersNothingAfterItsRecord(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	n, v := b.node(), b.voters["a"]
	b.hold(n, "x")
	v.stop(b.moment(v))
	if b.try(n, "y").state == holding {
		t.Error("the voter has granted a name")
	}
}

func TestRule16_numbersRiseAlthoughTheClockIsSetBack(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	last := b.once("x")
	b.restart(-time.Hour)
	b.restart(-time.Hour) // A voter that has granted nothing passes the number on.
	n := b.node()
	held := b.hold(n, "x").fence
	n.reaches = []string{}
	b.restart(-2 * time.Hour)
	b.pass(startWait)
	if next := b.once("x"); held <= last || next <= held {
		t.Errorf("got %d, %d and %d", last, held, next)
	}
}

func TestRule16_aWrongTimeEndsWithARestart(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	b.restart(time.Hour)
	b.restart(0)
	if got := b.once("x"); got > b.moment(b.voters["a"]).micros()+fenceSlack {
		t.Errorf("%d is ahead of the clock, although no such number was granted", got)
	}
	b.start("a", 1, 0).resume(&Record{Fence: maxFence})
	if got := b.once("x"); got > maxFence {
		t.Errorf("no voter accepts %d", got)
	}
}

func TestRule18_aVoterOfAGroupLeavesNoRecord(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a", "b", "c")
	b.hold(b.node("b", "c"), "x")
	record := b.stop("a")
	clear(b.voters)
	b.start("a", 1, 0).resume(record) // As after the recovery from the loss of a majority.
	b.refused("x", Starting, "a")

	b = newBench(t, "a")
	b.voters["a"].sees = &Others{Alive: []string{"a"}}
	b.pass(time.Second)
	if record := b.stop("a"); record != nil {
		t.Errorf("a voter with a twin leaves %+v", record)
	}
}

func TestRule18_aRecordShortensNoWaitInAGroup(t *testing.T) {
	t.Parallel()
	for _, g := range []group{newGroup("a", 3, false), newGroup("a", 1, true), newGroup("a", 0, true)} {
		v := newVoter(g, Default, time.Unix(1e9, 0), 0, false)
		v.resume(new(Record))
		if v.ready != v.wait() {
			t.Errorf("%+v waits for %v", g, v.ready)
		}
	}
}
