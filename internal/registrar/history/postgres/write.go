package postgres

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits and intervals of writing.
const (
	maxWaiting = 24 << 20 // Bytes of entries that wait in memory. Further ones are refused.
	maxEvents  = 12 << 20 // Beyond that many, events are dropped.
	maxRoutine = 2 << 20  // Beyond that many, routine ends are left out.
	maxWaiters = 1 << 16  // How many callers wait for their entries. Further ones are refused.
	maxWrites  = 512      // Entries of one statement.
	maxBytes   = 4 << 20  // Their bytes.
	// maxDeclared is how many runs one statement declares lost. It also has their arguments.
	maxDeclared = 64
	// slowRound is from when a round may have waited for a commit of another registrar, which has then given up.
	slowRound = time.Second
	// gatherTime is the longest that a write waits for others, unless it is urgent. Each registrar gets each report, and
	// waits for another time. So mostly one of them writes it, and the others find it there.
	gatherTime = 40 * time.Millisecond
)

// A round is what the writer writes at once.
type round struct {
	entries batch
	size    int
	lost    map[identity.UUID]func(*store.Entry) // For open runs that nodes have reported.
	done    []func(error)
}

func newRound() *round {
	return &round{entries: make(batch), lost: make(map[identity.UUID]func(*store.Entry))}
}

// A buffer has the entries that wait for the database (P3).
type buffer struct {
	wake  chan struct{} // Signals that something waits.
	hurry chan struct{} // Signals that it is urgent.

	mu        sync.Mutex // Guards what follows.
	next      *round
	writing   int // The size of the round that is being written.
	dropped   uint64
	refusedAt time.Time // When a run last found no room.
}

func (b *buffer) init() {
	b.wake = make(chan struct{}, 1)
	b.hurry = make(chan struct{}, 1)
	b.next = newRound()
}

// add adds entries, and reports whether all had room. Otherwise it does not keep done.
func (b *buffer) add(entries []*store.Entry, lost func(*store.Entry), done func(error)) (fits bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.next
	fits = len(r.done) < maxWaiters
	for _, e := range entries {
		switch size := r.size + b.writing; {
		case done == nil && e.Event != nil && e.Event.IsRoutineEnd() && size >= maxRoutine:
		case size >= maxWaiting || e.Event != nil && size >= maxEvents:
			fits = false
			if done == nil { // Otherwise the caller is told.
				b.dropped++
			}
			if e.Record != nil {
				b.refusedAt = time.Now()
			}
		default:
			r.size += r.entries.add(e)
			if lost != nil && e.IsOpen() {
				r.lost[e.ID()] = lost
			}
		}
	}
	if fits && done != nil {
		r.done = append(r.done, done)
	}
	return fits
}

// take returns all that waits.
func (b *buffer) take() *round {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.next
	b.next, b.writing = newRound(), r.size
	return r
}

// finish ends a round. The entries that it still has wait for the next.
func (b *buffer) finish(r *round) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.writing = 0
	if len(r.entries) == 0 {
		return
	}
	later := b.next
	b.next, r.done = r, later.done
	for id, e := range later.entries {
		r.size += r.entries.add(e)
		if later.lost[id] != nil {
			r.lost[id] = later.lost[id]
		}
	}
}

func (b *buffer) isEmpty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.next.size+b.writing == 0
}

func (b *buffer) droppedSoFar() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.dropped
}

// hasRefused reports whether a run has found no room so recently that its node may not have repeated it.
func (b *buffer) hasRefused() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.refusedAt.IsZero() && time.Since(b.refusedAt) < settleTime
}

// Put adds entries without waiting. Unless done is nil, it is called with nil once they are committed, or with an error.
// It must not block, and may never be called if the store closes. After an error, the entries may still be written.
func (s *Store) Put(entries []*store.Entry, done func(error)) {
	s.PutReport(entries, done != nil, nil, done)
}

// PutReport is Put that also calls lost, unless it is nil, for each open run among entries that was declared lost.
// Without isQuick, the entries first wait a moment for others.
func (s *Store) PutReport(entries []*store.Entry, isQuick bool, lost func(*store.Entry), done func(error)) {
	if !s.buffer.add(entries, lost, done) && done != nil {
		done(store.ErrBusy)
	}
	signal(s.buffer.wake)
	if isQuick {
		signal(s.buffer.hurry)
	}
}

// Write is [Store.Put] that waits until the entries, and all that were put before them, are committed.
func (s *Store) Write(ctx context.Context, entries []*store.Entry) error {
	done := make(chan error, 1)
	s.Put(entries, func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.life.Done():
		return errUnusable
	}
}

// Declare writes entries that declare runs lost, each only if its run still has its version in compared. It returns
// those that it has surely written. They never wait in the buffer, because they would replace whatever came meanwhile.
func (s *Store) Declare(ctx context.Context, lost []*store.Entry, compared map[identity.UUID]uint32) (written []*store.Entry, err error) {
	to := saver{db: s.readers, compared: compared}
	for some := range slices.Chunk(lost, maxDeclared) {
		err := s.read(ctx, func(ctx context.Context) error {
			rows, err := to.merge(ctx, some)
			if err != nil || len(rows) == 0 {
				return err
			}
			left, err := to.write(ctx, rows, some)
			if err != nil {
				return err
			}
			for _, r := range rows {
				if !slices.ContainsFunc(left, func(e *store.Entry) bool { return e.ID() == r.ID() }) {
					written = append(written, r.Entry)
				}
			}
			return nil
		})
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// write writes one round after the other, until the store closes.
func (s *Store) write() {
	var logged uint64 // How many dropped entries the log has.
	var loggedAt time.Time
	for {
		if dropped := s.buffer.droppedSoFar(); dropped > logged && time.Since(loggedAt) > time.Minute {
			// Log: The registrar's buffer is full, so `tandem explain` may lack these `count` events. Nodes repeat
			// their reports of runs.
			s.cfg.Logger.Warn("events are dropped, because the database does not take them", slog.Uint64("count", dropped-logged))
			logged, loggedAt = dropped, time.Now()
		}
		select {
		case <-s.buffer.wake:
			s.pause(gatherTime/8+rand.N(gatherTime*7/8), s.buffer.hurry)
		case <-s.closing:
			_ = s.flush() // Nodes repeat what was not confirmed.
			return
		}
		if s.flush() != nil {
			signal(s.health.wake)
			s.pause(retryPause, nil)
			signal(s.buffer.wake)
		}
	}
}

// pause waits for d, unless early gets a signal or the store closes.
func (s *Store) pause(d time.Duration, early <-chan struct{}) {
	select {
	case <-time.After(d):
	case <-early:
	case <-s.closing:
	}
}

// flush writes all that waits.
func (s *Store) flush() error {
	err := s.usable(s.life)
	r := s.buffer.take()
	if err == nil {
		err = s.writeRound(r)
		if s.life.Err() == nil {
			s.record(&s.health.unsaved, err)
		}
	}
	if err != nil {
		err = errUnusable
	}
	waiters := r.done
	s.buffer.finish(r)
	for _, done := range waiters {
		done(err)
	}
	return err
}

// writeRound removes the entries from r that it has written.
func (s *Store) writeRound(r *round) error {
	to := saver{db: s.own, declared: func(e *store.Entry) {
		if lost := r.lost[e.ID()]; lost != nil {
			lost(e)
		}
	}}
	began, wasDurable := time.Now(), s.isDurable
	s.isDurable = false
	for len(r.entries) > 0 {
		var some []*store.Entry
		size := 0
		for _, e := range r.entries {
			if some, size = append(some, e), size+e.Size(); len(some) == maxWrites || size >= maxBytes {
				break
			}
		}
		ctx, stop := context.WithTimeout(s.life, 2*s.cfg.Timeout)
		err := to.save(ctx, some)
		stop()
		if err != nil {
			return err
		}
		for _, e := range some {
			delete(r.entries, e.ID())
		}
		r.size -= size
	}
	if !wasDurable || time.Since(began) >= slowRound { // The round may have found its entries, and written nothing.
		ctx, stop := context.WithTimeout(s.life, 2*s.cfg.Timeout)
		defer stop()
		if err := awaitStandbys(ctx, s.own); err != nil {
			return err
		}
	}
	s.isDurable = true
	return nil
}
