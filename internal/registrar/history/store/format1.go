package store

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/stored/rounds"
)

// This file reads what only files of format 1 have, and the verdicts that they have passed on to other stores. Such a file may
// lack the state, the stamps of its entries and the index of their sizes.

// The place of the register of package rounds.
var (
	bucketElection = []byte("election")
	keyRegister    = []byte("register") // It is sealed.
)

// Decided decodes the entries that were agreed on in the last round. mustHold says that decisions may be lost,
// as when they are unreadable, so queued runs may have run already, and must wait for an operator to release them.
// Malformed entries are left out.
func Decided(r rounds.Register) (entries []*Entry, mustHold bool) {
	if len(r.Decisions) > 0 && Unmarshal(r.Decisions, &entries) != nil {
		return nil, true
	}
	return Valid(entries), r.MustHold
}

// Register returns the last consensus round that is stored in the file. It is zero if there is none, it is
// damaged, or the file may have lost its last transaction. Such a file may have forgotten a vote, and so must not count
// as a member (rule S23 of this package).
func (s *Store) Register() (r rounds.Register) {
	s.file.Load().view(func(t *txn) {
		if t.state.MayLackLast || !unsealWithCRC(t.Bucket(bucketElection).Get(keyRegister), &r) {
			r = rounds.Register{}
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

// State returns the state under which the run of e is indexed. That is its own state, unless that is open and e has the
// verdict [Lost]. No upgrade changes such a run, because its version would change, too.
func (e *Entry) State() string {
	if r := &e.Record.Run; r.IsOver() || e.Verdict != Lost {
		return r.State
	}
	return journal.RunLost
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
