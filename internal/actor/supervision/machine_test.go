package supervision

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/internal/testkit"
)

var epoch = time.Unix(1_000_000, 0)

func policy(s Strategy) Policy {
	return Policy{Strategy: s, Max: 3, Within: 10 * time.Second, Backoff: time.Second, MaxBackoff: 3 * time.Second}
}

// S1: the whole table.
func TestMachine_G35_S1_whoStartsAgain(t *testing.T) {
	for when, row := range restarts {
		for how, again := range row {
			m := New(policy(OneForOne))
			id := m.Add(When(when))
			if stop, gaveUp := m.Ended(epoch, id, Ending(how)); stop != nil || gaveUp {
				t.Errorf("when %d, ending %d: stop %v, gave up %v", when, how, stop, gaveUp)
			}
			if start, _ := m.Start(epoch.Add(time.Minute)); slices.Equal(start, []ID{id}) != again {
				t.Errorf("when %d, ending %d: starts %v, want %v", when, how, start, again)
			}
		}
	}
}

// S2, S3, S5: the second of four fails; the third is a Temporary.
func TestMachine_G35_S2_strategies(t *testing.T) {
	for _, tt := range []struct {
		strategy    Strategy
		stop, start []ID
	}{
		{OneForOne, nil, []ID{2}},
		{OneForAll, []ID{4, 3, 1}, []ID{1, 2, 4}},
		{RestForOne, []ID{4, 3}, []ID{2, 4}},
	} {
		m := New(policy(tt.strategy))
		for _, when := range []When{Transient, Permanent, Temporary, Transient} {
			m.Add(when)
		}
		stop, gaveUp := m.Ended(epoch, 2, Failed)
		if !slices.Equal(stop, tt.stop) || gaveUp {
			t.Errorf("strategy %d: stop %v, gave up %v, want %v", tt.strategy, stop, gaveUp, tt.stop)
		}
		now := epoch.Add(time.Second)
		for _, id := range stop {
			if start, _ := m.Start(now); start != nil {
				t.Errorf("strategy %d: %v starts while %d stops", tt.strategy, start, id)
			}
			m.Ended(now, id, Finished)
		}
		var started []ID
		for {
			start, _ := m.Start(now)
			if start == nil {
				break
			}
			started = append(started, start...)
			for _, id := range start {
				m.Up(id)
			}
		}
		if !slices.Equal(started, tt.start) {
			t.Errorf("strategy %d: started %v, want %v", tt.strategy, started, tt.start)
		}
	}
}

// S6, S7: pauses double up to their limit, and calm time forgives.
func TestMachine_G35_S7_givesUpBeyondTheLimit(t *testing.T) {
	m := New(policy(OneForOne))
	id, now := m.Add(Transient), epoch
	fail := func(pause time.Duration, gaveUp bool) {
		t.Helper()
		if _, got := m.Ended(now, id, Failed); got != gaveUp {
			t.Fatalf("gave up: %v, want %v", got, gaveUp)
		}
		start, wait := m.Start(now)
		if start != nil || wait != pause {
			t.Fatalf("starts %v after %v, want a pause of %v", start, wait, pause)
		}
		now = now.Add(pause)
		if start, _ := m.Start(now); (start != nil) == gaveUp {
			t.Fatalf("starts %v", start)
		}
		m.Up(id)
	}
	fail(time.Second, false)
	fail(2*time.Second, false)
	fail(3*time.Second, false)
	now = now.Add(10 * time.Second)
	fail(time.Second, false) // All is forgiven.
	fail(2*time.Second, false)
	fail(3*time.Second, false)
	fail(0, true)
}

// S6, S8: what counts, and how long each child waits.
func TestMachine_G35_S8_movesAndLosses(t *testing.T) {
	const children = 20
	var m *Machine
	each := func(now time.Time, end func(ID) ([]ID, bool), pause time.Duration) {
		t.Helper()
		for id := ID(1); id <= children; id++ {
			if _, gaveUp := end(id); gaveUp {
				t.Fatalf("gave up at child %d", id)
			}
		}
		if start, _ := m.Start(now.Add(pause - 1)); start != nil {
			t.Fatalf("%v start before %v", start, pause)
		}
		if start, _ := m.Start(now.Add(pause)); len(start) != children {
			t.Fatalf("only %v start after %v", start, pause)
		}
	}
	begin := func(most int) {
		m = New(Policy{Max: most, Within: time.Hour, Backoff: time.Second, MaxBackoff: time.Minute})
		for range children {
			m.Add(Transient)
		}
	}
	begin(0)
	each(epoch, func(id ID) ([]ID, bool) { return m.Ended(epoch, id, Moved) }, 0)

	begin(children)
	each(epoch, func(id ID) ([]ID, bool) { return m.Ended(epoch, id, Failed) }, time.Second)

	begin(2)
	each(epoch, func(id ID) ([]ID, bool) { return m.Lost(epoch, id, 0) }, time.Second)
	later := epoch.Add(time.Minute) // These runs began after the first loss, so this is another one.
	each(later, func(id ID) ([]ID, bool) { return m.Lost(later, id, time.Minute) }, time.Minute)
	if _, gaveUp := m.Lost(later.Add(time.Minute), 1, 0); !gaveUp {
		t.Error("a third loss is allowed")
	}
}

// S4: a child that was told to stop, and is then lost, holds up all until its run must have ended.
func TestMachine_G35_S4_lostWhileStopping(t *testing.T) {
	m := New(policy(OneForAll))
	first, second := m.Add(Transient), m.Add(Transient)
	m.Ended(epoch, first, Failed)
	m.Lost(epoch, second, time.Minute)
	if start, wait := m.Start(epoch); start != nil || wait != time.Minute {
		t.Errorf("starts %v, waits %v", start, wait)
	}
}

// A play is a machine with what is really going on, as its driver would see it.
type play struct {
	*Machine
	now      time.Time
	runs     map[ID]bool // Those whose run has not ended.
	told     map[ID]bool // Of them, who was told to stop.
	unready  map[ID]bool // Of them, who is not up yet.
	restarts []time.Time
	over     bool
}

func newPlay(p Policy, numWhens []When) *play {
	pl := &play{Machine: New(p), now: epoch, runs: map[ID]bool{}, told: map[ID]bool{}, unready: map[ID]bool{}}
	for _, when := range numWhens {
		pl.runs[pl.Add(when)] = true
	}
	return pl
}

// end ends a run and checks what the machine says.
func (p *play) end(id ID, how Ending) error {
	told := p.told[id]
	delete(p.runs, id)
	delete(p.told, id)
	delete(p.unready, id)
	stop, gaveUp := p.Ended(p.now, id, how)
	for _, o := range stop {
		switch {
		case !p.runs[o] || p.told[o]:
			return fmt.Errorf("S4: told %d to stop, which does not run or was told before", o)
		case told || p.over || gaveUp:
			return fmt.Errorf("told %d to stop without a reason", o)
		case p.policy.Strategy == OneForOne || p.policy.Strategy == RestForOne && o < id:
			return fmt.Errorf("S2: %d must not stop because of %d", o, id)
		}
		p.told[o] = true
	}
	p.over = p.over || gaveUp
	if c := p.find(id); c != nil && !told && !p.over && how != Moved {
		p.restarts = append(p.restarts, p.now)
	}
	recent := 0
	for _, t := range p.restarts {
		if p.now.Sub(t) < p.policy.Within {
			recent++
		}
	}
	if recent > p.policy.Max {
		return fmt.Errorf("S7: %d restarts within the window", recent)
	}
	return nil
}

// start asks who starts, and checks it.
func (p *play) start() (time.Duration, error) {
	start, wait := p.Start(p.now)
	for _, id := range start {
		if p.runs[id] || p.over {
			return 0, fmt.Errorf("S4, S7: %d starts, but runs %v, gave up %v", id, p.runs[id], p.over)
		}
		if p.policy.Strategy != OneForOne && len(p.told)+len(p.unready) > 0 {
			return 0, fmt.Errorf("S5: %d starts while others stop %v or start %v", id, p.told, p.unready)
		}
		p.runs[id], p.unready[id] = true, true
	}
	return wait, nil
}

// settle lets everything happen that is due, and checks that nobody is forgotten.
func (p *play) settle() error {
	for range 1000 {
		wait, err := p.start()
		if err != nil {
			return err
		}
		switch {
		case len(p.told) > 0:
			for id := range p.told {
				if err := p.end(id, Finished); err != nil {
					return err
				}
			}
		case len(p.unready) > 0:
			for id := range p.unready {
				delete(p.unready, id)
				p.Up(id)
			}
		case wait > 0:
			p.now = p.now.Add(wait)
		default:
			for _, c := range p.children {
				if !p.over && !p.runs[c.id] {
					return fmt.Errorf("%d is forgotten", c.id)
				}
			}
			return nil
		}
	}
	return fmt.Errorf("does not settle")
}

// step does the n-th thing that can happen, and reports false if there is none.
func (p *play) step(n int) (bool, error) {
	for id := ID(1); id <= p.last; id++ {
		if !p.runs[id] {
			continue
		}
		if n < int(numEnds) {
			return true, p.end(id, Ending(n))
		}
		n -= int(numEnds)
		if p.unready[id] {
			if n == 0 {
				delete(p.unready, id)
				p.Up(id)
				return true, nil
			}
			n--
		}
	}
	switch n {
	case 0:
		_, err := p.start()
		return true, err
	case 1:
		p.now = p.now.Add(time.Second)
		return true, nil
	}
	return false, nil
}

func TestMachine_G35_everySequenceHoldsTheRules(t *testing.T) { checkEverySequence(t, 4) }

func TestLongMachine_everySequenceHoldsTheRules(t *testing.T) {
	testkit.Long(t)
	checkEverySequence(t, 6)
}

// checkEverySequence is the model check: every sequence of depth events among three children of every
// sort, under every strategy.
func checkEverySequence(t *testing.T, depth int) {
	p := Policy{Max: 2, Within: 3 * time.Second, Backoff: time.Second, MaxBackoff: 2 * time.Second}
	walked := 0
	for p.Strategy = range strategies {
		numWhens := []When{Transient, Permanent, Temporary}
		var walk func(path []int)
		walk = func(path []int) {
			for n := 0; ; n++ {
				pl := newPlay(p, numWhens)
				for _, step := range path {
					_, _ = pl.step(step) // Was checked.
				}
				ok, err := pl.step(n)
				if !ok {
					return
				}
				next := append(slices.Clip(path), n)
				walked++
				if len(next) < depth && err == nil {
					walk(next)
				} else if err == nil {
					err = pl.settle()
				}
				if err != nil {
					t.Fatalf("strategy %d, events %v: %v", p.Strategy, next, err)
				}
			}
		}
		walk(nil)
	}
	if walked < 1000 {
		t.Errorf("walked only %d steps", walked)
	}
}

// The same for long random plays, policies and any number of children.
func TestMachine_G35_randomPlays(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		backoff := time.Duration(rapid.IntRange(0, 5).Draw(t, "backoff")) * time.Second
		pl := newPlay(Policy{
			Strategy: Strategy(rapid.IntRange(0, int(strategies)-1).Draw(t, "strategy")),
			Max:      rapid.IntRange(0, 5).Draw(t, "max"), Within: time.Duration(rapid.IntRange(1, 20).Draw(t, "within")) * time.Second,
			Backoff: backoff, MaxBackoff: backoff * 3,
		}, rapid.SliceOfN(rapid.Custom(func(t *rapid.T) When { return When(rapid.IntRange(0, int(numWhens)-1).Draw(t, "when")) }), 1, 6).Draw(t, "children"))
		for _, n := range rapid.SliceOfN(rapid.IntRange(0, 20), 0, 60).Draw(t, "events") {
			if _, err := pl.step(n); err != nil {
				t.Fatal(err)
			}
		}
		if err := pl.settle(); err != nil {
			t.Fatal(err)
		}
	})
}

func TestMachine_withoutALimitKeepsItsPauseAndItsSize(t *testing.T) {
	t.Parallel()
	m := New(Policy{Max: math.MaxInt, Within: math.MaxInt64, Backoff: 1, MaxBackoff: time.Hour})
	id, now := m.Add(Transient), epoch
	var wait time.Duration
	for range 1000 {
		m.Ended(now, id, Failed)
		_, wait = m.Start(now)
		now = now.Add(wait)
		m.Start(now)
	}
	if wait != time.Hour || len(m.recent) > maxDoublings {
		t.Errorf("it waits %v, and keeps %d restarts", wait, len(m.recent))
	}
}
