package lease

import (
	"maps"
	"slices"
	"time"
)

// A peer is a holder's conversation with one voter. One request is under way at a time, so claims and drops arrive in
// order, and those that wait meanwhile share the next request.
type peer struct {
	name    string
	voters  int      // See answer.
	size    int      // See answer.
	members []string // See answer.
	reading
	grant *grant // nil before the first answer.

	heard       time.Duration
	isSilent    bool // The last request has timed out. Until it answers, the voter gets no claims.
	isForgotten bool // The holder no longer has this peer.

	todo  []*term // Terms that the grant lacks.
	later []*term // Terms that the voter has refused although the node holds them.
	drops []drop  // Drops that the voter has not confirmed.

	seq     uint64        // Of the request that is under way, or zero.
	sent    time.Duration // When the last request was sent.
	retried time.Duration // When later was last moved to todo.
	claims  []*term       // Of the request that is under way.
	dropped int           // How many of drops it has.
}

// A grant is the holder's view of its [lessee] at a voter. It outlives a restart of the voter, which keeps the lessee's
// promises by waiting.
type grant struct {
	epoch uint64
	until time.Duration
}

// isAnswering reports whether the voter has made a grant, and has answered the last request in time.
func (p *peer) isAnswering() bool { return p.grant != nil && !p.isSilent }

// next returns when the next request is due.
func (p *peer) next(h *holder) time.Duration {
	hasRequest := p.grant == nil || len(p.todo) > 0 || len(p.drops) > 0
	switch {
	case len(h.terms) == 0 && len(p.drops) == 0:
		return never
	case hasRequest && p.seq == 0: // Only one request is under way at a time.
		return 0
	}
	return p.sent + h.round()
}

// send returns the next request. It replaces one that is under way.
func (p *peer) send(h *holder, now time.Duration) request {
	if p.seq != 0 {
		p.isSilent, p.todo = true, append(p.todo, p.claims...)
	}
	if now-p.retried >= h.round() {
		p.retried = now
		p.todo = append(p.todo, p.later...)
		p.later = nil
	}
	h.seq++
	p.seq = h.seq
	p.sent = now
	p.claims = nil
	p.dropped = min(len(p.drops), h.batch)
	r := request{Node: h.node, Voter: p.name, Seq: p.seq, Lease: h.lease, Margin: h.margin, Drops: slices.Clone(p.drops[:p.dropped])}
	if p.grant == nil {
		return r
	}
	r.Epoch = p.grant.epoch
	// No claim overtakes a drop, which might be for the same name and number.
	for !p.isSilent && len(p.todo) > 0 && len(p.drops)+len(p.claims) < h.batch {
		t := p.todo[0]
		p.todo[0], p.todo = nil, p.todo[1:]
		if t.state > holding {
			continue
		}
		t.ballot(p).sent = p.grant
		p.claims, r.Claims = append(p.claims, t), append(r.Claims, claim{t.name, t.fence, t.state == holding, t.waits})
	}
	return r
}

// receive handles an answer of the voter. Only the answer to the latest request counts.
func (p *peer) receive(h *holder, now time.Duration, a *answer) {
	if a.Seq == 0 || a.Seq != p.seq {
		return
	}
	claims := p.claims
	p.seq = 0
	p.claims = nil
	p.heard = now
	p.isSilent = false
	p.reading = read(p.sent, now, a)
	until := p.sent + min(a.Lease, h.lease)
	if p.grant == nil || p.grant.epoch != a.Epoch {
		p.grant = &grant{a.Epoch, until}
		p.later = nil
		p.drops = nil
		p.todo = slices.AppendSeq(make([]*term, 0, len(h.terms)), maps.Values(h.terms))
		if len(h.unnumbered) > 0 { // Otherwise no term needs a visit.
			p.todo = slices.DeleteFunc(p.todo, func(t *term) bool { return t.fence == 0 })
		}
		return
	}
	p.grant.until, p.drops = max(p.grant.until, until), p.drops[p.dropped:]
	for i, t := range claims {
		against, refused := a.Refused[i]
		if !refused && (t.state != taking || p.vouchesFor(t)) {
			h.count(now, t, p, nil)
			continue
		}
		if !refused {
			against.Reason = Stale
		}
		if reach, ok := h.reach(now); ok && against.Reason == Stale && max(p.high, p.before(t.horizon)) >= reach {
			against.Reason = Ahead // It is no rival that has raised the number, so the other votes are worth the wait.
		}
		h.count(now, t, p, &against)
	}
}
