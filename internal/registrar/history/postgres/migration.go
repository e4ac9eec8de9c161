package postgres

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/finding"
)

const (
	// stallLimit is how long a migration waits for an exclusive lock. The statements of the other registrars queue
	// behind it meanwhile, so it must fail before they do.
	stallLimit = "300ms"
	// stallPause lets them catch up before the next try.
	stallPause = 2 * time.Second
	// yieldTime is how long an autovacuum may take to end, once PostgreSQL has told it to.
	yieldTime = 2 * time.Second
)

const updateOfTables = "the update of its tables"

// errOutdated is for /readyz, which needs no token, and so names neither the database nor its sessions.
var errOutdated = finding.OldTables.Errorf("the registrar has not yet updated the tables of its database; tandem check says why")

// migrate applies the missing migrations in one transaction. timeout limits only the first check, which usually finds
// nothing to do.
func migrate(ctx context.Context, db executor, timeout time.Duration) error {
	return migration{onOutdated: func() {}, onBlocked: func(*blockedError) {}}.run(ctx, db, timeout)
}

// A migration is one try to bring the tables up to date. It can take long, so it reports what it finds on its way.
type migration struct {
	onOutdated func() // The tables exist, and lack a migration.
	onBlocked  func(*blockedError)
}

// run does what [migrate] says.
func (m migration) run(ctx context.Context, db executor, timeout time.Duration) error {
	names, err := fs.Glob(migrations, "migrations/*.sql")
	if err != nil {
		return err
	}
	reading, stopReading := context.WithTimeout(ctx, timeout)
	defer stopReading()
	t, err := versionOf(reading, db, len(names))
	if err != nil || t.areCurrent(len(names)) {
		return err
	}
	if t.migration > 0 {
		m.onOutdated()
	}
	if err := t.checkProtocol(reading, db); err != nil { // Before any lock, which would hold up those registrars.
		return err
	}
	var milliseconds int64
	if err := db.Query(reading, `SELECT setting::bigint FROM pg_settings WHERE name = 'deadlock_timeout'`).Scan(&milliseconds); err != nil {
		return err
	}
	patience := time.Duration(milliseconds)*time.Millisecond + yieldTime
	ctx, stop := context.WithTimeout(ctx, patience+maintenanceTimeout)
	defer stop()
	err = db.with(setting("lock_timeout", stallLimit)).transact(ctx, func(tx executor) error { return m.apply(ctx, tx, names, patience) })
	if codeOf(err) != codeLockTimedOut {
		return err
	}
	// Transactions that are brief, but longer than stallLimit, have got in the way. Those of registrars were only waiting.
	found, _ := findBlockers(ctx, db, locksTables) // Without them, err has to do.
	if found = slices.DeleteFunc(found, func(b blocker) bool { return b.application == registrarName }); len(found) > 0 {
		err = m.blockedBy(found)
	}
	_ = sleep.For(ctx, stallPause) // The caller has ctx.
	return err
}

// apply runs those of the named migrations that are missing. Registrars may do so at the same time, so the version is
// read again under an advisory lock.
func (m migration) apply(ctx context.Context, tx executor, names []string, patience time.Duration) error {
	const lock = `SELECT pg_advisory_xact_lock(hashtext('tandem schema'), hashtext(current_schema()))`
	// Waiting for the advisory lock blocks nobody, so only ctx limits it.
	if _, err := tx.with(lockTimeout(0)).Exec(ctx, lock); err != nil {
		return err
	}
	t, err := versionOf(ctx, tx, len(names))
	if err != nil || t.areCurrent(len(names)) {
		return err
	}
	if t.migration > 0 {
		if err := m.clearWay(ctx, tx, patience); err != nil {
			return err
		}
	}
	if err := t.lockTerm(ctx, tx); err != nil {
		return err
	}
	for _, name := range names[min(t.migration, len(names)):] {
		sql, err := migrations.ReadFile(name)
		if err == nil {
			_, err = tx.conn.Exec(ctx, string(sql))
		}
		if err != nil {
			return fmt.Errorf("create or update the tables (%s): %w", name, err)
		}
	}
	// A frozen registrar of the other protocol can then write nothing for the queue. Under a publication, the term can
	// change only after migration 2.
	if t.changesProtocol() {
		if _, err := tx.Exec(ctx, endLeaderTerm); err != nil {
			return err
		}
	}
	if err := indexIfSmall(ctx, tx); err != nil {
		return fmt.Errorf("create the indexes: %w", err)
	}
	// migration counts the applied migrations. version is the last one that a registrar must know, which that one sets.
	_, err = tx.Exec(ctx, `UPDATE tandem_meta SET migration = $1, build = $2`, len(names), release.Own().Word())
	return err
}

// clearWay returns nil when tx can expect to get its exclusive locks at once. It holds up no read or write (P11).
// patience is how long an autovacuum may take to give way.
func (m migration) clearWay(ctx context.Context, tx executor, patience time.Duration) error {
	found, err := lastingBlockers(ctx, tx)
	if err != nil {
		return err
	}
	// An autovacuum would lose its work for nothing while another session blocks the migration.
	if others := slices.DeleteFunc(slices.Clone(found), func(b blocker) bool { return b.isAutovacuum }); len(others) > 0 {
		return m.blockedBy(others)
	}
	var blocked error
	if len(found) > 0 {
		blocked = m.blockedBy(found)
	}
	// This mode conflicts with a vacuum, but not with reads and writes. PostgreSQL cancels an autovacuum for which it has
	// waited for deadlock_timeout, and starts no other while the lock is held.
	const lock = `LOCK TABLE tandem_entries, tandem_meta, tandem_term IN SHARE UPDATE EXCLUSIVE MODE`
	_, err = tx.with(lockTimeout(patience)).Exec(ctx, lock)
	if codeOf(err) == codeLockTimedOut && blocked != nil {
		return blocked
	}
	if err == nil {
		// The files of the migrations run without an executor, with the settings of the statement before them.
		_, err = tx.Exec(ctx, `SELECT`)
	}
	return err
}

// lockTimeout returns the settings of a statement that may wait so long for each lock. Zero sets no limit.
func lockTimeout(limit time.Duration) string {
	return setting("lock_timeout", strconv.FormatInt(limit.Milliseconds(), 10)) + setting("statement_timeout", "0")
}

// blockedBy reports and returns that the migration waits for found.
func (m migration) blockedBy(found []blocker) error {
	err := &blockedError{updateOfTables, found}
	m.onBlocked(err)
	return err
}

// migrate makes one try to bring the tables up to date, and keeps s.health informed meanwhile.
func (s *Store) migrate(ctx context.Context) error {
	h := &s.health
	onOutdated := func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.isOutdated = true
	}
	err := migration{onOutdated, s.recordBlockers}.run(ctx, s.background, s.cfg.Timeout)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.isOutdated = h.isOutdated && err != nil
	h.blocked, _ = errors.AsType[*blockedError](err)
	return err
}

// recordBlockers notes what the migration waits for, and logs that if it is news.
func (s *Store) recordBlockers(now *blockedError) {
	h := &s.health
	h.mu.Lock()
	before := h.blocked
	h.blocked = now
	h.mu.Unlock()
	if before == nil || !slices.EqualFunc(before.by, now.by, blocker.isSame) {
		// Log: `error` names the sessions of PostgreSQL that [block the update](postgresql.md#upgrades), and says what to do.
		s.cfg.Logger.Warn("database update waits", slog.Any("error", s.cfg.Address.wrapError(now)))
	}
}

// Ready returns an error while a rolling update must wait, because the tables need a migration, or the first check has
// not yet found that out. A database that is merely down is no reason, because it is down for all registrars.
func (s *Store) Ready() error {
	h := &s.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isOutdated {
		return errOutdated
	}
	select {
	case <-h.firstCheckDone:
		return nil
	default:
		return errors.New("the registrar has not yet checked the tables of its database")
	}
}
