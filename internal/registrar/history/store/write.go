package store

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/finding"
)

// Limits and intervals of writing.
const (
	maxWaiting  = 24 << 20    // Bytes of entries that stay in memory after a write has failed. Older ones are dropped.
	maxQueued   = 36 << 20    // Beyond that many, Put drops new ones.
	maxRoutine  = 2 << 20     // Beyond that many, it leaves out routine ends.
	maxBytes    = 4 << 20     // Of the entries in one transaction.
	maxWrites   = 512         // Entries in one step of a task.
	retryPause  = time.Second // After a write has failed.
	expireEvery = time.Minute
)

// Errors of writing.
var (
	ErrBusy      = errors.New("the disk does not keep up with the history") // Too many entries wait for it.
	ErrNotSaved  = errors.New("the history cannot be written")
	ErrOtherFile = errors.New("the history has begun anew") // The file was damaged.
)

// A write is an element of the queue: an entry, or else the last three fields, of which each may be zero.
type write struct {
	entry     *Entry
	isStaged  bool
	isOwn     bool // No other registrar counts the entry if it ends a run.
	apply     func(*txn) error
	done      chan<- error // Gets one result: when this write is on disk, or when writing has failed.
	overtakes bool         // Staged entries before it may reach the disk later. All other writes keep their order.
}

// Put adds entries without waiting. While the file cannot be written, the latest ones stay in memory.
func (s *Store) Put(entries []*Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range entries {
		old := s.unwrittenByID[e.ID()].merged
		merged := Merge(old, e)
		// e adds nothing to the unwritten entry with its id.
		if merged == old {
			continue
		}
		// With a backlog, skip events about ends that nobody asked for, such as that of an idle actor. There may be
		// millions, and they must not displace other entries.
		if s.queuedBytes >= maxRoutine && e.IsRoutine() {
			continue
		}
		if s.queuedBytes >= maxQueued {
			s.noteDropped(e)
		} else {
			// Queue the merged entry, because an earlier write for this id may be dropped if the disk fails.
			s.push(write{entry: merged, isOwn: true})
		}
	}
	chans.Signal(s.wake)
}

// Write waits until entries are on disk, and all that came before them. After an error, they may still be written.
func (s *Store) Write(ctx context.Context, entries []*Entry) error {
	return s.writeAndApply(ctx, entries, nil)
}

// writeAndApply queues entries and then apply, which may be nil, and waits until both are on disk.
func (s *Store) writeAndApply(ctx context.Context, entries []*Entry, apply func(*txn) error) error {
	return s.awaitWrite(ctx, entries, write{apply: apply})
}

// awaitWrite queues entries and then last, which has no entry, and waits until these and all earlier writes are on
// disk. If last.overtakes is set, it does not wait for earlier entries that are in no hurry, for example because the
// Raft log has them too. The end of ctx ends only the wait.
func (s *Store) awaitWrite(ctx context.Context, entries []*Entry, last write) error {
	done := make(chan error, 1)
	last.done = done
	s.enqueue(entries, last)
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// enqueue queues entries and wakes the writer. They are followed by last, a write without an entry, whose channel done
// gets the result unless it is nil. While writes are failing, enqueue queues nothing, and sends that failure at once.
func (s *Store) enqueue(entries []*Entry, last write) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure != nil {
		chans.TrySend(last.done, s.failure)
		return
	}
	for _, e := range entries {
		// push also makes the entry visible to readers.
		s.push(write{entry: e})
	}
	s.queue = append(s.queue, last)
	chans.Signal(s.wake)
}

// stageThrottled queues one entry of a bulk import. The entry is staged: it causes no write by itself, and is not
// dropped if the disk fails. To bound memory, it flushes the queue whenever that holds a quarter of a transaction's
// limit.
func (s *Store) stageThrottled(ctx context.Context, e *Entry) error {
	s.mu.Lock()
	s.push(write{entry: e, isStaged: true})
	isFull := s.queuedBytes >= maxBytes/4
	s.mu.Unlock()
	if isFull {
		return s.Write(ctx, nil)
	}
	return nil
}

// push queues the write of an entry. It also merges the entry into the unwritten state of its id, which readers see at
// once. As on disk, that state omits data that has served its purpose, such as the request of a run that no longer
// waits. s.mu is held.
func (s *Store) push(w write) {
	id := w.entry.ID()
	old := s.unwrittenByID[id]
	s.unwrittenByID[id] = unwrittenEntry{Merge(old.merged, w.entry.WithoutSpent()), old.writes + 1}
	s.queuedBytes += w.entry.Size()
	s.countKey(w.entry, +1)
	s.queue = append(s.queue, w)
}

// finish accounts for a write that leaves the queue with the result err. A write without an entry notifies its caller.
// An entry stays visible in memory until the last write for its id leaves, and counts as dropped after an error. s.mu
// is held.
func (s *Store) finish(w write, err error) {
	if w.entry == nil {
		chans.TrySend(w.done, err)
		return
	}
	s.queuedBytes -= w.entry.Size()
	s.countKey(w.entry, -1)
	id := w.entry.ID()
	if old := s.unwrittenByID[id]; old.writes > 1 {
		s.unwrittenByID[id] = unwrittenEntry{old.merged, old.writes - 1}
	} else {
		delete(s.unwrittenByID, id)
	}
	if err == nil {
		// The write may repair an entry that was damaged or dropped earlier.
		s.missing.written(w.entry)
	} else {
		s.noteDropped(w.entry)
	}
}

// noteDropped records that e will never be written, so that it is reported as lost and can be copied back. Nothing is
// lost if the file has that version or a later one. s.mu is held.
func (s *Store) noteDropped(e *Entry) {
	if s.versionOnDisk(e.ID()) < e.Version() {
		s.dropped++
		// false says that the entry is not damaged.
		s.missing.add(e.ID(), e.Version(), false)
	}
}

// run writes the queue and does the maintenance, until ctx is done and the queue is empty or cannot be written.
func (s *Store) run(ctx context.Context) {
	tasks := new(maintenance)
	defer tasks.stop()
	for {
		// Tests simulate a slow disk with this hook.
		if s.cfg.BeforeWrite != nil {
			s.cfg.BeforeWrite()
		}
		f, err := s.usableFile()
		wrote, isBusy := false, false
		if err == nil {
			wrote, err = s.commit(f)
		}
		// Maintenance also runs after a failed write, because it can free space. It passes that error on.
		if f != nil && ctx.Err() == nil {
			isBusy, err = s.stepMaintenance(ctx, f, tasks, err)
		}
		s.recordWriteResult(err)
		if ctx.Err() != nil && (err != nil || !wrote) {
			return
		}
		if isBusy { // Maintenance has more to do.
			continue
		}
		if err != nil {
			_ = sleep.For(ctx, retryPause) // The next round is the last if ctx is done.
		} else if !wrote {
			tasks.await(ctx, s.wake)
		}
	}
}

// due returns the range of s.queue for the next transaction. s.mu is held.
//
// Entries marked isStaged are in no hurry, for example because the Raft log has them too, so they wait for the next
// ordinary write. A write marked overtakes only extends that log, and goes alone, ahead of them.
func (s *Store) due(f *file) (from, to int) {
	if s.failure == nil { // After a failure, all entries are due, in their order.
		first := slices.IndexFunc(s.queue, func(w write) bool { return !w.isStaged })
		if first < 0 {
			return 0, 0
		}
		if s.queue[first].overtakes {
			return first, first + 1
		}
	}
	// A transaction needs new pages before it frees old ones, so it may take only a small part of the size limit.
	for size, most := 0, int(min(s.limit(f)/32, maxBytes)); to < len(s.queue) && size < most; to++ {
		if e := s.queue[to].entry; e != nil {
			size += e.Size()
		}
	}
	return 0, to
}

// commit writes the next part of the queue in one transaction, and reports whether there was any. After a failure, the
// writes stay queued.
func (s *Store) commit(f *file) (wrote bool, err error) {
	s.mu.Lock()
	// The range is limited in size, and is empty if all queued writes can wait.
	from, to := s.due(f)
	// The slice stays valid without the lock: others only append, and only this goroutine removes writes.
	writes := s.queue[from:to]
	s.mu.Unlock()
	if len(writes) == 0 {
		return false, s.probeFailedDisk(f)
	}
	var ends []*Entry
	err = f.update(func(t *txn) error {
		result := t.apply(writes)
		ends = t.ends
		return result
	})
	if err != nil {
		return false, err
	}
	s.reportEnds(f, ends)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range writes {
		s.finish(w, nil)
	}
	s.queue = slices.Delete(s.queue, from, to)
	return true, nil
}

// reportEnds passes the runs that f has just stored as ended to [Config].OnEnd. A temporary file starts empty, and nodes then
// report the runs again that the previous process has counted.
func (s *Store) reportEnds(f *file, ends []*Entry) {
	for _, e := range ends {
		r := &e.Record.Run
		isRepeat := f.temporary && !r.Ended.IsZero() && r.Ended.Before(s.opened)
		if s.cfg.OnEnd != nil && !isRepeat {
			s.cfg.OnEnd(r)
		}
	}
}

// probeFailedDisk commits an empty transaction if the last write has met a failed or read-only disk. Otherwise a round
// without writes would count as a recovery.
func (s *Store) probeFailedDisk(f *file) error {
	if err := s.Failure(); !errors.Is(err, syscall.EIO) && !errors.Is(err, syscall.EROFS) {
		return nil
	}
	return f.update(func(*txn) error { return nil })
}

// apply carries out writes in order. It returns errUnchanged if none changed anything, so that the commit can be
// skipped.
func (t *txn) apply(writes []write) error {
	result := errUnchanged
	isSuperseded := superseded(writes)
	for i, w := range writes {
		if isSuperseded[i] {
			continue
		}
		// A function always counts as a change. A write with neither entry nor function only waits for earlier ones.
		changed, err := w.apply != nil, error(nil)
		ownEnds := len(t.ends)
		if w.entry != nil {
			changed, err = t.put(w.entry)
		} else if w.apply != nil {
			err = w.apply(t)
		}
		if err != nil {
			return err
		}
		if !w.isOwn {
			t.ends = t.ends[:ownEnds]
		}
		if changed {
			result = nil
		}
	}
	return result
}

// superseded reports for each write of a transaction whether a later one makes it unnecessary. A short run is queued,
// assigned and ended between two transactions, and only its end needs to be encoded and indexed.
func superseded(writes []write) []bool {
	is := make([]bool, len(writes))
	latest := make(map[identity.UUID]int)
	for i, w := range writes {
		if !w.isStaged { // It may read what is before it.
			clear(latest)
			continue
		}
		id := w.entry.ID()
		if earlier, ok := latest[id]; ok {
			is[earlier] = w.entry.supersedes(writes[earlier].entry)
		}
		latest[id] = i
	}
	return is
}

// supersedes reports whether storing e alone gives the same entry as storing earlier first, whatever the file has.
// Registrars divide the log into different transactions, and must still agree.
func (e *Entry) supersedes(earlier *Entry) bool {
	if e.Age != 0 || Merge(earlier, e) != e {
		return false
	}
	if !earlier.IsUnbegun() {
		return earlier.Note != nil
	}
	// Partial records and lost runs inherit from the entry that they replace.
	r := &e.Record.Run
	return e.Source == FromReport && r.State != journal.RunLost && r.Moves > earlier.Record.Run.Moves
}

// notSaved returns ErrNotSaved for a write that has failed with err.
func notSaved(err error) error {
	text := err.Error() // Only the last part names no path, and bbolt wraps none of its errors.
	cause := strings.TrimSpace(text[strings.LastIndex(text, ":")+1:])
	return finding.Finding{Code: finding.Unwritten, Cause: cause}.Errorf("%w: %w", ErrNotSaved, err)
}

// recordWriteResult records the result of the last write, and logs when writing starts to fail or recovers.
func (s *Store) recordWriteResult(err error) {
	s.mu.Lock()
	if err != nil {
		err = notSaved(err)
		s.queue = slices.DeleteFunc(s.queue, func(w write) bool {
			// A write without an entry runs a function in the transaction, or waits for earlier writes. It leaves the
			// queue, so that its caller gets the error. Entries stay for a retry, but the oldest are dropped until the
			// rest fits into maxWaiting. isStaged marks entries that must never be dropped, such as those that the Raft
			// group has already committed.
			leaves := w.entry == nil || !w.isStaged && s.queuedBytes > maxWaiting
			if leaves {
				s.finish(w, err)
			}
			return leaves
		})
	}
	was := s.failure
	s.failure = err
	s.mu.Unlock()
	if err != nil && was == nil {
		// Log: The registrar works on, and keeps the latest records in memory. Check the space in `--state-dir`
		// (without one, in `$TMPDIR`), or the database that `error` names.
		s.cfg.Logger.Error("history is not saved", slog.Any("error", err))
	} else if err == nil && was != nil {
		// Log: The registrar can write its history again.
		s.cfg.Logger.Info("history is saved again")
	}
}
