// Package rounds reads the last decisions about the queue in the files of release 0.4. Those have no Raft log. Their
// registrars agreed in rounds, and kept the decisions of the last round only in a register.
package rounds

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// A Ballot names the term of a leader.
type Ballot struct {
	_         struct{} `cbor:",toarray"`
	Number    uint64
	Registrar identity.UUID
}

// A Round names one write of such a term. The zero value is below all others.
type Round struct {
	_      struct{} `cbor:",toarray"`
	Ballot Ballot
	Number uint64
}

// Compare orders rounds.
func (r Round) Compare(other Round) int {
	a, b := r.Ballot, other.Ballot
	return cmp.Or(cmp.Compare(a.Number, b.Number), bytes.Compare(a.Registrar[:], b.Registrar[:]), cmp.Compare(r.Number, other.Number))
}

// A Register is the last round that a registrar has accepted. It is zero in a new or damaged file, and in one that has
// entered a group of Raft.
type Register struct {
	Round     Round  `cbor:"1,keyasint"`
	Voters    int    `cbor:"2,keyasint,omitempty"` // How many registrars the leader has counted.
	Decisions []byte `cbor:"4,keyasint,omitempty"` // Encoded entries.
	MustHold  bool   `cbor:"5,keyasint,omitempty"` // Decisions may be lost, and not all runs are on hold yet.
}

// IsWhole reports whether the file of r has every round that its registrar has accepted.
func (r Register) IsWhole() bool { return r.Voters > 0 }

// Last returns the latest of the registers of all available files. size is the number of registrars, for a round that does
// not state it. If isSure is false, a missing file may have a later round.
func Last(all []Register, size int) (last Register, isSure bool) {
	last = slices.MaxFunc(all, func(a, b Register) int { return a.Round.Compare(b.Round) })
	voters := cmp.Or(last.Voters, size)
	witnesses := len(slices.DeleteFunc(slices.Clone(all), func(r Register) bool { return !r.IsWhole() }))
	// With half the voters as witnesses, every past majority included one. With more than half present, the missing
	// registrars cannot decide anything further.
	return last, 2*witnesses >= voters && 2*len(all) > voters
}
