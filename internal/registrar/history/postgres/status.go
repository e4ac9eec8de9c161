package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Intervals of watching the database.
const (
	watchEvery = time.Second
	retryPause = 250 * time.Millisecond // After a failure.
	// settleTime is how long after an outage registrars and nodes may take to write what they have kept.
	settleTime = 5 * time.Second
	// strangerTime is how long gossip may take to tell of the registrar that has the term.
	strangerTime = 15 * time.Second
)

// Errors for clients, who are not told where the database is.
var (
	errUnusable  = errors.New("the database of the history cannot be used now; the status of the registrar says why")
	errUnsettled = errors.New("the database of the history has only just become usable")
)

// A health is what a store knows about its database.
type health struct {
	known chan struct{} // Closed after the first look.
	wake  chan struct{} // Asks for a look.
	turn  chan struct{} // Is full during a look, so that no earlier result replaces a later one.

	mu       sync.Mutex // Guards what follows.
	failure  error      // Of the last look.
	unsaved  error      // Of the last write.
	untidy   error      // Of the last round of tidying.
	unled    error      // Of the last try to begin a term.
	failedAt time.Time  // When a look or a write has last failed.
	summary  summary    // Of the last look that has worked.
	strange  time.Time  // Since when a registrar has had the term that is not in this cluster.
}

func (h *health) init() {
	h.known = make(chan struct{})
	h.wake = make(chan struct{}, 1)
	h.turn = make(chan struct{}, 1)
}

// A summary is what the database says about itself.
type summary struct {
	origin          string
	oldest          time.Time
	isTrimmed       bool
	isShort         bool
	bytes, keyBytes int64
	evictions       uint64
	dispatcher      identity.UUID // Zero without a term.
	name            string        // Of that registrar.
}

// watch looks at the database until the store closes.
func (s *Store) watch() {
	ticker := time.NewTicker(watchEvery)
	defer ticker.Stop()
	for isFirst := true; ; isFirst = false {
		err := s.check(s.life)
		if isFirst {
			close(s.health.known)
		}
		if sleep.For(s.life, retryPause) != nil {
			return
		}
		if err != nil { // The other sessions are probably as dead as this one.
			s.readers.Reset()
			s.own.Reset()
			continue
		}
		select {
		case <-ticker.C:
		case <-s.health.wake:
		case <-s.life.Done():
			return
		}
	}
}

// check looks at the database, and records the result.
func (s *Store) check(ctx context.Context) error {
	select {
	case s.health.turn <- struct{}{}:
		defer func() { <-s.health.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	sum, err := s.look(ctx)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	isStrange := sum.dispatcher != identity.UUID{} && sum.dispatcher != s.cfg.ID && !slices.Contains(s.cfg.Others(), sum.dispatcher)
	s.record(&s.health.failure, err)
	h := &s.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		h.summary = sum
	}
	h.strange = cmp.Or(h.strange, time.Now())
	if !isStrange {
		h.strange = time.Time{}
	}
	return err
}

// record sets one of the two failures of s.health, and logs a change.
func (s *Store) record(failure *error, err error) {
	h := &s.health
	h.mu.Lock()
	hadFailed := h.failure != nil || h.unsaved != nil
	*failure = s.cfg.Address.explain(err)
	if err != nil {
		h.failedAt = time.Now()
	}
	now := h.failure
	if now == nil {
		now = h.unsaved
	}
	h.mu.Unlock()
	if !hadFailed && now != nil {
		s.cfg.Logger.Error("history is not saved", slog.Any("error", now))
	} else if hadFailed && now == nil {
		s.cfg.Logger.Info("history is saved again")
	}
}

// note sets a failure of s.health that leaves the history usable.
func (s *Store) note(failure *error, err error) {
	s.health.mu.Lock()
	defer s.health.mu.Unlock()
	*failure = s.cfg.Address.explain(err)
}

// explain adds the name of the database to err, which may be nil. The result has one line.
func (a *Address) explain(err error) error {
	if err == nil {
		return nil
	}
	return &databaseError{a.String(), err}
}

// A databaseError is an error with the name of its database.
type databaseError struct {
	name  string
	cause error
}

func (e *databaseError) Error() string {
	if errors.Is(e.cause, context.DeadlineExceeded) {
		return "database " + e.name + " does not answer in time"
	}
	// The error of a connection has a line for each try, and most are the same.
	return "database " + e.name + ": " + strings.Join(slices.Compact(strings.Split(e.cause.Error(), "\n\t")), " ")
}

func (e *databaseError) Unwrap() error { return e.cause }

// Parts of statements about tandem_meta and tandem_term.
const (
	isTrimmed = `(coalesce(expired > since, false) OR evicted IS NOT NULL)`
	// The session of a registrar that was killed ends at once. That of a frozen one lasts.
	termIsHeld = `(renewed > clock_timestamp() - interval '2s' AND EXISTS (SELECT FROM pg_stat_get_activity(tandem_term.pid)))`
)

// look makes the database usable if necessary, and describes it.
func (s *Store) look(ctx context.Context) (sum summary, err error) {
	if err := migrate(ctx, s.own, s.cfg.Timeout); err != nil {
		return sum, err
	}
	ctx, stop := context.WithTimeout(ctx, s.cfg.Timeout)
	defer stop()
	if sum.origin, err = originOf(ctx, s.own); err != nil {
		return sum, err
	}
	const sql = `
		SELECT realm IS NOT DISTINCT FROM $1 AND origin IS NOT DISTINCT FROM $2 AND used,
			greatest(since, expired, evicted + interval '1ms'), ` + isTrimmed + `, coalesce(evicted > now() - $3::interval, false),
			bytes, key_bytes, evictions, CASE WHEN ` + termIsHeld + ` THEN registrar END, coalesce(name, '')
		FROM tandem_meta, tandem_term`
	var isAdopted bool
	var dispatcher *[16]byte
	err = s.own.QueryRow(ctx, sql, s.cfg.Realm, sum.origin, s.cfg.Age).
		Scan(&isAdopted, &sum.oldest, &sum.isTrimmed, &sum.isShort, &sum.bytes, &sum.keyBytes, &sum.evictions, &dispatcher, &sum.name)
	if dispatcher != nil {
		sum.dispatcher = *dispatcher
	}
	if err != nil || isAdopted {
		return sum, err
	}
	if err := joinRealm(ctx, s.own, s.cfg.Realm); err != nil {
		return sum, err
	}
	isHeld, err := adopt(ctx, s.own, sum.origin)
	if isHeld {
		// Log: The [database](postgresql.md) is a copy, or was filled from too few registrars. Cancel the runs that
		// have run, and then run `tandem queue release`.
		s.cfg.Logger.Warn("database may lack the latest changes, so its queued runs are on hold", slog.String("database", s.cfg.Address.String()))
	}
	return sum, err
}

// usable returns an error unless the last look has found the database usable. It waits for the first look.
func (s *Store) usable(ctx context.Context) error {
	select {
	case <-s.health.known:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	s.health.mu.Lock()
	defer s.health.mu.Unlock()
	return cmp.Or(s.life.Err(), s.health.failure)
}

// Origin tells databases apart. It is "" while the database cannot be used.
func (s *Store) Origin() string {
	s.health.mu.Lock()
	defer s.health.mu.Unlock()
	if s.health.failure != nil {
		return ""
	}
	return s.health.summary.origin
}

// Unsettled returns why registrars may still hold reports that the database lacks, or nil.
func (s *Store) Unsettled() error {
	h := &s.health
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.failure != nil || h.unsaved != nil:
		return errUnusable
	case !h.failedAt.IsZero() && time.Since(h.failedAt) < settleTime:
		return errUnsettled
	}
	return nil
}

// Status describes the database as it was a moment ago. Bytes is from the last round of tidying.
func (s *Store) Status() store.Status {
	dropped := s.buffer.droppedSoFar()
	h := &s.health
	h.mu.Lock()
	defer h.mu.Unlock()
	sum := h.summary
	status := store.Status{
		Lasts: true, Oldest: cmp.Or(sum.oldest, time.Now()).UTC(), IsTrimmed: sum.isTrimmed, Short: sum.isShort,
		Bytes: sum.bytes, Evicted: sum.evictions, Dropped: dropped, Failure: cmp.Or(h.failure, h.unsaved),
	}
	switch {
	case status.Failure != nil:
		status.Problem = fmt.Errorf("%w; the history, keys and the queue wait for it", status.Failure)
	case sum.origin == "":
		status.Problem = fmt.Errorf("database %v has not answered yet", s.cfg.Address)
	case !h.strange.IsZero() && time.Since(h.strange) > strangerTime:
		status.Problem = fmt.Errorf("registrar %s dispatches the queue of database %v, and this registrar does not know it; "+
			"if it is of another cluster, give each cluster a database or a schema of its own", sum.name, s.cfg.Address)
	case h.unled != nil:
		status.Problem = fmt.Errorf("this registrar cannot serve the queue: %w", h.unled)
	case h.untidy != nil:
		status.Problem = fmt.Errorf("old records are not removed: %w", h.untidy)
	case !store.HasRoomForKey(s.cfg.Size, sum.keyBytes, sum.keyBytes):
		status.Problem = errors.New("the history has no room for more keys, so starts with a new Idempotency-Key are refused; raise --history-size")
	case sum.isShort:
		status.AddWarning(fmt.Errorf("the history is full, and reaches back only to %s; raise --history-size, or lower --history-age", status.Oldest.Format(time.RFC3339)))
	}
	status.IsFailing = status.Failure != nil
	return status
}
