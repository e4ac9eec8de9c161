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

// Decided decodes the entries that release 0.4 agreed on in its last round. mustHold says that decisions may be lost,
// as when they are unreadable, so queued runs may have run already, and must wait for an operator to release them.
// Malformed entries are left out.
func (r Register) Decided() (entries []*Entry, mustHold bool) {
	if len(r.Decisions) > 0 && Unmarshal(r.Decisions, &entries) != nil {
		return nil, true
	}
	return Valid(entries), r.MustHold
}

// Register returns the last consensus round that release 0.4 stored in the file. It is zero if there is none, it is
// damaged, or the file may have lost its last transaction. Such a file may have forgotten a vote, and so must not count
// as a member (rule S23 of this package).
func (s *Store) Register() (r Register) {
	s.file.Load().view(func(t *txn) {
		if t.state.MayLackLast || !unsealWithCRC(t.Bucket(bucketElection).Get(keyRegister), &r) {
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
