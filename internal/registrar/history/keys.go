package history

import (
	"errors"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

const (
	keyAge     = 24 * time.Hour // How long a key lasts after its claim, and after the end of its run.
	maxBallots = 4096           // How many claims wait for a vote. Their nodes repeat further ones.
)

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

// vote answers b. A vote in favor is sent when it is on disk, so a crash cannot undo it.
func (h *History) vote(b ballot) {
	group := h.peers.state()
	if !group.isCurrent { // It may have lost its earlier votes, and has not copied them back yet.
		return
	}
	v := journal.Vote{Attempt: b.claim.Attempt, Registrar: h.cfg.Self.ID, Voters: group.voters}
	if v.Holder = h.holder(b.claim.Key, b.claim.Run); v.Holder != nil {
		b.send(v)
		return
	}
	h.store.Put([]*store.Entry{{Claim: &b.claim}}, func(err error) {
		if !errors.Is(err, store.ErrBusy) { // With a full disk the claim is in memory, and runs must go on starting.
			b.send(v)
		}
	})
}

// Holder implements [journal.Finder].
func (h *History) Holder(key journal.Hash) *journal.Claim { return h.holder(key, identity.UUID{}) }

// holder returns a claim of key for another run than except, or nil. It prefers one whose run has started.
func (h *History) holder(key journal.Hash, except identity.UUID) (holder *journal.Claim) {
	since := time.Now().Add(-keyAge)
	for _, e := range h.store.WithKey(key) {
		isRecent := identity.Born(e.ID()).After(since)
		switch r := e.Record; {
		case r != nil && r.Run.ID != except && (isRecent || e.IsOpen() || r.Run.Ended.After(since)):
			return &journal.Claim{Key: key, Request: r.Request, Run: r.Run.ID, Node: r.Run.Node, Started: true}
		case r == nil && e.Claim.Run != except && isRecent:
			holder = new(*e.Claim)
			if holder.Started = h.store.Get(holder.Run) != nil; holder.Started {
				return holder
			}
		}
	}
	return holder
}
