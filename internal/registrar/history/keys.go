package history

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// maxClaims is how many claims wait for a vote. Their nodes repeat further ones.
const maxClaims = 4096

// claimTimeout is how long one of them waits.
const claimTimeout = 5 * time.Second

// Vote implements [journal.History].
func (h *History) Vote(c journal.Claim, send func(journal.Vote)) {
	expires := time.Now().Add(claimTimeout)
	chans.TrySend(h.claims, func() { h.vote(c, expires, send) })
}

// vote answers c, a node's request to reserve an idempotency key for a run (a claim). The node waits for a majority of
// Voters. The dispatcher decides for all registrars, so the answer says that there is one voter. If the disk cannot be
// written, vote can still name another run that holds the key, but must refuse a new claim. After other failures it
// sends nothing, and the node repeats the claim.
func (h *History) vote(c journal.Claim, expires time.Time, send func(journal.Vote)) {
	ctx, stop := context.WithDeadline(h.lifetime, expires)
	defer stop()
	// Stay silent until all registrars are known to use one database, because two could both give out the key.
	if h.checkSameStore() != nil || ctx.Err() != nil {
		return
	}
	v := journal.Vote{Attempt: c.Attempt, Registrar: h.cfg.Self.ID, Voters: 1}
	// An empty write flushes pending entries, among which may be the node's release of this key.
	err := h.entries.Write(ctx, nil)
	if err == nil {
		// Holder is the competing claim, or nil if c gets the key.
		v.Holder, err = (&queue.Client{Bus: h.cfg.Bus, Realm: h.cfg.Realm}).Claim(ctx, c)
	}
	switch {
	case queue.IsRefused(err, queue.NoRoomForKey):
		v.Why = err.Error()
	// Only a lone registrar reports an unwritable disk, so its own copy of the keys is current.
	case errors.Is(err, store.ErrNotSaved):
		// If no other run holds the key, a yes would promise a reservation that cannot be saved. Refuse with the disk's
		// error and the name of this registrar.
		if v.Holder = h.Holder(c.Key); v.Holder == nil || v.Holder.Run == c.Run {
			v.Holder, v.Why = nil, h.uncertainAfter(store.ErrNotSaved).Error()
		}
	case err != nil:
		return
	}
	// Attempt is the id of the claim. A vote with an Attempt and no Holder means yes, so a refusal has that id in
	// another field.
	if v.Why != "" {
		v.Refuses, v.Attempt = v.Attempt, identity.UUID{}
	}
	send(v)
}

// Holder implements [journal.Finder].
func (h *History) Holder(key journal.Hash) *journal.Claim {
	holder, _ := h.ReadHolder(key) // The collector calls ReadHolder itself.
	return holder
}

// ReadHolder returns the claim that holds an idempotency key, or nil if there is none.
func (h *History) ReadHolder(key journal.Hash) (*journal.Claim, error) {
	return h.entries.Holder(h.lifetime, key)
}
