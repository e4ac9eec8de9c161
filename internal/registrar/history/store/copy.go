package store

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// This file serves the comparison of two stores.

// A Change says that a store has that version of an entry.
type Change struct {
	_       struct{} `cbor:",toarray"`
	ID      identity.UUID
	Version uint32
}

// Versions returns the ids above after with their versions, in order and at most limit. It leaves out what is not on
// disk yet, and fails if file is no longer the id of the store's file.
func (s *Store) Versions(file, after identity.UUID, limit int) (page []Change, err error) {
	from := successor(after)
	err = s.readFile(file, func(t *txn) {
		c := t.Bucket(bucketEntries).Cursor()
		for k, v := c.Seek(from[:]); k != nil && len(page) < limit; k, v = c.Next() {
			page = append(page, Change{ID: identity.UUID(k), Version: headerOf(v).version})
		}
		// The count of reads decides when mapped pages are released.
		t.reads += len(page)
	})
	return page, err
}

// Has reports whether s has that version of an entry or a later one, without damage.
func (s *Store) Has(id identity.UUID, version uint32) bool {
	if e := s.inMemory(id); e != nil && e.Version() >= version {
		return true
	}
	return s.versionOnDisk(id) >= version && !s.missing.has(id)
}

// versionOnDisk returns the version of an entry in the file, or zero.
func (s *Store) versionOnDisk(id identity.UUID) (version uint32) {
	s.file.Load().view(func(t *txn) { version = t.header(id).version })
	return version
}

// Copies returns the entries that another store may take for the first n of ids, and the ids among these whose entries
// are damaged or were dropped. It stops after about size bytes. A run whose body (arguments, result and output) is
// damaged is left out, unless it is from the queue: then the other store needs its state, or it could run twice.
func (s *Store) Copies(ids []identity.UUID, size int) (entries []*Entry, damaged []identity.UUID, n int) {
	for ; n < len(ids) && size > 0; n++ {
		e := s.Get(ids[n])
		if s.missing.has(ids[n]) {
			damaged = append(damaged, ids[n])
		}
		if e == nil || e.hasDamagedBody && !e.Record.Run.Stored { // Stored says that it was queued at the registrars.
			continue
		}
		// Source says whether the run's node reported it in full or only listed it, and a report has the higher
		// version. Lowering it lets an intact copy of the report replace this one.
		if e.hasDamagedBody && e.Source == FromReport {
			e = new(*e)
			e.Source = FromList
		}
		entries = append(entries, e)
		size -= e.Size()
	}
	return entries, damaged, n
}

// Valid removes what is no entry from a list that has just been decoded, and upgrades the rest.
func Valid(entries []*Entry) []*Entry {
	entries = slices.DeleteFunc(entries, func(e *Entry) bool { return e == nil || !e.IsValid() })
	for _, e := range entries {
		e.Upgrade()
	}
	return entries
}

// Replace makes the entries with ids equal to the leader's copies, even where the local version is higher. If the
// leader has no entry for an id, a local one that never expires, such as an open run, is removed. Others are left to
// expire.
func (s *Store) Replace(ctx context.Context, ids []identity.UUID, entries []*Entry) error {
	// The entries are first merged as usual, and then this function runs in the writer's transaction.
	return s.writeAndApply(ctx, entries, func(t *txn) (err error) {
		copied := make(map[identity.UUID]bool)
		for _, e := range entries {
			id := e.ID()
			copied[id] = true
			// The merge kept the local version, so that must be removed before the leader's can be written. A removal
			// does not need the arguments, result and output, which headOnly skips.
			if t.header(id).version != e.Version() {
				removal := t.remove(id, t.load(id, headOnly))
				_, write := t.put(e)
				err = cmp.Or(err, removal, write)
			}
		}
		for _, id := range slices.DeleteFunc(slices.Clone(ids), func(id identity.UUID) bool { return copied[id] }) {
			if old := t.load(id, headOnly); old != nil && old.IsPinned() {
				err = cmp.Or(err, t.remove(id, old))
			}
		}
		return err
	})
}

// Copied records a finished copy of another store whose history goes back by reach, so that this store covers that
// period too. isWhole says that the source lacks nothing, which clears the losses from a damaged file or log.
func (s *Store) Copied(ctx context.Context, reach time.Duration, isWhole bool) error {
	return s.writeAndApply(ctx, nil, func(t *txn) error {
		// Since is where the history begins. The file's clock stands still while the registrar is down, but reach
		// includes short downtimes. Clock.ago corrects for that.
		t.state.Since = min(t.state.Since, t.state.Clock.ago(reach))
		if isWhole {
			t.state.SetAside = 0
			t.state.LostCommits = 0
		}
		return nil
	})
}
