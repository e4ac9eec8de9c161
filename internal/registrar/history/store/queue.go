package store

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// This file reads for the queue and for backups. These reads fail if the file does, because a missing run could run twice.

// Limit returns how many bytes the file may use.
func (s *Store) Limit() int64 {
	if f := s.file.Load(); f != nil {
		return s.limit(f)
	}
	return s.limit(&file{temporary: s.cfg.Dir == ""})
}

// QueueShare returns how many bytes of a limit the queue may use.
func QueueShare(limit int64) int64 { return limit / 4 * 3 }

// IsUnbegun reports whether e is a run from the queue of the store that no node is known to have begun.
func (e *Entry) IsUnbegun() bool {
	return e.Record != nil && e.Record.Run.Stored && e.Record.Run.State == journal.RunQueued
}

// Held returns the run e on hold.
func (e *Entry) Held() *Entry {
	held := *e
	held.Restored = true
	return &held
}

// WithoutSpent returns e without what the queue no longer needs: the request of a run that has begun or ended, and the
// data of a released note.
func (e *Entry) WithoutSpent() *Entry {
	switch {
	case e.Waiting != nil && (e.Record == nil || e.Record.Run.State != journal.RunQueued):
		lean := *e
		lean.Waiting = nil
		return &lean
	case e.Note != nil && e.Released:
		return e.withoutData()
	}
	return e
}

// withoutData returns the note e without its data.
func (e *Entry) withoutData() *Entry {
	lean, n := *e, *e.Note
	lean.Note, n.Data = &n, nil
	return &lean
}

// read reads the file with that id.
func (s *Store) read(id identity.UUID, read func(*txn)) error {
	f := s.file.Load()
	if f != nil && f.id != id {
		return ErrOtherFile
	}
	return f.read(read)
}

// Lookup returns the entry for each id, or nil, from the file with that id.
func (s *Store) Lookup(file identity.UUID, ids []identity.UUID, whole bool) ([]*Entry, error) {
	found := make([]*Entry, len(ids))
	s.mu.Lock()
	for i, id := range ids {
		found[i] = s.waiting[id].merged
	}
	s.mu.Unlock()
	err := s.read(file, func(t *txn) {
		for i, id := range ids {
			found[i] = Merge(t.get(id, whole), found[i])
			if !whole {
				found[i] = found[i].withoutBody()
			}
		}
	})
	return found, err
}

// openPage is how many entries one transaction of a long read takes.
const openPage = 1024

// Unsettled calls yield for each open run without its body, and for each note that is not released. Parts come without
// their data. file is as for [Store.Lookup]. No transaction is open while yield runs.
func (s *Store) Unsettled(ctx context.Context, file identity.UUID, yield func(*Entry)) error {
	err := s.walk(file, []keyword{hashed(byState, journal.RunQueued), hashed(byState, journal.RunRunning)}, func(ids []identity.UUID) error {
		entries, err := s.Lookup(file, ids, false)
		for _, e := range entries {
			if err == nil && e != nil && e.IsOpen() {
				yield(e)
			}
		}
		return cmp.Or(err, context.Cause(ctx))
	})
	if err != nil {
		return err
	}
	return s.each(ctx, file, byNote, func(e *Entry) error {
		if e.Note == nil || !e.IsPinned() {
			return nil
		}
		if e.Note.Kind == NotePart {
			e = e.withoutData()
		}
		yield(e)
		return nil
	})
}

// Queued calls visit with ids that include those of all queued runs, some at a time, until it fails.
func (s *Store) Queued(visit func([]identity.UUID) error) error {
	return s.walk(s.File(), []keyword{hashed(byState, journal.RunQueued)}, visit)
}

// Hold puts those of the runs on hold that have not begun, and returns their number. The file must not be in a group.
func (s *Store) Hold(ctx context.Context, ids []identity.UUID) (n int, err error) {
	for len(ids) > 0 && err == nil {
		entries, _, read := s.Copies(ids, maxBytes)
		ids = ids[read:]
		var held []*Entry
		for _, e := range entries {
			if e.IsUnbegun() && !e.Restored {
				held = append(held, e.Held())
			}
		}
		n += len(held)
		err = s.Write(ctx, held)
	}
	return n, err
}

// HasUnbegun reports whether the file may have a run of the queue that has not begun.
func (s *Store) HasUnbegun() bool {
	return s.mayHave(journal.RunQueued, (*Entry).IsUnbegun)
}

// mayHave reports whether the file or its log may have a run in one of states for which is returns true.
func (s *Store) mayHave(states string, is func(*Entry) bool) bool {
	file := s.File()
	isLogged := slices.ContainsFunc(s.Log().unapplied(), is)
	_, isFound := s.Runs(journal.RunQuery{States: states}, is) // The limit is zero, so any run is one more.
	isUnread := file == identity.UUID{} || file != s.File()    // There is no file, or it was replaced during the search.
	return isLogged || isFound || isUnread
}

// each calls yield for each whole entry indexed under a keyword, and for all entries still in memory, which yield must
// filter. It reads one at a time, because entries may be large.
func (s *Store) each(ctx context.Context, file identity.UUID, of keyword, yield func(*Entry) error) error {
	return s.walk(file, []keyword{of}, func(ids []identity.UUID) error {
		for one := range slices.Chunk(ids, 1) {
			found, err := s.Lookup(file, one, true)
			if err == nil && found[0] != nil {
				err = yield(found[0])
			}
			if err != nil || ctx.Err() != nil {
				return cmp.Or(err, context.Cause(ctx))
			}
		}
		return nil
	})
}

// walk calls visit with the ids that have one of the keywords, in order and some at a time, up to the one that was the
// newest when it began. Then it visits the other ids that were in memory, whatever their keywords.
func (s *Store) walk(file identity.UUID, keywords []keyword, visit func([]identity.UUID) error) error {
	waiting := s.unwritten()
	var from, last identity.UUID
	err := s.read(file, func(t *txn) { last, _ = t.seeker(everything)(newest) })
	for err == nil {
		var ids []identity.UUID
		err = s.read(file, func(t *txn) {
			for _, of := range keywords {
				ids = append(ids, t.idsOf(of, from, last)...)
			}
		})
		if err != nil {
			return err
		}
		if len(ids) == 0 {
			return visit(slices.Collect(maps.Keys(waiting)))
		}
		slices.SortFunc(ids, func(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) })
		ids = ids[:min(len(ids), openPage)]
		from = successor(ids[len(ids)-1])
		for _, id := range ids {
			delete(waiting, id)
		}
		err = visit(ids)
	}
	return err
}

// idsOf returns a page of the ids of a keyword, from first to last.
func (t *txn) idsOf(of keyword, first, last identity.UUID) (ids []identity.UUID) {
	c, end := t.index(of).Cursor(), row(of, last)
	for k, _ := c.Seek(row(of, first)); k != nil && bytes.Compare(k, end) <= 0 && len(ids) < openPage; k, _ = c.Next() {
		ids = append(ids, identity.UUID(k[len(of):]))
	}
	t.reads += len(ids) / 16 // Rows are next to each other, so they map fewer pages than single reads.
	return ids
}
