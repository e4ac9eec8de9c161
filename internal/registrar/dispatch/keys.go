package dispatch

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// key returns the idempotency key that c asks for, or zero, and its owner.
func (c *call) key() (_ journal.Hash, owner string) {
	if c.Claim != nil {
		return c.Claim.Key, c.Claim.Owner
	}
	return journal.Hash{}, ""
}

// readKeys adds to the round who holds the keys of calls, and whether their owners have room for more.
func (s *session) readKeys(ctx context.Context, calls []*call) error {
	var keys []journal.Hash
	for _, c := range calls {
		key, owner := c.key()
		if key == (journal.Hash{}) {
			continue
		}
		keys = append(keys, key)
		if _, isRead := s.admitsKey[owner]; isRead {
			continue
		}
		err := s.term.AdmitsKey(ctx, owner)
		if err != nil && !errors.Is(err, store.ErrNoRoomForKey) {
			return err
		}
		s.admitsKey[owner] = err == nil
	}
	if len(keys) == 0 {
		return nil
	}
	holders, err := s.term.Holders(ctx, keys)
	for i, holder := range holders {
		s.holders[keys[i]] = holder
	}
	return err
}

// claim stores c, unless its key is held for another run. It stores a further claim for the same run, too, because the
// release of the first one may be on its way.
func (s *session) claim(c *journal.Claim) queue.Answer {
	holder, old := s.holders[c.Key], s.entries[c.Attempt]
	switch {
	case c.Key == journal.Hash{} || c.Run == identity.UUID{} || c.Attempt == identity.UUID{}:
		return refusal(queue.Invalid, "a claim needs a key, a run and an id")
	case holder != nil && holder.Run != c.Run:
		return queue.Answer{Holder: holder}
	case old != nil && (old.Claim == nil || old.Released):
		return refusal(queue.Invalid, "a claim needs a new id, and %v has been used", c.Attempt)
	case holder == nil && !s.admitsKey[c.Owner]:
		return s.refuseKey()
	case holder == nil:
		s.holders[c.Key] = c
	}
	s.state(&store.Entry{Claim: c})
	return queue.Answer{}
}

func (s *session) refuseKey() queue.Answer {
	return refusal(queue.NoRoomForKey, "registrar %s: %v", s.cfg.Name, store.ErrNoRoomForKey)
}
