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
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Intervals of watching the database.
const (
	watchEvery = time.Second
	retryPause = 250 * time.Millisecond // After a failure.
	// settleTime is how long after an outage registrars and nodes may take to write what they have kept.
	settleTime = 5 * time.Second
)

// errUnusable is for clients, who are not told where the database is.
var errUnusable = errors.New("the database of the history cannot be used now; the status of the registrar says why")

// A health is what a store knows about its database.
type health struct {
	firstCheckDone chan struct{} // Closed after the first check.
	checkNow       chan struct{} // Asks for a check.
	turn           chan struct{} // Is full during a check, so that no earlier result replaces a later one.

	mu       sync.Mutex // Guards what follows.
	failure  error      // Of the last check.
	writeErr error      // Of the last write.
	pruneErr error      // Of the last round of pruning.
	indexErr error      // Of the last try to build missing indexes.
	leadErr  error      // Of the last try to begin a leader term.
	summary  summary    // Of the last check that has worked.
	stranger error      // Names a registrar that has the leader term, and is not in this cluster.
	emptied  error      // Says that new tables have replaced those which this registrar knew.
	urlErr   error      // Why a changed URL is not used.

	isOutdated bool          // The tables were found to need a migration, and have not had it.
	blocked    *blockedError // What the migration waits for, or nil.
	indexWait  error         // What the build of an index waits for.
}

func (h *health) init() {
	h.firstCheckDone = make(chan struct{})
	h.checkNow = make(chan struct{}, 1)
	h.turn = make(chan struct{}, 1)
}

// A summary is what the database says about itself.
type summary struct {
	location
	accepted   location // Where the registrars have last used the tables.
	revision   string   // Changes with tandem_meta.
	cluster    []string
	witnesses  []string
	stamp      int64
	lacksFiles bool // It has a queue from a minority of the registrars.
	wasAtRest  bool // See [Store.failedOverAtRest].

	oldest          time.Time
	isTrimmed       bool
	isShort         bool
	bytes, keyBytes int64
	evictions       uint64
	isHeld          bool          // A leader term lasts.
	holder          identity.UUID // Of the last leader term.
	name            string        // Of that registrar.
}

// watch checks the health of the database until the store closes: every watchEvery, and sooner on request or after a
// failure. Checks are at least retryPause apart. The first one unblocks the callers that wait for a result.
func (s *Store) watch() {
	ticker := time.NewTicker(watchEvery)
	defer ticker.Stop()
	for isFirst := true; ; isFirst = false {
		err := s.check(s.life)
		if isFirst {
			close(s.health.firstCheckDone)
		}
		if sleep.For(s.life, retryPause) != nil {
			return
		}
		if err != nil { // The other connections are probably as dead as this one.
			s.reconnect()
			continue
		}
		select {
		case <-ticker.C:
		case <-s.health.checkNow:
		case <-s.life.Done():
			return
		}
	}
}

// check runs one health check of the database, and records the result. Checks take turns, so that an earlier result
// cannot replace a later one. A check that ctx interrupts says nothing about the database, and is not recorded.
func (s *Store) check(ctx context.Context) error {
	select {
	case s.health.turn <- struct{}{}:
		defer func() { <-s.health.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	// The database recognizes its cluster by the fingerprints of the cluster's keys. Those of earlier keys are kept,
	// because the database may have missed a key rotation.
	s.member.fingerprints = union(s.cfg.Cluster(), s.member.fingerprints)
	sum, err := s.inspect(ctx)
	// With the number of the last commit on disk, the next start can notice lost commits.
	s.saveStamp()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	// This runs after the unlock, so the summary is in place before the database counts as usable.
	defer s.recordOutage(&s.health.failure, err)
	h := &s.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		h.summary = sum
	}
	// stranger is non-nil if a registrar that this cluster does not know leads the queue.
	h.stranger = s.cfg.Address.wrapError(s.member.stranger)
	return err
}

// recordOutage stores err in *failure, which is the field of s.health for either the last check or the last write. It
// logs only when the first of the two is set or the last is cleared, so an outage is logged once.
func (s *Store) recordOutage(failure *error, err error) {
	h := &s.health
	h.mu.Lock()
	hadFailed := h.failure != nil || h.writeErr != nil
	*failure = s.cfg.Address.wrapError(err)
	fails := h.failure != nil || h.writeErr != nil
	now := *failure
	h.mu.Unlock()
	if !hadFailed && fails {
		s.cfg.Logger.Error("history is not saved", slog.Any("error", now))
	} else if hadFailed && !fails {
		s.cfg.Logger.Info("history is saved again")
	}
}

// recordProblem sets a failure of s.health that leaves the history usable.
func (s *Store) recordProblem(failure *error, err error) {
	s.health.mu.Lock()
	defer s.health.mu.Unlock()
	*failure = s.cfg.Address.wrapError(err)
}

// wrapError adds the name of the database to err, which may be nil. The result has one line.
func (a *Address) wrapError(err error) error {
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
	// The connection of a registrar that was killed ends at once. That of a frozen one lasts. Behind a pooler,
	// pid is null, which stands for any connection.
	leaderIsAlive = `(renewed > clock_timestamp() - interval '2s' AND EXISTS (SELECT FROM pg_stat_get_activity(tandem_term.pid)))`
)

// inspect migrates the tables if necessary, checks that they belong to this cluster and lost no commits, and returns
// their summary. The check may itself write to the tables, so it repeats until nothing is left to do.
func (s *Store) inspect(ctx context.Context) (sum summary, err error) {
	others := s.cfg.Others()
	// After a failover, all registrars seen since the last good check must confirm that no commit is lost.
	s.known = union(s.known, others)
	if err := s.migrate(ctx); err != nil {
		return sum, err
	}
	ctx, stop := context.WithTimeout(ctx, s.cfg.Timeout)
	defer stop()
	for isSettled := false; !isSettled && err == nil; {
		err = retryOnLockError(ctx, s.background, func() (err error) {
			// Take the number of the last commit seen before reading the tables. Otherwise a commit in between would
			// look lost.
			seen := s.seen.last()
			if sum, err = s.describe(ctx, s.background, &s.member); err == nil {
				// settle reports true if the tables are ready for use. Otherwise it writes one missing fact, such as
				// this registrar's confirmation or the identity of a new server.
				isSettled, err = s.settle(ctx, &sum, seen, others)
			}
			return err
		})
	}
	return sum, err
}

// describe reads the summary of db: its server, last commit, sizes and leader. It fails if the tables belong to another
// realm (the name that keeps clusters apart), or if m, which has this cluster's key fingerprints, finds that they
// belong to another cluster.
func (s *Store) describe(ctx context.Context, db executor, m *member) (sum summary, err error) {
	// xmin changes with each update of the row, and so serves as its revision. The history is complete only from just
	// after the newest evicted entry, hence the added millisecond.
	const sql = `
		SELECT ` + thisServer + `, coalesce(origin, ''), server, timeline, m.xmin::text,
			coalesce(realm, ''), cluster, witnesses, ` + lastStamp + `, has_queue AND voters > 0 AND 2 * cardinality(moved) <= voters,
			greatest(since, expired, evicted + interval '1ms'), ` + isTrimmed + `, coalesce(evicted > now() - $1::interval, false),
			bytes, key_bytes, evictions, ` + leaderIsAlive + `, coalesce(registrar, $2), coalesce(name, ''), m.sealed
		FROM tandem_meta m, tandem_term`
	var realm string
	var isSealed bool
	// accepted is the database in which the registrars last used the tables, and witnesses are the registrars that
	// found no commit missing after a failover. stamp is the number of the last commit. lacksFiles says that the queue
	// was imported from the local files of at most half of the registrars, and so may be outdated. isTrimmed says that
	// entries were removed, and isShort that the size limit removed some before they reached the age limit.
	err = db.Query(ctx, sql, s.cfg.Age, uuid(identity.UUID{})).Scan(
		&sum.server, &sum.accepted.origin, &sum.accepted.server, &sum.accepted.timeline, &sum.revision,
		&realm, &sum.cluster, &sum.witnesses, &sum.stamp, &sum.lacksFiles,
		&sum.oldest, &sum.isTrimmed, &sum.isShort,
		&sum.bytes, &sum.keyBytes, &sum.evictions, &sum.isHeld, (*[16]byte)(&sum.holder), &sum.name, &isSealed)
	if err != nil {
		return sum, err
	}
	if isSealed && !s.cfg.IsStateless {
		return sum, ErrNeedsSecret
	}
	if err := checkRealm(realm, s.cfg.Realm); err != nil {
		return sum, err
	}
	// This adds the database's identity and timeline, which reveal a copy or a failover.
	if err := sum.locate(ctx, db); err != nil {
		return sum, err
	}
	// The tables also count as this cluster's if one of its registrars, including this one, leads their queue.
	return sum, m.admit(time.Now(), &sum, union(s.cfg.Others(), []identity.UUID{s.cfg.ID}))
}

// checkUsable returns an error if the store is closed, or the last health check failed. It waits for the first check.
func (s *Store) checkUsable(ctx context.Context) error {
	select {
	case <-s.health.firstCheckDone:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	s.health.mu.Lock()
	defer s.health.mu.Unlock()
	return cmp.Or(s.life.Err(), s.health.failure)
}

// Origin tells databases apart. It is "" while the database cannot be used.
func (s *Store) Origin() string { return s.location().origin }

// location returns the server and database at which the last health check found the tables, or zero if that check
// failed.
func (s *Store) location() location {
	s.health.mu.Lock()
	defer s.health.mu.Unlock()
	if s.health.failure != nil {
		return location{}
	}
	return s.health.summary.location
}

// Status describes the database as of the last health check, with the most serious of its problems. Bytes is from the
// last round of pruning.
func (s *Store) Status() store.Status {
	dropped := s.outbox.Usage().Dropped
	h := &s.health
	h.mu.Lock()
	defer h.mu.Unlock()
	sum := h.summary
	// A database always outlasts the process. Before the first check, the history claims to reach back only to now.
	status := store.Status{
		IsDurable: true, Oldest: cmp.Or(sum.oldest, time.Now()).UTC(), IsTrimmed: sum.isTrimmed, Short: sum.isShort,
		Bytes: sum.bytes, Evicted: sum.evictions, Dropped: dropped, Failure: cmp.Or(h.failure, h.writeErr),
		EvictedCalls: s.evictedCalls.Load(),
	}
	switch {
	case h.blocked != nil:
		status.Problem = unusable(s.cfg.Address.wrapError(h.blocked), "until then, this registrar is not ready")
	case status.Failure != nil:
		status.Problem = unusable(status.Failure, "the history, keys and the queue wait for it")
	case h.isOutdated:
		status.Problem = fmt.Errorf("database %v: its tables are being updated", s.cfg.Address)
	// origin identifies the database, and is empty until a check succeeds.
	case sum.origin == "":
		status.Problem = fmt.Errorf("database %v has not answered yet", s.cfg.Address)
	// A registrar that this cluster does not know leads the queue.
	case h.stranger != nil:
		status.Problem = h.stranger
	case h.leadErr != nil:
		status.Problem = fmt.Errorf("this registrar cannot serve the queue: %w", h.leadErr)
	case h.pruneErr != nil:
		status.Problem = fmt.Errorf("old records are not removed: %w", h.pruneErr)
	// This tests the worst case, in which one owner has all idempotency keys.
	case !store.HasRoomForKey(s.cfg.Size, sum.keyBytes, sum.keyBytes):
		status.Problem = errors.New("the history has no room for more keys, so starts with a new Idempotency-Key are refused; raise --history-size")
	case sum.isShort:
		status.AddWarning(fmt.Errorf("the history is full, and reaches back only to %s; raise --history-size, or lower --history-age", status.Oldest.Format(time.RFC3339)))
	}
	if h.indexWait != nil {
		status.AddWarning(fmt.Errorf("lists are slow without an index: %w", h.indexWait))
	} else if h.indexErr != nil {
		status.AddWarning(fmt.Errorf("lists are slow without an index; if this lasts, run the statement by hand: %w", h.indexErr))
	}
	if h.emptied != nil {
		status.AddWarning(h.emptied)
	}
	if h.urlErr != nil {
		status.AddWarning(fmt.Errorf("the new URL in the file of the database is not used: %w", h.urlErr))
	}
	status.IsFailing = status.Failure != nil
	return status
}

// unusable returns the problem of a database that cannot be used.
func unusable(cause error, effect string) error {
	return finding.Finding{Code: finding.Database, Cause: cause.Error()}.Errorf("%w; %s", cause, effect)
}
