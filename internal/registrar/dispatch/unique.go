package dispatch

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

const uniqueCost = 256 // Roughly the bytes of memory that a unique run adds.

type uniqueKey struct{ owner, text string }

// uniques has the open runs that are unique (Q17).
type uniques struct {
	runs map[uniqueKey]identity.UUID
	keys map[identity.UUID]uniqueKey
}

func newUniques() uniques {
	return uniques{make(map[uniqueKey]identity.UUID), make(map[identity.UUID]uniqueKey)}
}

func uniqueKeyOf(r *journal.Run) uniqueKey { return uniqueKey{spread.OwnerOf(r.By), r.Unique} }

// memory returns roughly how many bytes u takes.
func (u *uniques) memory() int { return uniqueCost * len(u.keys) }

// add makes r the holder of its unique text, unless it has none or another open run of its owner holds that text.
func (u *uniques) add(r *journal.Run) {
	if key := uniqueKeyOf(r); key.text != "" && u.runs[key] == (identity.UUID{}) {
		u.runs[key], u.keys[r.ID] = r.ID, key
	}
}

func (u *uniques) remove(run identity.UUID) {
	delete(u.runs, u.keys[run])
	delete(u.keys, run)
}

// holderOf returns the open run that has the same owner and deduplication key (unique text) as the new run r, or nil.
// That run must already have been read from the store into s.round, because its node may have reported its end only to
// the store. If the run is over, holderOf frees the key.
func (s *queueState) holderOf(r *journal.Run) *store.Entry {
	id := s.uniques.runs[uniqueKeyOf(r)]
	if e := s.round.runAt(id); e != nil && e.IsOpen() {
		return e
	}
	s.uniques.remove(id)
	return nil
}
