package store

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file reads for the queue and for backups. These reads fail if the file does, because a missing run could run
// twice.

// Limit returns how many bytes the file may use. While no file is open, it returns the limit that one would have:
// without a directory, that of a temporary file.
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

// IsAssigned reports whether the dispatcher has given the run e to a node, which has not reported its begin.
func (e *Entry) IsAssigned() bool {
	r := &e.Record.Run
	isOnItsWay := e.Waiting != nil || r.To == r.Node
	return r.State == journal.RunQueued && r.Node != identity.NodeID{} && isOnItsWay
}

// Held returns the run e on hold.
func (e *Entry) Held() *Entry {
	held := *e
	held.Restored = true
	return &held
}

// WithoutSpent returns e without what the queue no longer needs: the request (Waiting) of a run that left the queue, or
// the data of a deleted (Released) note. Notes are what the queue stores besides runs, such as schedules. Entries are
// immutable, so it changes only a copy.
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

// readFile calls read in a read-only transaction. id is that of the file which the caller expects. If that file was
// replaced after damage, the error is [ErrOtherFile].
func (s *Store) readFile(id identity.UUID, read func(*txn)) error {
	f := s.file.Load()
	if f != nil && f.id != id {
		return ErrOtherFile
	}
	// f is nil while no file is open, for which f.read returns an error.
	return f.read(read)
}

// Lookup returns the entry for each id, or nil, including changes that are not on disk yet. Only with whole do runs
// have their bodies: arguments, result and output. Lookup fails if the history file with the id file was replaced after
// damage.
func (s *Store) Lookup(file identity.UUID, ids []identity.UUID, whole bool) ([]*Entry, error) {
	found := make([]*Entry, len(ids))
	// Read memory first, so that an entry which is written meanwhile is not missed.
	s.mu.Lock()
	for i, id := range ids {
		found[i] = s.unwrittenByID[id].merged
	}
	s.mu.Unlock()
	err := s.readFile(file, func(t *txn) {
		for i, id := range ids {
			found[i] = Merge(t.get(id, whole), found[i])
			if !whole {
				found[i] = found[i].withoutBody()
			}
		}
	})
	return found, err
}

// idsPerPage is how many entries one transaction of a long read takes.
const idsPerPage = 1024

// Unsettled calls yield for each unfinished run, without its arguments and output, each kept cancel, and each note that the queue
// still needs. Notes are what the queue stores besides runs, such as schedules. A damaged history file is replaced by
// one with a new id, so Unsettled fails unless the current one has the id file. No transaction is open while yield
// runs.
func (s *Store) Unsettled(ctx context.Context, file identity.UUID, yield func(*Entry)) error {
	err := s.walk(file, openKeywords(journal.RunQueued, journal.RunRunning), func(ids []identity.UUID) error {
		// false leaves out the arguments and the output.
		entries, err := s.Lookup(file, ids, false)
		for _, e := range entries {
			// The ids are only candidates, and a run may have ended meanwhile.
			if err == nil && e != nil && e.IsOpen() {
				yield(e)
			}
		}
		return cmp.Or(err, context.Cause(ctx))
	})
	if err != nil {
		return err
	}
	for node := range s.nodesOf(byCancel) {
		kept, _ := s.onNode(cancelKeyword(node), math.MaxInt32)
		for _, e := range kept {
			yield(e)
		}
	}
	return s.each(ctx, file, byNote, func(e *Entry) error {
		// Entries that are not on disk yet have no index, so all of them get here, not only notes. IsPinned rules out
		// deleted notes, and those that are just kept until they expire, such as the records of earlier attempts.
		if e.Note == nil || !e.IsPinned() {
			return nil
		}
		// A part is a piece of a large request, so its data would take much memory.
		if e.Note.Kind == NotePart {
			e = e.withoutData()
		}
		yield(e)
		return nil
	})
}

// Queued calls visit with ids that include those of all queued runs, some at a time, until it fails.
func (s *Store) Queued(visit func([]identity.UUID) error) error {
	return s.walk(s.File(), openKeywords(journal.RunQueued), visit)
}

// Hold puts the runs with these ids on hold if they are still queued, so that they wait for an operator to release
// them. It returns their number. The file must not be in a Raft group, because the writes bypass the log.
func (s *Store) Hold(ctx context.Context, ids []identity.UUID) (n int, err error) {
	for len(ids) > 0 && err == nil {
		// Read about maxBytes of entries at a time.
		entries, _, consumed := s.Copies(ids, maxBytes)
		ids = ids[consumed:]
		var held []*Entry
		for _, e := range entries {
			// Restored marks a run that is on hold already.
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

// HasWork reports whether the file may have a run in any state, or a schedule.
func (s *Store) HasWork(ctx context.Context) bool {
	hasSchedule := false
	err := s.Unsettled(ctx, s.File(), func(e *Entry) { hasSchedule = hasSchedule || e.Note != nil && e.Note.Kind == NoteSchedule })
	return err != nil || hasSchedule || s.mayHave("", func(e *Entry) bool { return e.Record != nil })
}

// mayHave reports whether the file, or the unapplied part of its Raft log, may have a run for which matches returns
// true. states narrows the search of the file, unless it is empty. If the file cannot be searched, the result is true.
func (s *Store) mayHave(states string, matches func(*Entry) bool) bool {
	file := s.File()
	isLogged := slices.ContainsFunc(s.Log().unapplied(), matches)
	// The runs themselves are not needed, so the query's limit is zero. The second result reports matches beyond it.
	_, isFound := s.Runs(journal.RunQuery{States: states}, matches)
	isUnread := file == identity.UUID{} || file != s.File() // There is no file, or it was replaced during the search.
	return isLogged || isFound || isUnread
}

// each calls yield for each entry indexed under a keyword, with the arguments and output of runs. It also passes all
// entries that still wait in memory, which yield must filter. It reads one at a time, because entries may be large. It
// fails if the history file with the id file was replaced after damage.
func (s *Store) each(ctx context.Context, file identity.UUID, of keyword, yield func(*Entry) error) error {
	return s.walk(file, []keyword{of}, func(ids []identity.UUID) error {
		for one := range slices.Chunk(ids, 1) {
			found, err := s.Lookup(file, one, true)
			// The entry is nil if it is damaged, or was removed meanwhile.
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

// walk calls visit with the ids indexed under any of the keywords, in ascending order and a page at a time. Entries
// that still wait in memory are not indexed, so their ids come last, whatever their keywords. walk fails if the history
// file with the id file was replaced after damage.
func (s *Store) walk(file identity.UUID, keywords []keyword, visit func([]identity.UUID) error) error {
	unwritten := s.unwritten()
	var from, last identity.UUID
	// Stop at the highest id that exists now, so that new entries cannot prolong the walk.
	err := s.readFile(file, func(t *txn) { last, _ = t.seeker(everything)(maxID) })
	for err == nil {
		var ids []identity.UUID
		err = s.readFile(file, func(t *txn) {
			for _, of := range keywords {
				ids = append(ids, t.idsOf(of, from, last)...)
			}
		})
		if err != nil {
			return err
		}
		if len(ids) == 0 {
			return visit(slices.Collect(maps.Keys(unwritten)))
		}
		slices.SortFunc(ids, func(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) })
		// Each keyword gave at most a page, so only the first page of their union is sure to have no gaps.
		ids = ids[:min(len(ids), idsPerPage)]
		from = successor(ids[len(ids)-1])
		for _, id := range ids {
			delete(unwritten, id)
		}
		err = visit(ids)
	}
	return err
}

// idsOf returns a page of the ids indexed under a keyword, from first to last inclusive. The key of an index row is the
// keyword followed by the id.
func (t *txn) idsOf(of keyword, first, last identity.UUID) (ids []identity.UUID) {
	c, end := t.index(of).Cursor(), indexRow(of, last)
	for k, _ := c.Seek(indexRow(of, first)); k != nil && bytes.Compare(k, end) <= 0 && len(ids) < idsPerPage; k, _ = c.Next() {
		ids = append(ids, identity.UUID(k[len(of):]))
	}
	// The file is memory-mapped, and its pages are released after a number of reads to limit memory use. Adjacent rows
	// share pages, so 16 count as one.
	t.reads += len(ids) / 16
	return ids
}
