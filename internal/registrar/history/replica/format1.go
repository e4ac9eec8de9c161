package replica

import (
	"cmp"
	"slices"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Files of format 1 have no Raft log. Release 0.4 agreed on the queue in rounds, and kept the decisions of its last round
// only in a register. The registrar that founds the first group recovers them from the registers of all files.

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

// recoverDecisions returns the decisions of the latest among rounds, in a cluster of that size. If isSure is false, a
// missing file may have a later round. The runs that have not started are then on hold, so that none runs twice.
func recoverDecisions(rounds []lastRound, size int) (decisions []*store.Entry, isSure bool) {
	last := slices.MaxFunc(rounds, func(a, b lastRound) int { return a.Round.Compare(b.Round) })
	decisions, mustHold := last.Decided()
	voters := cmp.Or(last.Voters, size)
	witnesses := len(slices.DeleteFunc(slices.Clone(rounds), func(r lastRound) bool { return !r.IsWhole }))
	// Each majority must have had a witness, and the missing registrars must be too few to go on.
	isSure = !mustHold && 2*witnesses >= voters && 2*len(rounds) > voters
	for i, e := range decisions {
		if !isSure && e.IsUnbegun() {
			decisions[i] = e.Held()
		}
	}
	return decisions, isSure
}
