package lease

import (
	"math"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// never is a time that does not come.
const never = time.Duration(math.MaxInt64)

// splitWait is how long a claim waits for the remaining votes after a refusal, beyond the time that the refusal took.
// A longer wait for a silent voter would let rivals block each other.
const splitWait = 20 * time.Millisecond

// A holder is the state of one node. Its times are readings of a clock that never goes back. After each call, its
// user takes the requests and changes, and calls tick again at the time that next returns.
type holder struct {
	node          identity.NodeID
	lease, margin time.Duration
	batch         int // How many claims and drops a request may have.

	peers  []*peer
	terms  map[string]*term   // All that are not released.
	taking map[*term]struct{} // Those of them without a majority yet.
	seq    uint64             // Of the latest request.

	cohorts    []*cohort // Each held term is in one of them.
	unnumbered []*term   // Terms that wait for a majority to answer, before they get their fencing number.

	hasMetVoter bool // A registrar that votes has answered at some time.

	search   time.Duration // When to look for voters again.
	deadline time.Duration // No claim times out before that.
	expiry   time.Duration // No term runs out before that.

	requests []request
	changes  []*term // Terms whose state has changed.
}

// A state is a stage in the life of a term.
type state uint8

const (
	taking   state = iota
	holding        // A majority has granted it.
	lost           // Its lease has run out. Voters that still have the name keep it until the release.
	released       // Its user has given it back, or its claim has failed.
)

// A term is one attempt to get a name, and the time for which the name is then held.
type term struct {
	name     string
	fence    uint64        // Zero while it is in holder.unnumbered.
	horizon  time.Duration // The number is above those of terms that began before that, by the voters' clocks.
	until    time.Duration // Its lease lasts at least until then; see holder.extend.
	state    state
	waits    bool
	ballots  []ballot
	cohort   *cohort // nil unless it is held.
	*attempt         // nil once the name has been granted.
}

// An attempt is what a term needs only until it has a majority.
type attempt struct {
	begun, deadline time.Duration
	refusal         vote   // Why it has failed.
	problem         string // Why a registrar did not vote meanwhile, or empty.
}

// A ballot is the state of a term at one voter.
type ballot struct {
	peer    *peer
	sent    *grant // The grant under which the claim was last sent, or nil.
	granted *grant // The grant that has the name, or nil.
	refused bool
}

func newHolder(node identity.NodeID, lease, margin time.Duration) *holder {
	return &holder{
		node: node, lease: lease, margin: min(margin, MaxMargin), batch: maxBatch,
		terms: make(map[string]*term), taking: make(map[*term]struct{}), deadline: never, expiry: never,
	}
}

// fit makes the next requests, and their answers, fit into messages of that size.
func (h *holder) fit(maxPayload int) { h.batch = min(max(maxPayload/maxItem, 1), maxBatch) }

// round returns how often grants are renewed, and how long an answer may take.
func (h *holder) round() time.Duration { return min(h.lease, Default) / 10 }

// take begins an attempt to get name. It returns nil if this node already has a term of that name.
func (h *holder) take(now time.Duration, name string, waits bool) *term {
	if h.terms[name] != nil {
		return nil
	}
	// Three rounds allow for finding the voters, getting their grants, and the claim.
	t := &term{name: name, waits: waits, ballots: make([]ballot, 0, len(h.peers)), attempt: &attempt{begun: now, deadline: now + 3*h.round()}}
	h.terms[name] = t
	h.taking[t] = struct{}{}
	h.deadline = min(h.deadline, t.deadline)
	h.unnumbered = append(h.unnumbered, t)
	h.tick(now)
	return t
}

// release gives the name of t back. Nothing may run under it any more.
func (h *holder) release(now time.Duration, t *term, why string) {
	h.remove(t, why)
	h.tick(now)
}

func (h *holder) remove(t *term, why string) {
	if t.state == released {
		return
	}
	if t.state == taking {
		why = ""
	}
	t.state = released
	h.leave(t)
	delete(h.terms, t.name)
	delete(h.taking, t)
	for _, b := range t.ballots {
		if b.sent != nil && b.sent == b.peer.grant {
			b.peer.drops = append(b.peer.drops, drop{t.name, t.fence, why})
		}
	}
}

// isValid reports whether the node holds the name of t at that time.
func (h *holder) isValid(now time.Duration, t *term) bool {
	return t.state == holding && (now < max(t.until, h.expiry) || now < h.extend(t))
}

// receive handles an answer of a voter.
func (h *holder) receive(now time.Duration, a *answer) {
	h.expire(now) // First, because an answer must not revive a term.
	if a.Problem != "" {
		for t := range h.taking {
			t.problem = a.Problem
		}
	}
	if a.Voters > 0 || a.Size > 0 {
		h.hasMetVoter = h.hasMetVoter || a.Voters > 0
		h.peerOf(now, a).receive(h, now, a)
	}
	h.tick(now)
}

// peerOf returns the peer that has sent a, which may be a new one.
func (h *holder) peerOf(now time.Duration, a *answer) *peer {
	i := slices.IndexFunc(h.peers, func(p *peer) bool { return p.name == a.Voter })
	if i < 0 {
		i, h.peers = len(h.peers), append(h.peers, &peer{name: a.Voter, heard: now})
	}
	h.regroup(h.peers[i], a)
	return h.peers[i]
}

// count records the vote of p on t. against is nil if p has granted the name.
func (h *holder) count(now time.Duration, t *term, p *peer, against *vote) {
	b := t.ballot(p)
	if b.refused = against != nil; !b.refused {
		b.granted = p.grant
	} else if t.state == holding {
		p.later = append(p.later, t)
	}
	if t.state == holding && !b.refused {
		h.join(t)
	}
	if t.state != taking {
		return
	}
	if until := h.extend(t); now < until {
		t.state = holding
		h.join(t)
		h.expiry = min(h.expiry, until)
		h.changes = append(h.changes, t)
		t.attempt = nil
		delete(h.taking, t)
		for _, b := range t.ballots {
			if b.refused {
				b.peer.later = append(b.peer.later, t)
			}
		}
	} else if against != nil {
		h.noteRefusal(now, t, *against)
	}
}

// noteRefusal shortens the attempt t after a vote against it.
func (h *holder) noteRefusal(now time.Duration, t *term, against vote) {
	if against.Reason > t.refusal.Reason {
		t.refusal = against
	}
	refusals := 0
	for _, b := range t.ballots {
		if b.refused {
			refusals++
		}
	}
	switch {
	case refusals > (h.voters()-1)/2:
		t.deadline = now
	case against.Reason == Held || against.Reason == Stale:
		t.deadline = min(t.deadline, now+now-t.begun+splitWait)
	}
	h.deadline = min(h.deadline, t.deadline)
}

// ballot returns the ballot of t at p, which may be a new one.
func (t *term) ballot(p *peer) *ballot {
	t.ballots = slices.DeleteFunc(t.ballots, func(b ballot) bool { return b.peer.isForgotten })
	i := slices.IndexFunc(t.ballots, func(b ballot) bool { return b.peer == p })
	if i < 0 {
		i, t.ballots = len(t.ballots), append(t.ballots, ballot{peer: p})
	}
	return &t.ballots[i]
}

// tick does what is due.
func (h *holder) tick(now time.Duration) {
	h.expire(now)
	h.giveUp(now)
	// By then, nothing runs that relies on the grants of a voter.
	h.peers = slices.DeleteFunc(h.peers, func(p *peer) bool {
		p.isForgotten = now-p.heard > 2*(h.lease+h.margin)
		return p.isForgotten
	})
	h.number(now)
	if h.lacksVoters() && now >= h.search {
		h.search, h.requests = now+h.round(), append(h.requests, request{Node: h.node})
	}
	for _, p := range h.peers {
		if now >= p.next(h) {
			h.requests = append(h.requests, p.send(h, now))
		}
	}
}

// repeat sends the unanswered requests again, because the connection is back. The next round may be too late.
func (h *holder) repeat(now time.Duration) {
	h.expire(now)
	for _, p := range h.peers {
		if p.seq != 0 {
			h.requests = append(h.requests, p.send(h, now))
		}
	}
}

// lacksVoters reports whether the node needs voters, and does not hear all of them.
func (h *holder) lacksVoters() bool {
	heard, size := 0, 1
	for _, p := range h.peers {
		if !p.isSilent {
			heard, size = heard+1, max(size, p.size)
		}
	}
	return len(h.terms) > 0 && heard < size
}

// expire ends the terms whose lease has run out.
func (h *holder) expire(now time.Duration) {
	if now < h.expiry {
		return
	}
	if h.expiry = h.extendAll(); now < h.expiry {
		return
	}
	h.expiry = never
	for _, t := range h.terms {
		if t.state != holding {
			continue
		}
		if until := h.extend(t); now < until {
			h.expiry = min(h.expiry, until)
		} else {
			t.state, h.changes = lost, append(h.changes, t)
			h.leave(t)
		}
	}
}

// giveUp ends the attempts whose time is over.
func (h *holder) giveUp(now time.Duration) {
	if now < h.deadline {
		return
	}
	h.deadline = never
	for t := range h.taking {
		if now < t.deadline {
			h.deadline = min(h.deadline, t.deadline)
			continue
		}
		if h.hasMetVoter && len(h.peers) > 0 {
			t.refusal.Reason = max(t.refusal.Reason, NoMajority)
		}
		h.remove(t, "")
		h.changes = append(h.changes, t)
	}
	h.unnumbered = slices.DeleteFunc(h.unnumbered, func(t *term) bool { return t.state == released })
}

// next returns when tick has something to do, which may be never.
func (h *holder) next() time.Duration {
	next := min(h.expiry, h.deadline)
	if h.lacksVoters() {
		next = min(next, h.search)
	}
	for _, p := range h.peers {
		next = min(next, p.next(h))
	}
	return next
}

// retrySilent gives each silent voter one more round to confirm its drops. Such a voter may be back, and would otherwise keep
// the names until the lease expires. If another voter restarts meanwhile, no majority can grant those names. That is common,
// because a copy of a server stops together with its own voter.
func (h *holder) retrySilent() {
	for _, p := range h.peers {
		if p.isSilent && len(p.drops) > 0 {
			p.isSilent, p.seq = false, 0
		}
	}
}

// owesDrops reports whether a voter that answers has yet to confirm a release.
func (h *holder) owesDrops() bool {
	return slices.ContainsFunc(h.peers, func(p *peer) bool { return len(p.drops) > 0 && !p.isSilent })
}
