package store

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/tandem-actors/tandem/identity"
)

// This file keeps what a registrar has promised and accepted in elections. Package election has the rules.

// The bucket of elections and its keys. A file gets it with its first promise, and earlier releases ignore it.
var (
	bucketElection = []byte("election")
	keyPromise     = []byte("promise")  // A sealed Ballot.
	keyRegister    = []byte("register") // A sealed Register.
)

// A Ballot names a term. The zero value is below all others.
type Ballot struct {
	_         struct{} `cbor:",toarray"`
	Number    uint64
	Registrar identity.UUID
}

// Compare orders ballots.
func (b Ballot) Compare(other Ballot) int {
	return cmp.Or(cmp.Compare(b.Number, other.Number), bytes.Compare(b.Registrar[:], other.Registrar[:]))
}

// A Round names one write of a term. The zero value is below all others.
type Round struct {
	_      struct{} `cbor:",toarray"`
	Ballot Ballot
	Number uint64
}

// Compare orders rounds.
func (r Round) Compare(other Round) int {
	return cmp.Or(r.Ballot.Compare(other.Ballot), cmp.Compare(r.Number, other.Number))
}

// A Register is the last round that a registrar has accepted. No list shows its decisions, and nobody copies them.
type Register struct {
	Round     Round           `cbor:"1,keyasint"`
	Voters    int             `cbor:"2,keyasint,omitempty"` // How many registrars the term has counted.
	Previous  []identity.UUID `cbor:"3,keyasint,omitempty"` // The decisions of the round before, which are entries of the file.
	Decisions []byte          `cbor:"4,keyasint,omitempty"` // Encoded entries.
	MustHold  bool            `cbor:"5,keyasint,omitempty"` // Decisions may be lost, and not all runs are on hold yet.
}

// Election returns the id of the file, and what it has promised and accepted. If damage may have changed one of the
// two, both are zero.
func (s *Store) Election() (file identity.UUID, promise Ballot, r Register) {
	f := s.file.Load()
	f.view(func(t *txn) {
		file = (identity.UUID{})
		promise = (Ballot{})
		r = (Register{})
		if t.Tx == nil {
			return
		}
		file = f.id
		promise, r = t.election()
	})
	return file, promise, r
}

func (t *txn) election() (promise Ballot, r Register) {
	if b := t.Bucket(bucketElection); t.state.MayLackLast || !unseal(b.Get(keyPromise), &promise) || !unseal(b.Get(keyRegister), &r) {
		return Ballot{}, Register{}
	}
	return promise, r
}

// A Step is what a registrar writes at once for a term.
type Step struct {
	File     identity.UUID // The step fails if the store has another file.
	Entries  []*Entry
	Promise  Ballot    // Zero leaves the promise and the register as they are.
	Register *Register // Nil leaves it as it is.
}

// errOtherFile is the error of a step for a file that the store no longer has.
var errOtherFile = errors.New("the history has begun anew")

// Apply writes a step in the next transaction, ahead of the entries that wait. Readers see nothing of it before it is on
// disk. Steps are written in the order of the calls, and the caller limits their number.
//
// done is called as for [Store.Put], but possibly never if s closes.
func (s *Store) Apply(step Step, done func(error)) {
	var refusal error
	apply := func(t *txn) error {
		if s.file.Load().id != step.File {
			refusal = errOtherFile
			return nil
		}
		return t.step(&step)
	}
	finish := func(err error) {
		if err == nil {
			err = refusal
		}
		if err == nil {
			for _, e := range step.Entries {
				s.missing.written(e)
			}
		}
		done(err)
	}
	s.mu.Lock()
	err := s.failure
	if err == nil {
		s.steps = append(s.steps, write{apply: apply, done: finish})
	}
	s.mu.Unlock()
	signal(s.wake)
	if err != nil {
		done(err)
	}
}

func (t *txn) step(step *Step) error {
	for _, e := range step.Entries {
		if _, err := t.put(e); err != nil {
			return err
		}
	}
	if step.Promise == (Ballot{}) {
		return nil
	}
	if t.Bucket(bucketElection).bolt == nil {
		if _, err := t.CreateBucket(bucketElection); err != nil {
			return err
		}
	}
	r := step.Register
	if r == nil {
		_, last := t.election()
		r = &last
	}
	t.state.MayLackLast = false
	b := t.Bucket(bucketElection)
	return cmp.Or(b.Put(keyRegister, seal(r)), b.Put(keyPromise, seal(step.Promise)))
}
