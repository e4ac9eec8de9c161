package store

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file reads what only files of format 1 have, and the verdicts that they have passed on to other stores. Such a file may
// lack the state, the stamps of its entries and the index of their sizes.

// The registrars of format 1 have agreed on the queue in rounds. The decisions of the last round are only in a register.
var (
	bucketElection = []byte("election")
	keyRegister    = []byte("register") // A sealed Register.
)

// A Ballot names the term of a leader in those rounds.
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

// A Register is the last round that a registrar has accepted.
type Register struct {
	Round     Round  `cbor:"1,keyasint"`
	Voters    int    `cbor:"2,keyasint,omitempty"` // How many registrars the leader has counted.
	Decisions []byte `cbor:"4,keyasint,omitempty"` // Encoded entries.
	MustHold  bool   `cbor:"5,keyasint,omitempty"` // Decisions may be lost, and not all runs are on hold yet.
}

// Decided decodes the entries that were agreed on in the last round. mustHold says that decisions may be lost,
// as when they are unreadable, so queued runs may have run already, and must wait for an operator to release them.
// Malformed entries are left out.
func (r Register) Decided() (entries []*Entry, mustHold bool) {
	if len(r.Decisions) > 0 && Unmarshal(r.Decisions, &entries) != nil {
		return nil, true
	}
	return Valid(entries), r.MustHold
}

// Register returns the last consensus round that is stored in the file. It is zero if there is none, it is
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

// migrate raises the file to the current format, and deletes the election state, which the Raft log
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

// declaredVersion returns the version of a run with the source [Declared]. That is final, so the top bit beats all other
// versions. If two registrars declared it at once, the checksum picks one of their entries.
func declaredVersion(r *journal.Run) uint32 {
	return 1<<31 | crc32.ChecksumIEEE(fmt.Append(nil, r.Ended.Round(time.Millisecond).UnixMilli(), r.Reason))
}

// State returns the state under which the run of e is indexed. That is its own state, unless that is open and e has the
// verdict [Lost]. No upgrade changes such a run, because its version would change, too.
func (e *Entry) State() string {
	if r := &e.Record.Run; r.IsOver() || e.Verdict != Lost {
		return r.State
	}
	return journal.RunLost
}

// AsLost returns the run of e, which has the verdict [Lost], as users see it.
func (e *Entry) AsLost() journal.Run {
	r := e.Record.Run
	r.Reason = fmt.Sprintf("its node %v has died or was cut off", r.Node)
	switch {
	// A run from a backup may have begun since, whatever its state says.
	case e.Restored:
		r.Reason += AfterBackup
	// The run had been given to the node, and was still waiting there.
	case r.State == journal.RunQueued:
		r.Reason, r.NeverBegun = "never begun: "+r.Reason, true
	}
	r.State = journal.RunLost
	return r
}

// roomToCount makes room to index how many bytes each owner uses, in a file that lacks that index. The index could
// take the last free pages of a full disk, and even removing entries needs free pages. So a large file with few of them
// first gets its reserve, a filler value that can be deleted when the disk is full.
func (f *file) roomToCount() error {
	// Nothing is needed if the index is complete, the file is small, or it has enough free pages.
	if s := f.space(); !f.snapshot().IsUncounted || s.used <= minCeiling || s.size-s.used >= 4*minReserve {
		return nil
	}
	return f.keepReserve()
}

// relieve makes room in a file whose disk is too full to build the index that normal expiry
// needs. It removes the oldest entries if they have expired. With mayEvict, it also removes unexpired ones, or only
// their bodies (arguments, result and output) if these are large. b limits the work of the transaction.
func (t *txn) relieve(mayEvict bool, b *budget) (err error) {
	var ids []identity.UUID
	c := t.Bucket(bucketEntries).Cursor()
	for k, v := c.First(); k != nil && len(ids) < b.entries; k, v = c.Next() {
		e := decode(k, v)
		// The entry is damaged.
		if e == nil {
			continue
		}
		// The stamp is the time from which an entry's age counts. Entries from before t.state.Expired have expired.
		stamp := t.state.stampOf(e)
		// Such a file had no stamps. So a previous call removed this body, and the rest stays until it expires.
		wasStripped := e.Stamp != 0 && !e.HasBody
		// The classes from keyed on are protected: holders of idempotency keys, and open runs.
		if t.state.classOf(&e.Entry, stamp) < keyed && (!wasStripped || stamp < t.state.Expired) {
			ids = append(ids, e.ID())
		}
	}
	for i := 0; i < len(ids) && err == nil && !b.isSpent(); i++ {
		e, size := t.load(ids[i], headOnly), int64(len(t.Bucket(bucketBodies).Get(ids[i][:])))
		switch {
		case e.stamp < t.state.Expired:
			err = t.remove(ids[i], e)
		// The ids are in order of creation, so stop at the first entry that has not expired.
		case !mayEvict:
			return nil
		// A body larger than a page frees room by itself, so the entry can stay.
		case size > t.pages.size:
			err = t.deleteBody(ids[i])
		default:
			// Record that the owner's history no longer reaches back to this entry.
			u := t.usage(e.owner())
			t.noteEviction(&u, e.stamp)
			t.setUsage(u)
			err = t.remove(ids[i], e)
		}
		b.spend(size)
	}
	return err
}

// countPeers returns from how many other registrars the file copied entries before it used Raft. Each key of the bucket
// cursors is the id of another file, followed by the name of its registrar.
func (s *Store) countPeers() int {
	names := make(map[string]bool)
	s.file.Load().view(func(t *txn) {
		c := t.Bucket(bucketCursors).Cursor()
		for k, _ := c.First(); len(k) >= len(identity.UUID{}); k, _ = c.Next() {
			names[string(k[len(identity.UUID{}):])] = true
		}
	})
	return len(names)
}
