package replica

import (
	"cmp"
	"slices"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Files of format 1 have no Raft log. Their registrars agreed on the queue in rounds, and kept the decisions of the last
// round only in a register. The registrar that founds the first group recovers them from the registers of all files.

// A lastRound is what one file of format 1 knows about those rounds.
type lastRound struct {
	store.Register
	// IsWhole says that the file has every round that its registrar accepted. A new or damaged file does not.
	IsWhole bool `cbor:"16,keyasint,omitempty"`
}

// lastRound reads the register of this registrar's file. It is zero once the file has entered a group.
func (s *Store) lastRound() lastRound {
	r := s.file.Register()
	return lastRound{Register: r, IsWhole: r.Voters > 0}
}

// recoverDecisions returns the last queue changes that were agreed on in rounds. rounds has the last
// consensus round in each available file, and size is the number of registrars, for a round that does not state it. If
// isSure is false, a missing file may have a later round. The runs that have not started then wait for an operator to
// release them, so that none runs twice.
func recoverDecisions(rounds []lastRound, size int) (decisions []*store.Entry, isSure bool) {
	last := slices.MaxFunc(rounds, func(a, b lastRound) int { return a.Round.Compare(b.Round) })
	// mustHold says that this round is unreadable, or itself records that decisions may be lost.
	decisions, mustHold := last.Decided()
	voters := cmp.Or(last.Voters, size)
	// A witness is a file that remembers every round it accepted, unlike a new or damaged one.
	witnesses := len(slices.DeleteFunc(slices.Clone(rounds), func(r lastRound) bool { return !r.IsWhole }))
	// With half the voters as witnesses, every past majority included one. With more than half present, the missing
	// registrars cannot decide anything further.
	isSure = !mustHold && 2*witnesses >= voters && 2*len(rounds) > voters
	for i, e := range decisions {
		if !isSure && e.IsUnbegun() {
			decisions[i] = e.Held()
		}
	}
	return decisions, isSure
}
