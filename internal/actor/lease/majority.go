package lease

import (
	"cmp"
	"slices"
	"time"
)

// voters returns the highest number of voters that an answering voter names. No majority is smaller than theirs.
func (h *holder) voters() (n int) {
	for _, p := range h.peers {
		if !p.isSilent {
			n = max(n, cmp.Or(p.voters, p.size))
		}
	}
	return n
}

// extend returns when the lease of t runs out, unless it is renewed. That is in the past if t has no majority. The
// lease never gets shorter, so a node has time to ask a new voter when the majority grows (rule 14).
func (h *holder) extend(t *term) time.Duration {
	if t.cohort != nil {
		t.until = max(t.until, t.cohort.until)
	}
	voters, times := h.voters(), make([]time.Duration, 0, 8)
	for _, first := range t.ballots {
		if first.granted == nil {
			continue
		}
		times = times[:0]
		allAgree := true // Then no other voter's group gives a later time.
		for _, b := range t.ballots {
			counts := b.granted != nil && first.peer.votesWith(b.peer)
			if counts {
				times = append(times, b.granted.until)
			}
			allAgree = allAgree && counts && b.peer.size == first.peer.size
		}
		if majority := max(voters, first.peer.size)/2 + 1; len(times) >= majority {
			slices.Sort(times)
			t.until = max(t.until, times[len(times)-majority])
		}
		if allAgree {
			break
		}
	}
	return t.until
}

// votesWith reports whether a grant of q counts for a majority of the group of p (rule 11).
func (p *peer) votesWith(q *peer) bool { return q.size <= p.size && p.accepts(q) && q.accepts(p) }

func (p *peer) accepts(q *peer) bool {
	return len(p.members) == 0 || slices.Contains(p.members, q.name)
}

// regroup notes what the answer a says about the group of p.
func (h *holder) regroup(p *peer, a *answer) {
	if p.voters == a.Voters && p.size == a.Size && slices.Equal(p.members, a.Members) {
		return
	}
	h.extendAll()
	p.voters = a.Voters
	p.size = a.Size
	p.members = a.Members
}
