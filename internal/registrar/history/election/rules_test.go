package election

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

var (
	start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	able  = Condition{IsAble: true}
)

func ballot(n uint64) store.Ballot { return store.Ballot{Number: n} }

func roundOf(b, n uint64) store.Round { return store.Round{Ballot: ballot(b), Number: n} }

// seasoned returns an acceptor that has accepted a round of the first ballot long ago.
func seasoned() *acceptor { return &acceptor{promised: ballot(1), taken: roundOf(1, 1)} }

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestAcceptor_E1_takesPartOnlyWhileItIsAble(t *testing.T) {
	t.Parallel()
	expect(t, "a promise", seasoned().promise(start, ballot(2), Condition{}, false), unable)
	expect(t, "a round", seasoned().hear(start, ballot(2), Condition{}), unable)
}

func TestAcceptor_E2_neverGoesBack(t *testing.T) {
	t.Parallel()
	a := seasoned()
	expect(t, "a higher ballot", a.promise(start, ballot(3), able, false), granted)
	expect(t, "the same one", a.promise(start, ballot(3), able, false), granted)
	expect(t, "a lower one", a.promise(start, ballot(2), able, false), outbid)
	expect(t, "its own lower one", a.promise(start, ballot(2), able, true), outbid)
	expect(t, "an earlier leader", a.hear(start, ballot(1), able), outbid)
	expect(t, "a later leader", a.hear(start, ballot(4), able), granted)
	expect(t, "the one that it has elected", a.hear(start, ballot(3), able), outbid)
	expect(t, "a round", a.take(roundOf(4, 2)), true)
	expect(t, "the same round", a.take(roundOf(4, 2)), false)
	expect(t, "an earlier round", a.take(roundOf(4, 1)), false)
}

func TestAcceptor_E3_promisesNothingWhileItHearsALeader(t *testing.T) {
	t.Parallel()
	a := seasoned()
	a.hear(start, ballot(1), able)
	expect(t, "just before it is silent", a.promise(start.Add(maxSilence-1), ballot(2), able, false), occupied)
	expect(t, "the wait until it stands", a.standsIn(start), maxSilence)
	expect(t, "when it is silent", a.promise(start.Add(maxSilence), ballot(2), able, false), granted)

	a = seasoned()
	a.hear(start, ballot(2), able)
	a.release(ballot(1))
	expect(t, "after an earlier leader has resigned", a.promise(start, ballot(3), able, false), occupied)
	a.release(ballot(2))
	a.hear(start, ballot(2), able)
	expect(t, "after it has resigned, and a late heartbeat", a.promise(start, ballot(3), able, false), granted)
	a.promise(start.Add(awaitFirst), ballot(3), able, false)
	expect(t, "the wait after a candidate has repeated itself", a.standsIn(start.Add(awaitFirst)), 0)
}

func TestAcceptor_E4_waitsLongerAfterManyTerms(t *testing.T) {
	t.Parallel()
	a := seasoned()
	for n, factor := range []time.Duration{1, 1, 1, 2, 2, 4, 4} {
		a.hear(start, ballot(uint64(n+1)), able)
		expect(t, "the wait", a.standsIn(start), factor*maxSilence)
	}
	later := start.Add(time.Minute)
	a.hear(later, a.leader, able)
	expect(t, "the wait after a long term", a.standsIn(later), maxSilence)
}

func TestAcceptor_E5_withANewFileFollowsNoEarlierTerm(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]struct {
		Condition
		after time.Duration
		want  verdict
	}{
		"without a copy":         {Condition{HasHeardAll: true}, time.Hour, unable},
		"with all answers":       {Condition{HasLeaders: true, HasHeardAll: true}, 0, granted},
		"without one answer":     {Condition{HasLeaders: true}, maxMinority, unable},
		"after any earlier term": {Condition{HasLeaders: true}, 4 * maxMinority, granted},
		"with a higher promise":  {Condition{HasLeaders: true, HasHeardAll: true, Promised: ballot(3)}, 0, outbid},
	} {
		c.IsAble = true
		expect(t, what, (&acceptor{opened: start}).hear(start.Add(c.after), ballot(2), c.Condition), c.want)
	}
	a := &acceptor{opened: start}
	expect(t, "below the promise of another", a.promise(start, ballot(2), Condition{IsAble: true, Promised: ballot(3)}, false), outbid)
	a.promise(start, ballot(4), able, false)
	expect(t, "the term that it has elected", a.hear(start, ballot(4), able), granted)
}

// promise returns that of a registrar whose last round had so many voters, or that has had none.
func promise(name string, last store.Round, voters int) answer {
	return answer{From: Voter{Name: name, ID: identity.New()}, Verdict: granted, Register: store.Register{Round: last, Voters: voters}}
}

func TestCandidacy_E6_needsAMajorityAndNoLeader(t *testing.T) {
	t.Parallel()
	c := &candidacy{group: Electorate{Size: 4}}
	for _, a := range []answer{promise("a", roundOf(1, 1), 4), promise("b", roundOf(1, 1), 4), promise("b", roundOf(1, 1), 4), {Verdict: outbid, Promised: ballot(7)}} {
		c.add(a)
	}
	expect(t, "half, one of them twice", c.hasMajority(), false)
	expect(t, "the ballot to exceed", c.highest, ballot(7))
	c.add(promise("c", roundOf(1, 1), 4))
	expect(t, "three of four", c.mayWin(0), true)
	c.add(answer{Verdict: leading})
	expect(t, "beside a leader", c.mayWin(time.Hour), false)
}

func TestCandidacy_E7_takesTheHighestRegister(t *testing.T) {
	t.Parallel()
	c := &candidacy{promises: []answer{promise("a", roundOf(1, 9), 3), promise("b", roundOf(2, 2), 3), promise("c", roundOf(2, 1), 3)}}
	expect(t, "the registrar", c.latest().From.Name, "b")
}

func TestCandidacy_E8_isSureOnlyIfEnoughRemember(t *testing.T) {
	t.Parallel()
	ofOne := promise("", roundOf(1, 1), 1)
	ofThree := promise("", roundOf(1, 1), 3)
	blank := answer{}
	copied := answer{HasLeaders: true}
	for what, c := range map[string]struct {
		voters         int
		promises       []answer
		isSure, atOnce bool
	}{
		"two remember":         {3, []answer{ofThree, ofThree}, true, true},
		"one is new":           {3, []answer{ofThree, blank}, false, false},
		"one has copied":       {3, []answer{ofThree, copied}, true, true},
		"two of three are new": {3, []answer{ofThree, blank, blank}, false, true},
		"all are new":          {3, []answer{blank, blank}, false, true},
		"it was alone":         {3, []answer{ofOne, blank}, true, true},
		"it is alone now":      {1, []answer{ofThree}, false, false},
	} {
		got := &candidacy{group: Electorate{Size: c.voters, IsSet: true}, promises: c.promises}
		expect(t, what+", sure", got.isSure(), c.isSure)
		expect(t, what+", at once", got.mayWin(awaitOthers-1), c.atOnce)
		expect(t, what+", after the wait", got.mayWin(awaitOthers), true)
	}
}

func TestCandidacy_E14_shrinksOnlyIfTheNumberIsSet(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]struct {
		group               Electorate
		last, promises      int
		hasMajority, isSure bool
	}{
		"one of three":         {Electorate{Size: 1}, 3, 1, false, false},
		"two of three":         {Electorate{Size: 2}, 3, 2, true, true},
		"one of two, set":      {Electorate{Size: 1, IsSet: true}, 2, 1, true, false},
		"two of four, set":     {Electorate{Size: 3, IsSet: true}, 4, 2, true, false},
		"three of four, set":   {Electorate{Size: 3, IsSet: true}, 4, 3, true, true},
		"three of five, set":   {Electorate{Size: 3, IsSet: true}, 5, 3, true, true},
		"two of five, not set": {Electorate{Size: 3}, 5, 2, false, false},
	} {
		got := &candidacy{group: c.group, promises: slices.Repeat([]answer{promise("", roundOf(1, 1), c.last)}, c.promises)}
		expect(t, what+", a majority", got.hasMajority(), c.hasMajority)
		expect(t, what+", sure", got.isSure(), c.isSure)
	}
	c := &candidacy{group: Electorate{Size: 3, IsSet: true}, promises: slices.Repeat([]answer{promise("", roundOf(1, 1), 5)}, 2)}
	expect(t, "from five to three, while the third restarts", c.mayWin(awaitRest-1), false)
	expect(t, "after the wait", c.mayWin(awaitRest), true)
}

func TestFollowing_E9_countsEachRegistrarOnce(t *testing.T) {
	t.Parallel()
	f := &following{voters: 5}
	hasSecond := func(p *follower) bool { return p.saved >= 2 }
	for _, a := range []answer{promise("a", roundOf(2, 2), 5), promise("a", roundOf(2, 2), 5), promise("b", roundOf(1, 9), 5), promise("c", roundOf(2, 1), 5)} {
		f.note(start, ballot(2), &a)
	}
	expect(t, "one twice, one of another term, and one behind", f.isMajority(hasSecond), false)
	f.note(start.Add(time.Second), ballot(2), new(promise("b", roundOf(2, 2), 5)))
	expect(t, "two and the leader", f.isMajority(hasSecond), true)
	f.forget(start.Add(time.Second))
	expect(t, "after one has been silent", f.isMajority(hasSecond), false)
}

func TestAssembly_joinsOnlyAllPiecesOfOneRound(t *testing.T) {
	t.Parallel()
	var a assembly
	var whole [][]byte
	for _, m := range []message{
		{Number: 1, Data: []byte("x")},
		{Number: 2, Offset: 1, Data: []byte("b")},
		{Number: 2, Data: []byte("a")},
		{Number: 2, Data: []byte("a")},
		{Number: 2, Offset: 2, Data: []byte("c")},
		{Number: 2, Offset: 1, Data: []byte("b")},
		{Number: 2, Offset: 2, Data: []byte("c")},
	} {
		m.Size = 3
		whole = append(whole, a.add(&m))
	}
	expect(t, "the rounds", string(bytes.Join(whole, []byte(","))), ",,,,,,abc")
}

func FuzzDecodeRound(f *testing.F) {
	notes := encode([]*store.Entry{{Note: &store.Note{ID: identity.New()}}})
	f.Add(store.Marshal(round{Facts: notes, Previous: notes, Voters: 3}))
	f.Add(store.Marshal(round{Facts: notes, Previous: encode([]*store.Entry{nil, {}})}))
	f.Fuzz(func(t *testing.T, data []byte) {
		step, ok := decodeRound(roundOf(1, 1), data)
		for _, e := range step.Entries {
			if ok && !e.IsValid() {
				t.Errorf("a round has the entry %+v", e)
			}
		}
	})
}
