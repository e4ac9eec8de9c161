package lease

import (
	"fmt"
	"testing"
	"time"
)

func TestRule7_aVoterGrantsOnlyHigherNumbers(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	last := b.once("x")
	if against, ok := b.ask("a", last, "done"); ok || against.Reason != Stale {
		t.Errorf("the same number again: %v, %v", against, ok)
	}
}

func TestRule7_aVoterGrantsNoNumberAheadOfItsClock(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	limit := b.moment(b.voters["a"]).micros() + fenceSlack
	if against, ok := b.ask("a", limit+1, "done"); ok || against.Reason != Ahead {
		t.Errorf("above the limit: %v, %v", against, ok)
	}
	if against, ok := b.ask("a", limit, "done"); !ok {
		t.Errorf("at the limit: %v", against)
	}
}

func TestRule7_numbersGoOnWhenAllClocksAreSetBack(t *testing.T) {
	t.Parallel()
	for _, voters := range [][]string{{"a"}, {"a", "b", "c"}} {
		b := newBench(t, voters...)
		last := b.once("x")
		for _, v := range b.voters {
			v.wrong = -time.Hour
		}
		if next := b.once("x"); next <= last {
			t.Errorf("%d voters: %d after %d", len(voters), next, last)
		}
	}
}

func TestRule8_theFloorOutlastsARestart(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	b.once("x")
	last := b.once("x")
	v := b.start("a", 1, 0)
	b.pass(startWait)
	v.wrong = -time.Hour // Nobody can tell a single voter whether that is a correction.
	if next := b.once("x"); next <= last {
		t.Errorf("%d after %d", next, last)
	}
}

func TestRule8_aWrongTimeEndsWithItsCorrection(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a", "b", "c")
	c := b.start("c", 3, time.Hour)
	b.pass(startWait)
	if against, ok := b.ask("c", b.moment(c).micros(), ""); !ok { // As a node that ignored the limit would.
		t.Fatal(against)
	}
	c.wrong = 0
	if high, _ := c.bounds(b.moment(c)); high > b.moment(c).micros() { // Such a node takes the highest of all.
		t.Errorf("the voter asks for more than %d at %d", high, b.moment(c).micros())
	}
	b.once("x", "b", "c")
}

func TestRule9_oneWrongClockBlocksAndEndsNothing(t *testing.T) {
	t.Parallel()
	for _, wrong := range []time.Duration{2 * time.Hour, -2 * time.Hour, 20 * time.Second, -20 * time.Second, 1e6 * time.Hour, -1e6 * time.Hour} {
		for _, restarts := range []bool{true, false} {
			t.Run(fmt.Sprint(wrong, restarts), func(t *testing.T) {
				t.Parallel()
				b := newBench(t, "a", "b", "c")
				n := b.node()
				running, last := b.hold(n, "running"), uint64(0)
				work := func() {
					for range 20 {
						next := b.once("x")
						if next <= last {
							t.Errorf("%d after %d", next, last)
						}
						last = next
						b.hold(n, fmt.Sprint(b.now))
					}
				}
				b.voters["c"].wrong = wrong
				if restarts {
					b.start("c", 3, wrong)
				}
				work()
				b.voters["c"].wrong = 0
				work()
				delete(b.voters, "a")
				work()
				if running.state != holding {
					t.Error("a running term has ended")
				}
			})
		}
	}
}

func TestRule9_aSlowMajorityOutvotesAFastWrongClock(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a", "b", "c")
	b.start("c", 3, time.Hour)
	n := b.node()
	b.hold(n, "other")
	b.pass(startWait)
	x := n.take(b.now, "x", false)
	for _, name := range []string{"c", "a", "b"} {
		v := b.voters[name]
		for _, r := range n.requests {
			if r.Voter == name {
				v.handle(b.moment(v), &r)
				n.receive(b.now, &v.letters()[0].answer)
			}
		}
		b.now += 200 * time.Millisecond
	}
	if x.state != holding {
		t.Errorf("refused with %v", x.refusal)
	}
}

func TestRule10_aRestartWithAClockBehindLowersNoNumber(t *testing.T) {
	t.Parallel()
	// The node chooses its number before the voter's wait is over, or afterwards.
	for after := 13 * time.Second; after <= startWait; after += benchStep {
		b := newBench(t, "a", "b", "c")
		n := b.node("b", "c")
		b.hold(n, "other")
		b.start("a", 3, 0)
		b.pass(startWait)
		last := b.once("x", "a", "b")
		b.start("b", 3, -time.Hour).wrong = 0
		b.pass(after)
		if x := b.try(n, "x"); x.state == holding && x.fence <= last || x.state != holding && after == startWait {
			t.Errorf("%v after the restart: %d after %d, and granted: %v", after, x.fence, last, x.state == holding)
		}
	}
}
