package store

import (
	"encoding/binary"

	"github.com/tandem-actors/tandem/identity"
)

// Changes returns the first changes after the one with that number, at most limit, and the number of the last of them.
// The store itself needs that bucket only to notice lost pages.
func (s *Store) Changes(after uint64, limit int) (changes []Change, last uint64, err error) {
	last = after
	err = s.readFile(s.File(), func(t *txn) {
		c := t.Bucket(bucketChanges).Cursor()
		for k, v := c.Seek(uint64Bytes(after + 1)); k != nil && len(changes) < limit; k, v = c.Next() {
			changes = append(changes, Change{ID: identity.UUID(v), Version: binary.BigEndian.Uint32(v[len(identity.UUID{}):])})
			last = binary.BigEndian.Uint64(k)
		}
		t.reads += len(changes) / 16 // Changes are small, and next to each other.
	})
	return changes, last, err
}
