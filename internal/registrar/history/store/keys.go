package store

import (
	"bytes"

	"github.com/tandem-actors/tandem/internal/journal"
)

// This file finds the holders of idempotency keys.

// WithKey returns the runs and unreleased claims that hold an idempotency key, the newest first. A claim reserves the
// key for a run that is about to start. A key expires KeyAge after the entry's last change. The index has only a short
// hash, so each candidate's key is compared.
func (s *Store) WithKey(key journal.Hash) []*Entry {
	found, _ := s.find(search{
		in: func(t *txn) seeker { return t.seeker(hashedKeyword(byKey, string(key[:]))) }, limit: maxMatches,
		is: func(e *Entry) bool {
			isItsRun := e.Record != nil && e.Record.Key == key
			isItsClaim := e.Claim != nil && e.Claim.Key == key && !e.Released
			return e.Age < KeyAge && (isItsRun || isItsClaim)
		},
	})
	return found
}

// Holder returns the reservation (claim) of an idempotency key, which names its run, or nil if the key is free. It
// prefers a run that is already stored, and then sets Started. If an entry indexed under the key is unreadable, the key
// counts as taken, so that its work cannot run twice.
func (s *Store) Holder(key journal.Hash) *journal.Claim { return s.Holders([]journal.Hash{key})[0] }

// Holders returns the [Store.Holder] of each key. Most keys are new, which one look at the index shows.
func (s *Store) Holders(keys []journal.Hash) []*journal.Claim {
	isKnown := make([]bool, len(keys))
	// Read memory first, so that an entry which is written meanwhile is not missed.
	s.mu.Lock()
	for i, key := range keys {
		isKnown[i] = s.unwrittenKeys[key] > 0
	}
	s.mu.Unlock()
	s.file.Load().view(func(t *txn) {
		c := t.Bucket(bucketIDs).Cursor()
		for i, key := range keys {
			prefix := []byte(hashedKeyword(byKey, string(key[:])))
			row, _ := c.Seek(prefix)
			isKnown[i] = isKnown[i] || bytes.HasPrefix(row, prefix)
		}
	})
	holders := make([]*journal.Claim, len(keys))
	for i, key := range keys {
		if isKnown[i] {
			holders[i] = s.findHolder(key)
		}
	}
	return holders
}

// findHolder reads the entries with a key, and returns its [Store.Holder].
func (s *Store) findHolder(key journal.Hash) (holder *journal.Claim) {
	for _, e := range s.WithKey(key) {
		if r := e.Record; r != nil {
			return &journal.Claim{Key: key, Request: r.Request, Run: r.Run.ID, Node: r.Run.Node, Started: true}
		}
		holder = new(*e.Claim)
		// A claim counts as started once its run has a record.
		if holder.Started = s.Head(holder.Run) != nil; holder.Started {
			return holder
		}
	}
	s.file.Load().view(func(t *txn) {
		seek := t.seeker(hashedKeyword(byKey, string(key[:])))
		for id, ok := seek(maxID); ok; id, ok = seek(id) {
			// The read serves only to record an unreadable entry in t.damaged.
			t.get(id, headOnly)
		}
		if len(t.damaged) > 0 {
			holder = &journal.Claim{Key: key, Run: t.damaged[0].ID, Started: true}
		}
	})
	return holder
}

// countKey counts the key of e, if it has one, as e enters the queue (+1) or leaves it (-1). s.mu is held.
func (s *Store) countKey(e *Entry, change int) {
	var key journal.Hash
	switch {
	case e.Claim != nil:
		key = e.Claim.Key
	case e.Record != nil && e.HasKey():
		key = e.Record.Key
	default:
		return
	}
	if s.unwrittenKeys == nil {
		s.unwrittenKeys = make(map[journal.Hash]int)
	}
	if s.unwrittenKeys[key] += change; s.unwrittenKeys[key] == 0 {
		delete(s.unwrittenKeys, key)
	}
}

// IsShortOfKeyRoom reports whether the entries that wait in memory could change what [Store.AdmitsKey] says, which counts
// only the keys in the file.
func (s *Store) IsShortOfKeyRoom() bool {
	f := s.file.Load()
	if f == nil {
		return true
	}
	s.mu.Lock()
	waiting := int64(s.queuedBytes)
	s.mu.Unlock()
	all := waiting + f.snapshot().Bytes[keyed]
	return !HasRoomForKey(s.limit(f), all, all)
}
