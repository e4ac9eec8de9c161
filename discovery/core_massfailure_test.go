package discovery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
)

func TestCore_massFailureSuspendsAllEvictions_I12(t *testing.T) {
	b := newBench(t, 0)
	all := b.authors(10)
	for _, a := range all[:4] { // One more than may be evicted together.
		b.reportFailure(a)
	}
	for range 3 {
		for _, p := range b.probed() {
			b.failProbe(all[p.node.UUID[15]], true, "")
		}
		b.pass(secondRoundDelay)
		for _, a := range all[4:] {
			b.heartbeat(a)
		}
	}
	for _, a := range all[:4] {
		b.wantState("in a mass failure", a, StateSuspect)
	}
	if got := b.degraded(b.now).Text; !strings.HasPrefix(got, "mass failure: 4 of 10") {
		t.Errorf("degraded %q, want a mass failure", got)
	}
	why := b.degraded(b.now)
	findingtest.Check(t, why.Errorf("%s", why.Text), finding.MassFailure)
	for _, a := range all {
		b.heartbeat(a)
	}
	b.pass(0)
	if got := b.degraded(b.now).Text; got != "" {
		t.Errorf("degraded %q when all are back, want nothing", got)
	}
}

// After a mass failure has ended, nodes that really died are evicted.
func TestCore_massFailureEndsWhenEnoughAnswer_I12(t *testing.T) {
	b := newBench(t, 0)
	all := b.authors(10)
	probeFailed := func(n int) {
		for _, a := range all[:n] {
			b.reportFailure(a)
			b.failProbe(a, true, "")
		}
		b.pass(secondRoundDelay)
		for _, a := range all[n:] {
			b.heartbeat(a)
		}
	}
	probeFailed(5)
	probeFailed(5)
	for _, a := range all[1:] {
		b.heartbeat(a)
	}
	b.beats(probeBackoff[1], all[1:]...)
	b.failProbe(all[0], true, "")
	b.wantState("when the others are back", all[0], StateEvicted)
}

// Any number of nodes may restart at once without a mass failure. Each new instance replaces only one old one,
// which must have been silent.
func TestCore_A44_massRestartIsNoMassFailure_I12(t *testing.T) {
	for newcomers, want := range map[byte]State{5: StateEvicted, 1: StateSuspect} {
		b := newBench(t, 0)
		var old, living []*author
		named := func(n, name byte) *author {
			a := newAuthor(n)
			a.head.Node.Name = fmt.Sprint("n", name)
			return a
		}
		hearAll := func() {
			for _, a := range living {
				b.heartbeat(a)
			}
		}
		for i := range byte(5) {
			old, living = append(old, named(i, i)), append(living, named(10+i, i))
			b.heartbeat(old[i])
		}
		hearAll()
		for _, a := range old {
			b.heartbeat(a) // Both instances of each name are alive, so neither replaces the other.
		}
		b.pass(minProbeInterval)
		hearAll()
		for i := range newcomers {
			living = append(living, named(20+i, i))
		}
		for range 2 {
			hearAll()
			for _, a := range old {
				b.reportFailure(a)
				b.failProbe(a, true, "")
			}
			b.pass(secondRoundDelay)
		}
		for _, a := range old {
			b.wantState(fmt.Sprint(newcomers, " came back"), a, want)
		}
	}
}

func TestCore_aFewMayBeEvictedTogether_I12(t *testing.T) {
	b := newBench(t, 0)
	all := b.authors(10)
	for range 2 {
		for _, a := range all[:3] {
			b.reportFailure(a)
			b.failProbe(a, true, "")
		}
		b.pass(secondRoundDelay)
		for _, a := range all[3:] {
			b.heartbeat(a)
		}
	}
	for _, a := range all[:3] {
		b.wantState("three of ten", a, StateEvicted)
	}
	b.reportFailure(all[3])
	b.failProbe(all[3], true, "")
	b.pass(secondRoundDelay)
	b.failProbe(all[3], true, "")
	b.wantState("the fourth within ten seconds", all[3], StateSuspect)
}

// outlive lets d pass. The living send heartbeats, and every probe finds no subscriber.
func (b *bench) outlive(d time.Duration, living ...*author) {
	for ; d > 0; d -= benchBeat {
		b.beats(benchBeat, living...)
		for _, p := range b.probed() {
			b.step(input{probeResult: &probeResult{probe: p, dead: true, noResponders: true}})
		}
	}
}

// probeSlack is enough to notice a silent instance, and to probe it again after the longest backoff.
const probeSlack = 10 * time.Second

func TestCore_massFailureDelaysEvictionsForAMinute_I12(t *testing.T) {
	t.Parallel()
	for _, dead := range []int{4, 5} {
		b := newBench(t, 0)
		all := b.authors(5)
		b.outlive(massFailureHold, all[dead:]...)
		b.wantState("within the minute", all[0], StateSuspect)
		b.outlive(probeSlack, all[dead:]...)
		for _, a := range all[:dead] {
			b.wantState("after the minute", a, StateEvicted)
		}
		if why, nodes := b.degraded(b.now).Text, b.mayWork(b.now); why != "" || len(nodes) != len(all)-dead {
			t.Errorf("%d dead: degraded %q, and lists ask %v; want nothing, and only the living", dead, why, nodes)
		}
		all[0].head.Inc++
		b.heartbeat(all[0])
		b.wantState("one that was only cut off", all[0], StateUp)
	}
}

func TestCore_furtherFailuresDoNotExtendTheDelay_I12(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	all := b.authors(15)
	for dead := 5; dead <= len(all); dead += 5 {
		b.outlive(massFailureHold/2+probeSlack, all[dead:]...)
		b.wantState("the latest wave", all[dead-1], StateSuspect)
		for _, a := range all[:dead-5] {
			b.wantState("an earlier wave", a, StateEvicted)
		}
	}
}

func TestCore_delayCountsOnlyWhileTheViewIsSound_I12(t *testing.T) {
	t.Parallel()
	for name, trouble := range map[string]func(*bench){
		"a stall":  func(b *bench) { b.pass(2 * massFailureHold) },
		"no bus":   func(b *bench) { b.view.busError = "down"; b.outlive(2 * massFailureHold) },
		"overload": func(b *bench) { b.view.health = maxHealth; b.outlive(2 * massFailureHold) },
	} {
		b := newBench(t, 1)
		all, sound := b.authors(5), b.view
		b.outlive(massFailureHold / 2)
		trouble(b)
		b.view = sound
		b.outlive(massFailureHold / 2)
		b.wantState("after "+name, all[0], StateSuspect)
		b.outlive(2 * probeSlack)
		b.wantState("a sound minute around "+name, all[0], StateEvicted)
	}
}

func TestCore_votesFollowTheDelay_I12(t *testing.T) {
	t.Parallel()
	b := newBench(t, 2)
	a := b.authors(5)[0]
	wantVote := func(when string, want uint8) {
		b.step(input{probeResult: &probeResult{probe: probe{node: a.head.Node, asker: "other"}, dead: true}})
		if out := b.take(); out[len(out)-1].messages[0].State != want {
			t.Errorf("%s: %+v, want the vote %d", when, out[len(out)-1].messages[0], want)
		}
		b.wantState(when+", without a confirmation", a, StateSuspect)
	}
	b.outlive(massFailureHold)
	wantVote("within the minute", voteAbstain)
	b.outlive(probeSlack)
	wantVote("after the minute", voteDead)
	b.view.alive = nil
	b.outlive(massFailureHold)
	wantVote("when cut off", voteAbstain)
}
