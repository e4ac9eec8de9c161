package store

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// This file reads for the queue. Unlike other reads, these fail if the file does, because a missing run could run twice.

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

// WithoutRequest returns e as lists have it. The result must not be stored.
func (e *Entry) WithoutRequest() *Entry {
	if e.Waiting == nil {
		return e
	}
	lean, w := *e, *e.Waiting
	lean.Waiting, w.Request = &w, nil
	return &lean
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
	if f == nil || f.id != id {
		return ErrOtherFile
	}
	return f.run(f.db.View, func(t *txn) error { read(t); return nil })
}

// Lookup returns the entry for each id, or nil, from the file with that id.
func (s *Store) Lookup(file identity.UUID, ids []identity.UUID, whole bool) ([]*Entry, error) {
	found := make([]*Entry, len(ids))
	s.mu.Lock()
	for i, id := range ids {
		if w := s.waiting[id]; w != nil {
			found[i] = w.merged
		}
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
	others := make(map[identity.UUID]bool) // The indexes may lack these.
	s.mu.Lock()
	for id, w := range s.waiting {
		if w.merged.Record != nil || w.merged.Note != nil {
			others[id] = true
		}
	}
	s.mu.Unlock()
	visit := func(ids []identity.UUID) error {
		entries, err := s.Lookup(file, ids, false)
		if err != nil {
			return err
		}
		for i, e := range entries {
			delete(others, ids[i])
			switch {
			case e == nil || !e.IsOpen() && (e.Note == nil || e.Released):
			case e.Note != nil && e.Note.Kind == NotePart:
				yield(e.withoutData())
			default:
				yield(e)
			}
		}
		return context.Cause(ctx)
	}
	err := s.eachPage(file, []term{hashed(byState, journal.RunQueued), hashed(byState, journal.RunRunning)}, openPage, visit)
	if err == nil {
		err = s.eachPage(file, []term{byNote}, 16, func(ids []identity.UUID) error { // Parts are large.
			if f := s.file.Load(); f != nil {
				defer f.release()
			}
			return visit(ids)
		})
	}
	for id := range others {
		if err == nil {
			err = visit([]identity.UUID{id})
		}
	}
	return err
}

// Queued calls visit with the ids of the queued runs of the file, some at a time and the oldest first, until it fails.
func (s *Store) Queued(visit func([]identity.UUID) error) error {
	return s.eachPage(s.File(), []term{hashed(byState, journal.RunQueued)}, openPage, visit)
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

// errFound ends a search.
var errFound = errors.New("found")

// HasUnbegun reports whether the file may have a run of the queue that has not begun.
func (s *Store) HasUnbegun() bool {
	return slices.ContainsFunc(s.Log().unapplied(), (*Entry).IsUnbegun) || s.Queued(func(ids []identity.UUID) error {
		for _, id := range ids {
			if e := s.Head(id); e != nil && e.IsUnbegun() {
				return errFound
			}
		}
		return nil
	}) != nil
}

// eachPage calls visit with the ids that have one of the terms, in order and at most size at a time.
func (s *Store) eachPage(file identity.UUID, terms []term, size int, visit func([]identity.UUID) error) error {
	for from := (identity.UUID{}); ; {
		var ids []identity.UUID
		err := s.read(file, func(t *txn) {
			for _, of := range terms {
				ids = append(ids, t.idsOf(of, from, size)...)
			}
		})
		if err != nil || len(ids) == 0 {
			return err
		}
		slices.SortFunc(ids, func(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) })
		ids = ids[:min(len(ids), size)]
		from = successor(ids[len(ids)-1])
		if err := visit(ids); err != nil {
			return err
		}
	}
}

// idsOf returns the first ids of a term that are not below from, at most limit.
func (t *txn) idsOf(of term, from identity.UUID, limit int) (ids []identity.UUID) {
	c, last := t.index(of).Cursor(), row(of, newest)
	for k, _ := c.Seek(row(of, from)); k != nil && bytes.Compare(k, last) < 0 && len(ids) < limit; k, _ = c.Next() {
		ids = append(ids, identity.UUID(k[len(of):]))
	}
	t.reads += len(ids) / 16
	return ids
}
