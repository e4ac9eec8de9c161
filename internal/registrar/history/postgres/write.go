package postgres

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits and intervals of writing.
const (
	maxWaiting = 24 << 20 // Bytes of entries that wait in memory. Further ones are refused.
	maxWrites  = 512      // Entries of one statement.
	maxBytes   = 4 << 20  // Their bytes.
	// slowRound is from when a round may have waited for a commit of another registrar, which has then given up.
	slowRound = time.Second
	// gatherTime is the longest that a write waits for others, unless it is urgent. Each registrar gets each event, and
	// waits for another time. So mostly one of them writes it, and the others find it there.
	gatherTime = 40 * time.Millisecond
)

// Put adds entries without waiting. Unless done is nil, it is called with nil once they are committed, or with an
// error. It must not block, and may never be called if the store closes. After an error, the entries may still be
// written.
func (s *Store) Put(entries []*store.Entry, done func(error)) {
	s.outbox.Put(entries, done != nil, done)
}

// Write adds entries, and waits until they and all earlier ones are committed.
func (s *Store) Write(ctx context.Context, entries []*store.Entry) error {
	return s.outbox.Await(ctx, entries)
}

// write flushes the outbox until the store closes, and retries after failures. Unless a write is urgent, it first waits
// for a random time: all registrars get the same events, so usually one writes them and the others find them stored.
func (s *Store) write() {
	var logged uint64 // How many dropped entries the log has.
	var loggedAt time.Time
	for {
		if dropped := s.outbox.Usage().Dropped; dropped > logged && time.Since(loggedAt) > time.Minute {
			// Log: The registrar's buffer is full, so `tandem explain` may lack these `count` events.
			s.cfg.Logger.Warn("events are dropped, because the database does not take them", slog.Uint64("count", dropped-logged))
			logged, loggedAt = dropped, time.Now()
		}
		select {
		case <-s.outbox.Wake:
			s.pause(gatherTime/8+rand.N(gatherTime*7/8), s.outbox.Urgent)
		case <-s.closing:
			// A failure is ignored, because nobody has been told that these entries are stored.
			_ = s.flush()
			return
		}
		if s.flush() != nil {
			chans.Signal(s.health.checkNow)
			s.pause(retryPause, nil)
			// The entries are still in the outbox, so the next iteration must not wait for new ones.
			chans.Signal(s.outbox.Wake)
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

// flush writes the outbox, and passes the result to the callers that wait. They get only a general error, which is safe
// for clients; the status has the details.
func (s *Store) flush() error {
	// No write is tried if the store is closed, or the last health check of the database failed.
	err := s.checkUsable(s.life)
	entries, finish := s.outbox.Round()
	if err == nil {
		err = s.writeRound(entries)
		// Record for the status whether writes work. A write that Close aborted says nothing about the database.
		if s.life.Err() == nil {
			s.recordOutage(&s.health.writeErr, err)
		}
	}
	if err != nil {
		err = errUnusable
	}
	finish(err)
	return err
}

// writeRound writes entries in chunks, and removes them from the outbox. If the previous call failed or this one is
// slow, it also waits for the synchronous standbys. In both cases, an interrupted commit may have left entries on the
// primary alone, where they look stored although a failover would lose them.
func (s *Store) writeRound(entries []*store.Entry) error {
	to := saver{db: s.background, onEnd: s.cfg.OnEnd}
	began, wasDurable := time.Now(), s.isDurable
	s.isDurable = false
	for len(entries) > 0 {
		n := 0
		for size := 0; n < min(len(entries), maxWrites) && size < maxBytes; n++ {
			size += entries[n].Size()
		}
		// cfg.Timeout is the limit for a read. A write, which may also wait for locks and standbys, gets twice that.
		ctx, stop := context.WithTimeout(s.life, 2*s.cfg.Timeout)
		err := to.save(ctx, entries[:n])
		stop()
		if err != nil {
			return err
		}
		s.outbox.Remove(entries[:n])
		entries = entries[n:]
	}
	// A slow round may have waited for another registrar's interrupted commit. If it then found its entries stored, it
	// wrote nothing, and so did not wait for the standbys itself.
	if !wasDurable || time.Since(began) >= slowRound {
		ctx, stop := context.WithTimeout(s.life, 2*s.cfg.Timeout)
		defer stop()
		if err := awaitStandbys(ctx, s.background); err != nil {
			return err
		}
	}
	s.isDurable = true
	return nil
}
