package election

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Intervals of elections.
const (
	beatEvery   = 250 * time.Millisecond  // How often a leader sends a heartbeat.
	maxSilence  = 1500 * time.Millisecond // After that, the others no longer hear a leader.
	maxMinority = 2 * time.Second         // How long a term lasts without a majority.
	awaitFirst  = askWait * 5 / 4         // How long a registrar does not stand after it has promised.
	awaitOthers = 10 * time.Second        // How long a candidate waits before it puts runs on hold.
	awaitRest   = 2 * time.Minute         // The same, while the number shrinks. The others are then restarted one by one.
)

// A Condition is what a registrar knows from copying.
type Condition struct {
	File        identity.UUID // Of the store, to which the rest applies.
	IsAble      bool          // The store has caught up, and can write.
	HasLeaders  bool          // It has copied all from a registrar while that was leading.
	HasHeardAll bool          // All other registrars have said what they have promised.
	Promised    store.Ballot  // The highest of these promises.

	// Copied has, for the id of another registrar, where its changes ended when they were last copied to their end.
	Copied map[identity.UUID]store.Cursor
}

// A verdict is what an acceptor says to a ballot.
type verdict uint8

const (
	granted  verdict = iota + 1
	unable           // It cannot take part now.
	outbid           // It has promised a higher ballot.
	occupied         // It hears another leader.
	leading          // It leads.
)

// An acceptor is the part of a registrar that promises and accepts. It does no I/O: its driver writes what it has granted,
// and answers only then.
type acceptor struct {
	opened   time.Time    // When it got its file.
	promised store.Ballot // It may not be on disk yet.
	taken    store.Round  // The same.

	elected  store.Ballot // The last ballot that it has promised to a candidate.
	asked    time.Time    // When that was.
	leader   store.Ballot // The last one from which it has heard.
	heard    time.Time    // When that was. Zero if that leader has resigned.
	resigned store.Ballot
	began    [6]time.Time // When it first heard the last leaders, the latest first.
}

// patience returns the factor for the times that a registrar waits for another (E4).
func (a *acceptor) patience(now time.Time) time.Duration {
	switch {
	case now.Sub(a.began[5]) < time.Minute:
		return 4
	case now.Sub(a.began[3]) < time.Minute:
		return 2
	}
	return 1
}

// silentAt returns when the last leader is no longer heard.
func (a *acceptor) silentAt(now time.Time) time.Time {
	return a.heard.Add(a.patience(now) * maxSilence)
}

// standsIn returns how long the registrar must wait before it stands. It may be negative.
func (a *acceptor) standsIn(now time.Time) time.Duration {
	return max(a.silentAt(now).Sub(now), a.asked.Add(a.patience(now)*awaitFirst).Sub(now))
}

// promise answers a candidate. isOwn says that this registrar is the candidate.
func (a *acceptor) promise(now time.Time, b store.Ballot, c Condition, isOwn bool) verdict {
	a.recall(b, c)
	switch {
	case !c.IsAble:
		return unable
	case !isOwn && b != a.leader && now.Before(a.silentAt(now)):
		return occupied
	case b.Compare(a.promised) < 0:
		return outbid
	}
	if !isOwn && b != a.elected { // A candidate that hears no answers repeats itself, and must not keep others waiting.
		a.asked = now
	}
	a.promised, a.elected = b, b
	return granted
}

// recall reports whether the file is new to ballot b. Then the promises of the others may have been its own (E5).
func (a *acceptor) recall(b store.Ballot, c Condition) (isNew bool) {
	if isNew = a.taken == (store.Round{}) && b != a.elected; isNew {
		a.promised = higher(a.promised, c.Promised)
	}
	return isNew
}

// hear answers any message of the leader with ballot b.
func (a *acceptor) hear(now time.Time, b store.Ballot, c Condition) verdict {
	isNew := a.recall(b, c)
	if b.Compare(a.promised) < 0 {
		return outbid
	}
	if b != a.leader {
		copy(a.began[1:], a.began[:])
		a.began[0], a.leader = now, b
	}
	a.promised = b
	if b != a.resigned {
		a.heard = now
	}
	if !c.IsAble || isNew && (!c.HasLeaders || !c.HasHeardAll && now.Sub(a.opened) < 4*maxMinority) {
		return unable
	}
	return granted
}

// take reports whether a round must be written whose leader hear has just granted.
func (a *acceptor) take(r store.Round) bool {
	if r.Compare(a.taken) <= 0 {
		return false
	}
	a.taken = r
	return true
}

// release notes that the leader with ballot b has resigned.
func (a *acceptor) release(b store.Ballot) {
	if b == a.leader {
		a.heard = time.Time{}
		a.asked = time.Time{}
		a.resigned = b
	}
}

func majority(voters int) int { return voters/2 + 1 }

// An Electorate is what a registrar knows about the others now.
type Electorate struct {
	Others []identity.UUID // Those that are alive.
	Size   int             // How many there are, with this one and the dead ones.
	IsSet  bool            // An operator has said how many there should be.
}

// after returns how many registrars vote after a term that has counted last (E14).
func (e Electorate) after(last int) int {
	if e.IsSet {
		return e.Size
	}
	return max(e.Size, last)
}

// A Voter is a registrar with its file.
type Voter struct {
	_    struct{} `cbor:",toarray"`
	Name string
	ID   identity.UUID
	File identity.UUID
}

// isSame reports whether v and other are one registrar, which may have restarted.
func (v Voter) isSame(other Voter) bool { return v.Name == other.Name && v.File == other.File }

// A candidacy counts the answers to one ballot. The first promise is the candidate's own, which it has yet to give.
type candidacy struct {
	group    Electorate
	promises []answer
	hasRuns  bool         // The candidate's store has a queued run. It matters only if nobody remembers a term.
	isVetoed bool         // Another registrar leads.
	highest  store.Ballot // Among the promises of those that have answered.
}

func (c *candidacy) add(a answer) {
	if a.Promised.Compare(c.highest) > 0 {
		c.highest = a.Promised
	}
	c.isVetoed = c.isVetoed || a.Verdict == leading
	if a.Verdict == granted && !slices.ContainsFunc(c.promises, func(p answer) bool { return p.From.isSame(a.From) }) {
		c.promises = append(c.promises, a)
	}
}

// voters returns how many registrars the term would count.
func (c *candidacy) voters() int { return c.group.after(c.latest().Register.Voters) }

func (c *candidacy) hasMajority() bool { return !c.isVetoed && len(c.promises) >= majority(c.voters()) }

// latest returns the promise with the highest register.
func (c *candidacy) latest() answer {
	return slices.MaxFunc(c.promises, func(a, b answer) int { return a.Register.Round.Compare(b.Register.Round) })
}

// isSure reports whether each majority of the last term has a member among those that have promised and remember (E8).
// If the number shrinks, those that have not promised must be too few to go on by themselves (E14).
func (c *candidacy) isSure() bool {
	voters := c.latest().Register.Voters
	if voters == 0 {
		voters = c.voters()
	}
	if c.voters() < voters && len(c.promises) < majority(voters) {
		return false
	}
	remember := 0
	for _, p := range c.promises {
		if p.Register.Voters > 0 || p.HasLeaders {
			remember++
		}
	}
	return remember > voters-majority(voters)
}

// mayWin reports whether the candidate may go on after it has had a majority for so long.
func (c *candidacy) mayWin(waited time.Duration) bool {
	last := c.latest().Register.Voters
	holdsNothing, limit := last == 0 && !c.hasRuns, awaitOthers
	if c.voters() < last && c.voters() >= majority(last) {
		limit = awaitRest
	}
	return c.hasMajority() && (c.isSure() || holdsNothing || len(c.promises) >= max(c.voters(), last) || waited >= limit)
}

// A follower is what a leader knows about another registrar.
type follower struct {
	Voter
	heard time.Time // When it last granted.
	beat  uint64    // The last heartbeat that it has granted.
	saved uint64    // The last round that it has on disk.
	sent  uint64    // The last heartbeat before it was last sent a round.

	copied store.Cursor // How far it has copied the leader, as in Condition.
}

// A following counts the answers in a term.
type following struct {
	voters    int
	followers []*follower
}

// note records an answer that grants b.
func (f *following) note(now time.Time, b store.Ballot, a *answer) *follower {
	i := slices.IndexFunc(f.followers, func(p *follower) bool { return p.isSame(a.From) })
	if i < 0 {
		i, f.followers = len(f.followers), append(f.followers, new(follower))
	}
	p := f.followers[i]
	p.Voter = a.From
	p.heard = now
	p.beat = max(p.beat, a.Beat)
	p.copied = cmp.Or(a.Copied, p.copied)
	if r := a.Register.Round; r.Ballot == b {
		p.saved = max(p.saved, r.Number)
	}
	return p
}

// forget drops the followers that were last heard before that time.
func (f *following) forget(before time.Time) {
	f.followers = slices.DeleteFunc(f.followers, func(p *follower) bool { return p.heard.Before(before) })
}

// isMajority reports whether the leader and the followers for which is holds are a majority.
func (f *following) isMajority(is func(*follower) bool) bool {
	n := 1
	for _, p := range f.followers {
		if is(p) {
			n++
		}
	}
	return n >= majority(f.voters)
}
