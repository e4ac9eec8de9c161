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

// countBallots votes on one claim after the other, so that it never votes for two with one key. A database sees to
// that itself.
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
	isCaughtUp := h.hasAll(group)
	v := journal.Vote{Attempt: b.claim.Attempt, Registrar: h.cfg.Self.ID, Voters: group.voters}
	refuse := func(why error) {
		v.Refuses = v.Attempt
		v.Attempt = identity.UUID{}
		v.Why = "registrar " + h.cfg.Self.Name + ": " + why.Error()
		b.send(v)
	}
	if h.database != nil {
		if !isCaughtUp {
			return
		}
		// One vote decides. So a registrar that cannot reach the database is silent, and leaves the claim to the others.
		var err error
		if v.Holder, err = h.database.Claim(h.done, b.claim); err == nil {
			b.send(v)
		} else if errors.Is(err, store.ErrNoRoomForKey) {
			refuse(err)
		}
		return
	}
	if v.Holder = (file{h.store}).holder(b.claim.Key, b.claim.Run); v.Holder != nil {
		b.send(v)
		return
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
func (h *History) Holder(key journal.Hash) *journal.Claim {
	holder, _ := h.ReadHolder(key) // The collector calls ReadHolder itself.
	return holder
}

// ReadHolder is Holder with the error of the read.
func (h *History) ReadHolder(key journal.Hash) (*journal.Claim, error) {
	return h.entries.Holder(h.done, key)
}
