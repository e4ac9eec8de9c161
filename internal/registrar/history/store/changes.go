package store

import (
	"context"
	"encoding/binary"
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

// Changes returns the first changes after from, at most limit, and the place after them. An entry appears only with its
// last change. If from is a place in another file, the changes begin with the first.
func (s *Store) Changes(from Cursor, limit int) (changes []Change, next Cursor, more bool) {
	f := s.file.Load()
	f.view(func(t *txn) {
		if changes, next, more = nil, from, false; t.Tx == nil {
			return
		}
		if from.File != f.id {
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

// Lacks returns the ids of the changes that the file does not have, without those that have expired here.
func (s *Store) Lacks(changes []Change) (ids []identity.UUID) {
	s.file.Load().view(func(t *txn) {
		if ids = nil; t.Tx == nil {
			return
		}
		// A run may have ended long after it began, so only its entry tells whether it has expired.
		floor := time.UnixMilli(t.meta(metaFloor)).Add(-longRun)
		for _, c := range changes {
			if has := t.header(c.ID).version; has < c.Version && (has > 0 || identity.Born(c.ID).After(floor)) {
				ids = append(ids, c.ID)
			}
		}
	})
	return ids
}

// longRun is how long before the oldest entry a run may have begun, and still be copied from another registrar.
const longRun = 7 * 24 * time.Hour

// cursorKey names a file of a registrar. Registrars on one host may share their name, and copies of a file their id.
func cursorKey(registrar string, file identity.UUID) []byte { return append(file[:], registrar...) }

// CursorOf returns how far the changes in a file of another registrar have been copied.
func (s *Store) CursorOf(registrar string, file identity.UUID) (c Cursor) {
	s.file.Load().view(func(t *txn) {
		if t.Tx == nil || !unseal(t.Bucket(bucketCursors).Get(cursorKey(registrar, file)), &c) {
			c = Cursor{File: file}
		}
	})
	return c
}

// Copied records that the changes of a registrar have been copied up to c. Unless it is zero, oldest is how far back
// the history now reaches.
func (s *Store) Copied(ctx context.Context, registrar string, c Cursor, oldest time.Time) error {
	return s.await(ctx, nil, func(t *txn) error {
		if !oldest.IsZero() && oldest.UnixMilli() < t.meta(metaSince) {
			if err := t.setMeta(metaSince, oldest.UnixMilli()); err != nil {
				return err
			}
		}
		return t.Bucket(bucketCursors).Put(cursorKey(registrar, c.File), seal(c))
	})
}
