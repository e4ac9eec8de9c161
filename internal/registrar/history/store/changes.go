package store

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Cursor is a place among the changes of a file. The zero value is before those of every file.
type Cursor struct {
	File   identity.UUID `cbor:"1,keyasint,omitzero"`
	Change uint64        `cbor:"2,keyasint,omitempty"`
}

// A Change says that a file has that version of an entry.
type Change struct {
	_       struct{} `cbor:",toarray"`
	ID      identity.UUID
	Version uint32
}

// A gap is a range of numbers that no change has, without both ends. After each start, the numbers go on far ahead, at
// a random place. So a file that was restored from a copy does not use the numbers again that it had after the copy
// was made, and can tell that a cursor is from that time (S19).
type gap struct {
	_        struct{} `cbor:",toarray"`
	From, To uint64
}

const maxGaps = 64

// withBreak returns gaps with a new one after the number last.
func withBreak(gaps []gap, last uint64) []gap {
	gaps = slices.DeleteFunc(slices.Clone(gaps), func(g gap) bool { return g.To > last })
	return append(gaps[max(0, len(gaps)-maxGaps):], gap{From: last, To: last + 1<<32 + rand.Uint64N(1<<40)})
}

// hasHad reports whether n is zero, or may be the number of a change of this file.
func (t *txn) hasHad(n uint64) bool {
	return n <= t.Bucket(bucketChanges).bolt.Sequence() && !slices.ContainsFunc(t.state.Breaks, func(g gap) bool { return g.From < n && n < g.To })
}

// Changes returns the first changes after from, at most limit, and the place after them. An entry appears only with its
// last change. If from is a place in another file, the changes begin with the first.
func (s *Store) Changes(from Cursor, limit int) (changes []Change, next Cursor, more bool) {
	f := s.file.Load()
	f.view(func(t *txn) {
		changes = nil
		next = from
		more = false
		if t.Tx == nil {
			return
		}
		if from.File != f.id || !t.hasHad(from.Change) {
			next = Cursor{File: f.id}
		}
		c := t.Bucket(bucketChanges).Cursor()
		for k, v := c.Seek(number(next.Change + 1)); k != nil; k, v = c.Next() {
			if more = len(changes) == limit; more {
				break
			}
			changes = append(changes, Change{ID: identity.UUID(v), Version: binary.BigEndian.Uint32(v[len(identity.UUID{}):])})
			next.Change = binary.BigEndian.Uint64(k)
		}
		t.reads += len(changes) / 16 // Changes are small, and next to each other.
	})
	return changes, next, more
}

// LastChange returns the number of the last change in the file, or zero.
func (s *Store) LastChange() (last uint64) {
	s.file.Load().view(func(t *txn) {
		last = 0
		if t.Tx == nil {
			return
		}
		if k, _ := t.Bucket(bucketChanges).Cursor().Last(); k != nil {
			last = binary.BigEndian.Uint64(k)
		}
	})
	return last
}

// Lacks returns the ids of the changes that the file does not have.
func (s *Store) Lacks(changes []Change) (ids []identity.UUID) {
	s.file.Load().view(func(t *txn) {
		ids = nil
		if t.Tx == nil {
			return
		}
		for _, c := range changes {
			if t.header(c.ID).version < c.Version {
				ids = append(ids, c.ID)
			}
		}
	})
	return ids
}

// cursorKey names a file of a registrar. Registrars on one host may share their name, and copies of a file their id.
//
// Releases without a queue have keys without the last byte. Nobody has given them the entries of the queue, so an
// updated registrar must compare all entries again.
func cursorKey(registrar string, file identity.UUID) []byte {
	return append(append(file[:], registrar...), 0)
}

// CursorOf returns how far the changes in a file of another registrar have been copied.
func (s *Store) CursorOf(registrar string, file identity.UUID) (c Cursor) {
	s.file.Load().view(func(t *txn) {
		if t.Tx == nil || !unseal(t.Bucket(bucketCursors).Get(cursorKey(registrar, file)), &c) {
			c = Cursor{File: file}
		}
	})
	return c
}

// Copied records that the changes of a registrar have been copied up to c. Unless it is zero, reach is how far back the
// history now goes.
func (s *Store) Copied(ctx context.Context, registrar string, c Cursor, reach time.Duration) error {
	return s.await(ctx, nil, func(t *txn) error {
		if reach > 0 {
			t.state.Since = min(t.state.Since, t.state.Clock.ago(reach)) // reach includes the times in which the file was closed.
		}
		return t.Bucket(bucketCursors).Put(cursorKey(registrar, c.File), seal(c))
	})
}
