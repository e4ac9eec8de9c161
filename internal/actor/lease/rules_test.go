package lease

import (
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func TestRule1_aVoterGrantsANameToOneLessee(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	b.hold(b.node(), "x")
	b.refused("x", Held)
}

func TestRule1_aNameThatIsGivenBackBeforeItsClaimStaysFree(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	n := b.node()
	b.hold(n, "kept")
	n.take(b.now, "first", false) // The next claim waits for the answer to this one.
	n.release(b.now, n.take(b.now, "x", false), "")
	b.pass(time.Second)
	b.once("x")
}

func TestHolder_eachClaimHasItsOwnTime(t *testing.T) {
	t.Parallel()
	h := newHolder(identity.NodeID{}, Default, MaxMargin)
	early, late := h.take(0, "early", false), h.take(h.round(), "late", false)
	h.tick(early.deadline)
	if early.state != released || late.state != taking {
		t.Errorf("when the first claim times out, the states are %d and %d", early.state, late.state)
	}
}

// A node that starts may claim 100,000 names at once.
func TestHolder_aNewClaimCostsNoVisitToThoseUnderWay(t *testing.T) {
	t.Parallel()
	h := newHolder(identity.NodeID{}, Default, MaxMargin)
	h.take(0, "first", false).attempt = nil // A visit would panic.
	h.take(1, "second", false)
}

func TestRule3_aLeaseCountsFromTheRequest(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	n, v := b.node(), b.voters["a"]
	x := b.hold(n, "x")
	sent := b.now + n.round()
	n.tick(sent)
	v.handle(b.moment(v), &n.requests[0])
	n.receive(sent+n.round()/2, &v.letters()[0].answer)
	if got, want := n.extend(x), sent+Default; got != want {
		t.Errorf("the lease lasts until %v, want %v", got, want)
	}
}

func TestRule3_aRepeatedRequestNeedsItsOwnAnswer(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	n, v := b.node(), b.voters["a"]
	x := b.hold(n, "x")
	before, repeated := n.extend(x), b.now+n.round()*3/2
	n.tick(b.now + n.round())
	n.repeat(repeated)
	for i, want := range []time.Duration{before, repeated + Default} {
		v.handle(b.moment(v), &n.requests[i])
		n.receive(repeated, &v.letters()[0].answer)
		if got := n.extend(x); got != want {
			t.Errorf("after answer %d, the lease lasts until %v, want %v", i, got, want)
		}
	}
}

func TestRule3_aVoterWaitsForTheMarginAndSlowClocks(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	n, rival := b.node(), b.node()
	b.hold(rival, "other")
	x := b.hold(n, "x")
	n.reaches = []string{}
	for b.try(rival, "x").state != holding {
		b.pass(benchStep)
	}
	if got, want := b.now-(n.extend(x)-Default), (Default+MaxMargin)*102/100; got < want {
		t.Errorf("the name moves %v after the last renewal, want at least %v", got, want)
	}
}

func TestRule3_aSuspendCountsAsTime(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ monotonic, wall, want time.Duration }{
		{time.Second, time.Hour, time.Hour},
		{time.Second, -time.Hour, time.Second},
		{time.Second, time.Second + time.Microsecond, time.Second},
	} {
		var clock clock
		clock.advance(c.monotonic, c.wall)
		if clock.elapsed != c.want {
			t.Errorf("%+v: got %v", c, clock.elapsed)
		}
	}
}

func TestRule4_halfOfAnEvenNumberIsNoMajority(t *testing.T) {
	t.Parallel()
	for _, voters := range [][]string{{"a", "b"}, {"a", "b", "c", "d"}} {
		b, half := newBench(t, voters...), len(voters)/2
		b.refused("x", NoMajority, voters[:half]...)
		n := b.node(voters[:half+1]...)
		x := b.hold(n, "y")
		n.reaches = voters[:half]
		b.pass(Default)
		if x.state != lost {
			t.Errorf("%d of %d voters have renewed the name", half, len(voters))
		}
	}
}

func TestRule4_aGrantWithoutTheNameDoesNotCount(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a", "b", "c")
	b.hold(b.node("b", "c"), "x")
	b.nodes[0].reaches = []string{"c"} // It keeps the name there, because it has not released it.
	b.pass(startWait)
	n := b.node()
	x := b.hold(n, "x")
	n.reaches = []string{"b", "c"}
	b.pass(Default)
	if x.state != lost {
		t.Error("a voter that has refused the name has renewed it")
	}
}

func TestRule5_aLateAnswerRevivesNoTerm(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	n, v := b.node(), b.voters["a"]
	x := b.hold(n, "x")
	end := n.extend(x)
	n.tick(end - time.Millisecond)
	v.handle(b.moment(v), &n.requests[0])
	n.receive(end, &v.letters()[0].answer)
	if x.state != lost || n.isValid(end, x) {
		t.Error("the term goes on")
	}
}

func TestRule6_aNewVoterRenewsButGrantsNothing(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	x := b.hold(b.node(), "x")
	b.start("a", 1, 0)
	b.pass(Default + MaxMargin - time.Second)
	b.refused("y", Starting)
	if x.state != holding {
		t.Error("the restart has ended the term")
	}
	b.pass(2 * time.Second)
	b.once("y")
}

func TestRule6_theWaitBeginsAgainAtANewRegistrar(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	b.hold(b.node("a"), "x")
	all := []*benchVoter{b.voters["a"], b.start("b", 3, 0), b.start("c", 3, 0)}
	all[0].sees = &Others{}
	all[1].sees = &Others{Alive: []string{"c"}}
	all[2].sees = &Others{Alive: []string{"b"}}
	b.pass(Default)
	all[0].sees = nil
	all[1].sees = nil
	all[2].sees = nil
	b.pass(Default)
	b.refused("x", Starting, "b", "c")
}

func TestRule6_theWaitBeginsWhenATwinIsGone(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	b.voters["a"].sees = &Others{Alive: []string{"a"}}
	b.pass(time.Minute)
	b.voters["a"].sees = nil
	b.pass(Default)
	b.refused("x", Starting)
}

func TestRule4_holdsWithoutAVisitToEachOfManyTerms(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a", "b", "c")
	n := b.node()
	usual := b.hold(n, "usual")
	for i := range 100 {
		n.take(b.now, strconv.Itoa(i), false)
	}
	b.voters["c"].names["odd"] = &entry{owner: &lessee{until: never}} // This voter has granted it to another node.
	odd := b.hold(n, "odd")
	b.pass(2 * Default)
	if !n.isValid(b.now, usual) || !n.isValid(b.now, odd) || usual.until > b.now {
		t.Fatalf("at %v, want both valid, and no visit to the first: %+v, %+v", b.now, usual, odd)
	}
	if len(n.cohorts) != 2 {
		t.Errorf("%d cohorts, want one for each set of grants", len(n.cohorts))
	}
	n.reaches = []string{"b", "c"}
	b.pass(Default)
	if odd.state != lost || !n.isValid(b.now, usual) {
		t.Errorf("without a, want only the second lost: %+v, %+v", usual, odd)
	}
	n.reaches = []string{"c"}
	b.pass(Default)
	if usual.state != lost || len(n.cohorts) > 0 {
		t.Errorf("without a majority, want it lost, and no cohort: %+v, %v", usual, n.cohorts)
	}
}
