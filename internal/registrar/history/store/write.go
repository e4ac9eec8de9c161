package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// Limits and intervals of writing.
const (
	maxWaiting  = 24 << 20    // Bytes of entries that wait in memory.
	maxRoutine  = 2 << 20     // Beyond that many, routine ends are left out.
	maxWrites   = 512         // Entries of one transaction.
	maxBytes    = 4 << 20     // Their bytes.
	retryPause  = time.Second // After a write has failed.
	expireEvery = time.Minute
)

// Errors of writing.
var (
	ErrBusy      = errors.New("the disk does not keep up with the history") // Too many entries wait for it.
	ErrNotSaved  = errors.New("the history cannot be written")
	ErrOtherFile = errors.New("the history has begun anew") // The file was damaged.
)

// A write is an element of the queue. Each of its fields may be nil.
type write struct {
	entry *Entry
	apply func(*txn) error
	done  func(error) // Is called once: when all up to here is on disk, or when writing has failed.
}

// Put adds entries without waiting. Unless done is nil, it is called with nil once they are on disk, or with an error.
// It must not block.
//
// While the file cannot be written, the entries displace the oldest ones in memory. If the file is only slow, Put
// refuses what does not fit, with [ErrBusy].
func (s *Store) Put(entries []*Entry, done func(error)) { s.enqueue(entries, write{done: done}) }

// enqueue adds entries to the queue, and last after them.
func (s *Store) enqueue(entries []*Entry, last write) {
	s.mu.Lock()
	if last.done == nil && s.size >= maxRoutine { // Routine ends must not hold up or displace the rest (S6).
		entries = slices.DeleteFunc(slices.Clone(entries), func(e *Entry) bool { return e.Event != nil && e.Event.IsRoutineEnd() })
	}
	err := s.failure
	if err == nil && s.size >= maxWaiting {
		for _, e := range entries {
			s.drop(e)
		}
		err, entries = ErrBusy, nil
	}
	for _, e := range entries {
		s.hold(e)
	}
	if err == nil && (last.done != nil || last.apply != nil) {
		s.queue = append(s.queue, last)
	}
	s.mu.Unlock()
	signal(s.wake)
	if err != nil && last.done != nil {
		last.done(err)
	}
}

// signal wakes the receiver of c without waiting.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// hold queues e, unless an entry that waits already says as much. s.mu is held.
func (s *Store) hold(e *Entry) {
	w := s.waiterOf(e.ID())
	merged := Merge(w.merged, e)
	if merged == w.merged {
		return
	}
	w.merged, w.writes = merged, w.writes+1
	// The last write of an id has all that waits, because an earlier one may be displaced.
	s.queue, s.size = append(s.queue, write{entry: merged}), s.size+merged.Size()
	for s.failure != nil && s.size > maxWaiting {
		s.drop(s.queue[0].entry) // After a failure, the queue has only entries.
		s.pop()
	}
}

// waiterOf returns the waiter for an id, which it adds if necessary. s.mu is held.
func (s *Store) waiterOf(id identity.UUID) *waiter {
	if s.waiting[id] == nil {
		s.waiting[id] = new(waiter)
	}
	return s.waiting[id]
}

// endWrite removes the waiter for an id after its last write. s.mu is held.
func (s *Store) endWrite(id identity.UUID) {
	if s.waiting[id].writes--; s.waiting[id].writes == 0 {
		delete(s.waiting, id)
	}
}

// drop notes that e will not be written. s.mu is held.
func (s *Store) drop(e *Entry) {
	s.dropped++
	s.missing.add(e.ID(), e.Version(), false)
}

// pop removes the first write of the queue. s.mu is held.
func (s *Store) pop() {
	if e := s.queue[0].entry; e != nil {
		s.size -= e.Size()
		s.endWrite(e.ID())
	}
	s.queue[0] = write{}
	s.queue = s.queue[1:]
}

// Write is [Store.Put] that waits until the entries are on disk.
func (s *Store) Write(ctx context.Context, entries []*Entry) error { return s.await(ctx, entries, nil) }

// await queues entries and then apply, which may be nil, and waits until both are on disk.
func (s *Store) await(ctx context.Context, entries []*Entry, apply func(*txn) error) error {
	done := make(chan error, 1)
	s.enqueue(entries, write{apply: apply, done: func(err error) { done <- err }})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// run writes the queue and does the chores, until ctx is done and the queue is empty or cannot be written.
func (s *Store) run(ctx context.Context) {
	c := newChores()
	defer c.stop()
	for {
		f, err := s.usableFile()
		more, isBusy := false, false
		if err == nil {
			more, err = s.commit(f)
		}
		if f != nil && ctx.Err() == nil {
			isBusy, err = s.tidy(ctx, f, c, err)
		}
		s.settle(err)
		switch {
		case ctx.Err() != nil && (err != nil || !more):
			return
		case isBusy:
		case err != nil:
			_ = sleep.For(ctx, retryPause) // The next round is the last if ctx is done.
		case !more:
			c.await(ctx, s.wake)
		}
	}
}

// commit writes the start of the queue in one transaction, and reports whether it had anything to write.
func (s *Store) commit(f *file) (wrote bool, err error) {
	s.mu.Lock()
	n := 0
	// A transaction must fit into the part of the limit that entries leave free.
	for size, most := 0, int(min(s.limit(f)/32, maxBytes)); n < min(len(s.queue), maxWrites) && size < most; n++ {
		if e := s.queue[n].entry; e != nil {
			size += e.Size()
		}
	}
	writes := slices.Concat(s.staged, s.queue[:n])
	staged := len(s.staged)
	dropped := s.dropped
	isFailing := s.failure != nil
	s.mu.Unlock()
	if len(writes) == 0 || n == 0 && !isFailing {
		return false, nil
	}
	if err := f.update(func(t *txn) error { return t.apply(writes) }); err != nil {
		return false, err
	}
	s.mu.Lock()
	if isFailing { // Newer entries may have displaced some of these.
		n -= int(min(s.dropped-dropped, uint64(n)))
	}
	for range n {
		s.pop()
	}
	for _, w := range s.staged[:staged] {
		s.endWrite(w.entry.ID())
	}
	s.staged = slices.Delete(s.staged, 0, staged)
	s.mu.Unlock()
	for _, w := range writes {
		if w.entry != nil {
			s.missing.written(w.entry)
		}
		if w.done != nil {
			w.done(nil)
		}
	}
	return true, nil
}

// apply carries out writes.
func (t *txn) apply(writes []write) error {
	result := errUnchanged
	for _, w := range writes {
		changed, err := w.apply != nil, error(nil)
		if w.entry != nil {
			changed, err = t.put(w.entry)
		} else if w.apply != nil {
			err = w.apply(t)
		}
		if err != nil {
			return err
		}
		if changed {
			result = nil
		}
	}
	return result
}

// settle records how the last write went, and logs a change. After a failure only entries stay in the queue, and those
// who wait for them get the error.
func (s *Store) settle(err error) {
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrNotSaved, err)
	}
	var failed []func(error)
	s.mu.Lock()
	was := s.failure
	s.failure = err
	if err != nil {
		s.queue = slices.DeleteFunc(s.queue, func(w write) bool {
			if w.done != nil {
				failed = append(failed, w.done)
			}
			return w.entry == nil
		})
	}
	s.mu.Unlock()
	for _, done := range failed {
		done(err)
	}
	if err != nil && was == nil {
		// Log: The registrar works on, and keeps the latest records in memory. Check the space in `--state-dir`
		// (without one, in `$TMPDIR`), or the database that `error` names.
		s.cfg.Logger.Error("history is not saved", slog.Any("error", err))
	} else if err == nil && was != nil {
		// Log: The registrar can write its history again.
		s.cfg.Logger.Info("history is saved again")
	}
}
