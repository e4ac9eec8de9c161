package store

import (
	"bytes"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// Between returns the first limit entries whose ids are above after and at most last, in that order and without bodies.
// Like [Store.Lookup], it includes what is not on disk yet.
func (s *Store) Between(file, after, last identity.UUID, limit int) ([]*Entry, error) {
	compare := func(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) }
	var ids []identity.UUID
	add := func(id identity.UUID) {
		if compare(after, id) < 0 && compare(id, last) <= 0 {
			ids = append(ids, id)
		}
	}
	s.mu.Lock()
	for id := range s.unwrittenByID {
		add(id)
	}
	s.mu.Unlock()
	onDisk, err := s.Versions(file, after, limit)
	if err != nil {
		return nil, err
	}
	for _, c := range onDisk {
		add(c.ID)
	}
	slices.SortFunc(ids, compare)
	ids = slices.Compact(ids)
	found, err := s.Lookup(file, ids[:min(len(ids), limit)], false /* no bodies */)
	return slices.DeleteFunc(found, func(e *Entry) bool { return e == nil }), err
}
