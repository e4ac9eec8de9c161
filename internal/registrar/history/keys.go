package history

import (
	"errors"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// maxBallots is how many claims wait for a vote. Their nodes repeat further ones.
const maxBallots = 4096

// A ballot is a claim that waits for the vote of this registrar.
type ballot struct {
	claim journal.Claim
	send  func(journal.Vote)
}

// Vote implements [journal.History].
func (h *History) Vote(c journal.Claim, send func(journal.Vote)) {
	select {
	case h.ballots <- ballot{c, send}:
	default:
	}
}

// countBallots votes on one claim after the other, so that it never votes for two with one key.
func (h *History) countBallots() {
	for {
		select {
		case b := <-h.ballots:
			h.vote(b)
		case <-h.done.Done():
			return
		}
	}
}

// vote answers b, or leaves it to the node to repeat it.
func (h *History) vote(b ballot) {
	group := h.peers.state()
	if group.voters == 0 { // The first round of copying is not over.
		return
	}
	isCaughtUp := h.isCaughtUp(group)
	v := journal.Vote{Attempt: b.claim.Attempt, Registrar: h.cfg.Self.ID, Voters: group.voters}
	if v.Holder = h.holder(b.claim.Key, b.claim.Run); v.Holder != nil {
		b.send(v)
		return
	}
	refuse := func(why error) {
		v.Attempt, v.Refuses, v.Why = identity.UUID{}, v.Attempt, "registrar "+h.cfg.Self.Name+": "+why.Error()
		b.send(v)
	}
	if err := h.store.Admits(&b.claim); err != nil {
		refuse(err)
		return
	}
	if !isCaughtUp { // It may have lost its earlier votes, and has not copied them back yet.
		return
	}
	if group.voters > 1 && h.store.Predates(b.claim.Attempt) { // It has had another id then, and would count twice.
		return
	}
	h.store.Put([]*store.Entry{{Claim: &b.claim}}, func(err error) {
		if err == nil {
			b.send(v)
		} else if !errors.Is(err, store.ErrBusy) {
			refuse(store.ErrNotSaved) // The error itself names a file, which is not for clients.
		}
	})
}

// Holder implements [journal.Finder].
func (h *History) Holder(key journal.Hash) *journal.Claim { return h.holder(key, identity.UUID{}) }

// holder returns a claim of key for another run than except, or nil. It prefers one whose run has started.
func (h *History) holder(key journal.Hash, except identity.UUID) (holder *journal.Claim) {
	for _, e := range h.store.WithKey(key) {
		switch r := e.Record; {
		case r != nil && r.Run.ID != except:
			return &journal.Claim{Key: key, Request: r.Request, Run: r.Run.ID, Node: r.Run.Node, Started: true}
		case r == nil && e.Claim.Run != except:
			holder = new(*e.Claim)
			if holder.Started = h.store.Head(holder.Run) != nil; holder.Started {
				return holder
			}
		}
	}
	return holder
}
