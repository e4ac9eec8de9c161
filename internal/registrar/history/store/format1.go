package store

import (
	"bytes"
	"cmp"

	"github.com/tandem-actors/tandem/identity"
)

// Release 0.4 has agreed on the queue in rounds. The decisions of its last round are only in a register.
var (
	bucketElection = []byte("election")
	keyRegister    = []byte("register") // A sealed Register.
)

// A Ballot names the term of a leader of release 0.4.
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

// A Register is the last round that a registrar of release 0.4 has accepted.
type Register struct {
	Round     Round  `cbor:"1,keyasint"`
	Voters    int    `cbor:"2,keyasint,omitempty"` // How many registrars the leader has counted.
	Decisions []byte `cbor:"4,keyasint,omitempty"` // Encoded entries.
	MustHold  bool   `cbor:"5,keyasint,omitempty"` // Decisions may be lost, and not all runs are on hold yet.
}

// Decided returns the decisions of r, and whether decisions may be lost.
func (r Register) Decided() (entries []*Entry, mustHold bool) {
	if len(r.Decisions) > 0 && Unmarshal(r.Decisions, &entries) != nil {
		return nil, true
	}
	return Valid(entries), r.MustHold
}

// Register returns the register of a file of format 1. It is zero if damage may have changed it (S23).
func (s *Store) Register() (r Register) {
	s.file.Load().view(func(t *txn) {
		if t.state.MayLackLast || !unseal(t.Bucket(bucketElection).Get(keyRegister), &r) {
			r = Register{}
		}
	})
	return r
}

// migrate raises the file to the current format, and deletes the election state of release 0.4, which the Raft log
// replaces.
func (t *txn) migrate() error {
	if t.meta(metaFormat) == Format {
		return nil
	}
	if b := t.Bucket(bucketElection); b.bolt != nil {
		if err := b.Delete(keyRegister); err != nil {
			return err
		}
	}
	return t.setMeta(metaFormat, Format)
}
