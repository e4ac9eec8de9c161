package postgres

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/outbox"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Intervals of leader terms. A leader term that is not renewed for two seconds may be taken; see leaderIsAlive. No time
// matters for safety, because each write checks the leader term.
const (
	renewEvery = 400 * time.Millisecond
	seekEvery  = 200 * time.Millisecond
)

// takeLeaderTerm begins the leader term $1 if the last one is over. It also takes the leader term from a registrar that
// is cut off from this one and sees fewer registrars, because most nodes then cannot reach it either.
const takeLeaderTerm = `
WITH taken AS (
	UPDATE tandem_term SET id = $1, registrar = $2, name = $3, sees = cardinality($4::uuid[]), renewed = clock_timestamp(),
		pid = CASE WHEN pg_backend_pid() = $5::bigint THEN pg_backend_pid() END
	WHERE ` + thisServer + ` = $6 AND (NOT ` + leaderIsAlive + ` OR registrar = $2 OR registrar <> ALL ($4) AND sees < cardinality($4))
	RETURNING id
) SELECT EXISTS (TABLE taken) WHERE ` + thisServer + ` = $6`

// whileLeader ends a query that gives a row only if the database has the stamp $1, the leader term $2 and the server
// $3.
const whileLeader = ` FROM tandem_term WHERE ` + lastStamp + ` >= $1 AND id = $2 AND ` + thisServer + ` = $3`

// A leaderTerm implements [dispatch.LeaderTerm]. The table tandem_term has the current one.
type leaderTerm struct {
	store  *Store
	id     identity.UUID
	server string   // Where it has begun.
	stamp  int64    // Of its last commit.
	lease  executor // Takes and renews the leader term.
	work   executor

	life     context.Context // Ends with the leader term.
	end      context.CancelCauseFunc
	renewing sync.WaitGroup
}

// Lead waits until this registrar is the leader of the queue, and returns its term, which is renewed in the background.
// Failures show in the status, and are retried until ctx is done.
func (s *Store) Lead(ctx context.Context) (dispatch.LeaderTerm, error) {
	for {
		t := &leaderTerm{store: s, id: identity.New()}
		err := t.acquire(ctx)
		if err == nil {
			s.recordProblem(&s.health.leadErr, nil)
			t.life, t.end = context.WithCancelCause(s.life)
			t.renewing.Go(t.renew)
			return t, nil
		}
		t.closeConns()
		// The database restarted or failed over. The health check must inspect the new server before anyone leads, and
		// may still be connected to the old one.
		if errors.Is(err, errOtherServer) {
			s.reconnect()
			chans.Signal(s.health.checkNow)
		}
		// A cancel is no failure, and the health check already reports a database that is down.
		if ctx.Err() == nil && s.checkUsable(ctx) == nil && !errors.Is(err, errOvertaken) {
			s.recordProblem(&s.health.leadErr, err)
		}
		if err := sleep.For(ctx, retryPause); err != nil {
			return nil, err
		}
	}
}

// acquire polls until this registrar gets the leader's lease, and then prepares the term for commits. The lease has a
// connection of its own, so that a slow commit does not delay its renewal. The caller must close the connections after
// an error.
func (t *leaderTerm) acquire(ctx context.Context) (err error) {
	s := t.store
	// Give up if the store is closed, or its last health check failed.
	if err := s.checkUsable(ctx); err != nil {
		return err
	}
	// The lease need not wait for the disk, because the term's next commit flushes it. The work connection looks rows
	// up by id, so one query plan fits all arguments.
	t.lease.extraSettings, t.work.extraSettings = asyncCommit, planOnce
	if s.cfg.IsStateless {
		if err := s.awaitVacancy(ctx); err != nil {
			return err
		}
	}
	if t.lease.conn, err = s.connect(ctx); err != nil {
		return err
	}
	for {
		if isTaken, err := t.tryTakeLease(ctx); err != nil {
			return err
		} else if isTaken {
			break
		}
		if s.cfg.IsStateless {
			return errOvertaken
		}
		// Another registrar leads, which is no failure.
		s.recordProblem(&s.health.leadErr, nil)
		if err := sleep.For(ctx, seekEvery); err != nil {
			return err
		}
	}
	// The database may have lost commits since the last health check. So run a fresh one, which in that case revokes
	// the new lease.
	if err := s.check(ctx); err != nil {
		return err
	}
	if t.work.conn, err = s.connect(ctx); err != nil {
		return err
	}
	// Timeout is the limit for a read. A write may take twice as long.
	waiting, stop := context.WithTimeout(ctx, 2*s.cfg.Timeout)
	defer stop()
	// The leader will rely on all that it reads. A first write, which only records a new commit number, waits until the
	// synchronous standbys have that, too.
	if err := t.work.send(waiting, t.addStamp); err != nil {
		return err
	}
	// The steps above may have used up much of the lease.
	return t.extendLease(ctx)
}

// tryTakeLease tries once to get the leader's lease. It fails with errOtherServer if the connection leads to another
// server than the one that was checked for lost commits.
func (t *leaderTerm) tryTakeLease(ctx context.Context) (isTaken bool, err error) {
	ctx, stop := context.WithTimeout(ctx, t.store.cfg.Timeout)
	defer stop()
	cfg := &t.store.cfg
	// Give up if the store is closed, or its last health check failed.
	if err := t.store.checkUsable(ctx); err != nil {
		return false, err
	}
	t.server = t.store.location().server
	// Linked lists the registrars that this one can reach. It may take over from a leader that is not among them and
	// reaches fewer. By the PID, others see at once when the leader's connection is gone.
	query := t.lease.Query(ctx, takeLeaderTerm, uuid(t.id), uuid(cfg.ID), sanitizeText(cfg.Name, maxText), uuids(cfg.Linked()), t.lease.conn.PgConn().PID(), t.server)
	err = retryOnLockError(ctx, t.lease, func() error { return query.Scan(&isTaken) })
	// The query returns a row only on the expected server.
	if errors.Is(err, pgx.ErrNoRows) {
		return false, errOtherServer
	}
	return isTaken, err
}

// renew extends the leader's lease periodically until the term ends. A failure ends the term, and with it the loop.
func (t *leaderTerm) renew() {
	for sleep.For(t.life, renewEvery) == nil {
		if err := t.extendLease(t.life); err != nil {
			t.end(t.store.cfg.Address.wrapError(err))
		}
	}
}

// extendLease renews the leader's lease once. It fails if the database server changed, or another term began.
func (t *leaderTerm) extendLease(ctx context.Context) error {
	// seen tracks the highest commit number, so adding 0 changes nothing. The call only checks that the registrar still
	// uses t.server.
	if err := t.store.seen.add(t.server, 0); err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(ctx, t.store.cfg.Timeout)
	defer stop()
	return retryOnLockError(ctx, t.lease, func() error {
		// sees is how many other registrars this one can reach. One that is cut off from it and sees more may take
		// over.
		const sql = `UPDATE tandem_term SET renewed = clock_timestamp(), sees = $2 WHERE id = $1`
		result, err := t.lease.Exec(ctx, sql, uuid(t.id), len(t.store.cfg.Linked()))
		if err == nil && result.RowsAffected() == 0 {
			return errDeposed
		}
		return err
	})
}

// runOrEnd calls statements with a timeout, unless the term is over. Any error ends the term, because the leader can no
// longer be sure what is stored. The result is then the reason for that end.
func (t *leaderTerm) runOrEnd(ctx context.Context, timeout time.Duration, statements func(context.Context) error) error {
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	defer context.AfterFunc(t.life, stop)()
	if t.life.Err() == nil {
		err := statements(ctx)
		if err == nil {
			return nil
		}
		t.end(t.store.cfg.Address.wrapError(err))
	}
	return context.Cause(t.life)
}

// Open calls yield for each unfinished run, each kept cancel and each note that the queue still needs, as the rows arrive. Notes are the
// queue's other records, such as schedules, and have the state keptState while they are needed.
//
// A hold only raises the epoch of the tables. Open yields a note for it until a dispatcher has written a segment in
// that epoch.
func (t *leaderTerm) Open(ctx context.Context, yield func(*store.Entry)) error {
	const cancels = `SELECT ` + headColumns + ` FROM tandem_entries e WHERE pinned AND kind = 'cancel' AND node IS NOT NULL`
	const sql = `SELECT ` + headColumns + ` FROM tandem_entries e WHERE state IN ('` + keptState + `', 'queued', 'running', 'unknown') ORDER BY state, id`
	return t.runOrEnd(ctx, maintenanceTimeout, func(ctx context.Context) error {
		if err := eachEntry(t.work.Query(ctx, cancels), yield); err != nil {
			return err
		}
		var row stored
		var needsNote, isHoldKnown bool
		err := t.work.Query(ctx, sql).each(row.targets(), func() error {
			e, err := row.entry()
			if err == nil {
				needsNote = needsNote || row.isRestored && e.NeedsHoldNote()
				isHoldKnown = isHoldKnown || !row.isRestored && e.IsNote(store.NoteSegment)
				yield(e)
			}
			return err
		})
		if err != nil || !needsNote || isHoldKnown {
			return err
		}
		var since time.Time
		if err := t.work.Query(ctx, `SELECT since FROM tandem_meta`).Scan(&since); err != nil {
			return err
		}
		yield(store.HoldNote(queue.HoldDatabase, since))
		return nil
	})
}

// Get returns the entry for each id, or nil. Runs have their arguments, result and output only if whole is set. An
// error ends this registrar's term as leader. The read gets the same time as a write, which is twice Timeout.
func (t *leaderTerm) Get(ctx context.Context, ids []identity.UUID, whole bool) (found []*store.Entry, err error) {
	err = t.runOrEnd(ctx, 2*t.store.cfg.Timeout, func(ctx context.Context) (err error) {
		found, err = get(ctx, t.work, ids, whole)
		return err
	})
	return found, err
}

// Commit stores changes, provided that the database still names this term as the leader's. Without changes, it only
// checks that. An error ends the term.
//
// Each write leaves an increasing number, its stamp, in the database. Commit remembers it, so that the registrar
// notices if the database later loses the write.
func (t *leaderTerm) Commit(ctx context.Context, changes []*store.Entry) error {
	// One statement can write each id only once, so changes to the same entry are merged first.
	entries := make(batch, len(changes))
	for _, e := range changes {
		outbox.Merge(entries, e)
	}
	// Timeout is the limit for a read. A write may take twice as long.
	return t.runOrEnd(ctx, 2*t.store.cfg.Timeout, func(ctx context.Context) error {
		var err error
		if len(entries) == 0 {
			err = t.work.Query(ctx, `SELECT`+whileLeader, t.store.seen.last(), uuid(t.id), t.server).Scan()
		} else {
			err = saver{db: t.work, leaderTerm: t, onEnd: t.store.cfg.OnEnd}.saveNew(ctx, slices.Collect(maps.Values(entries)))
		}
		if err != nil {
			return asDeposed(err)
		}
		return t.store.seen.add(t.server, t.stamp)
	})
}

// addStamp adds a statement to b that leaves a stamp, and fails if t is over. By the stamps, registrars notice when the
// database has lost commits (P8).
func (t *leaderTerm) addStamp(b *pgx.Batch) {
	const sql = addStamp + whileLeader + ` FOR KEY SHARE RETURNING stamp`
	b.Queue(sql, t.store.seen.last(), uuid(t.id), t.server).QueryRow(func(r pgx.Row) error { return asDeposed(r.Scan(&t.stamp)) })
}

// asDeposed turns "no rows" into errDeposed. It is for queries that return a row only while this term is the leader's.
func asDeposed(err error) error {
	if errors.Is(err, pgx.ErrNoRows) {
		return errDeposed
	}
	return err
}

// Done implements [dispatch.LeaderTerm].
func (t *leaderTerm) Done() <-chan struct{} { return t.life.Done() }

// Close ends the term and releases its lease, so that another registrar can lead at once.
func (t *leaderTerm) Close() {
	t.end(context.Canceled)
	t.renewing.Wait()
	ctx, stop := context.WithTimeout(t.store.life, renewEvery)
	defer stop()
	// If this fails, the lease expires by itself.
	_, _ = t.lease.Exec(ctx, endLeaderTerm+` WHERE id = $1`, uuid(t.id))
	t.closeConns()
}

// closeConns closes the term's two connections. Either is nil if the term failed before it connected.
func (t *leaderTerm) closeConns() {
	for _, conn := range []*pgx.Conn{t.work.conn, t.lease.conn} {
		if conn != nil {
			closeConn(conn)
		}
	}
}
