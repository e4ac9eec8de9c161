package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// This file finds and names the sessions for which a change of the schema has to wait (P11).

const (
	// briefTime is how long a transaction may go on before it counts as a blocker.
	briefTime = time.Second
	lookPause = 20 * time.Millisecond
	maxNamed  = 5 // Further blockers are only counted.
)

// A blocker is a transaction of another session. PostgreSQL hides the state and the start of another role's.
type blocker struct {
	transaction  string
	pid          int // Zero for a prepared transaction.
	isAutovacuum bool
	application  string
	role, state  string
	since        *time.Time
}

// Conditions for [findBlockers].
const (
	// locksTables is for those that hold a lock on a table which migrations alter.
	locksTables = `l.granted AND l.mode <> 'SIReadLock' AND l.relation IN ('tandem_entries'::regclass, 'tandem_meta'::regclass, 'tandem_term'::regclass)
		AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database()) AND l.pid IS DISTINCT FROM pg_backend_pid()`
	// blocksIndex is for those for which the build of an index waits, if that began some seconds ago.
	blocksIndex = `l.locktype = 'virtualxid' AND l.granted AND l.pid IN
		(SELECT unnest(pg_blocking_pids(pid)) FROM (` + indexBuilders + `) b WHERE query_start < clock_timestamp() - interval '3s')`
)

// findBlockers returns the transactions with a row l of pg_locks that meets condition.
func findBlockers(ctx context.Context, db executor, condition string) (found []blocker, err error) {
	// Otherwise a transaction goes on seeing the sessions as they were at its first look.
	if _, err := db.Exec(ctx, `SELECT pg_stat_clear_snapshot()`); err != nil {
		return nil, err
	}
	// Of the processes that lock tables, only autovacuum has no role. Its type and its query are hidden from most roles.
	const sql = `
		SELECT DISTINCT l.virtualtransaction, coalesce(l.pid, 0), a.pid IS NOT NULL AND a.usesysid IS NULL,
			coalesce(a.application_name, ''), coalesce(a.usename::text, ''), coalesce(a.state, ''), a.xact_start
		FROM pg_locks l LEFT JOIN pg_stat_activity a ON a.pid = l.pid WHERE `
	var b blocker
	targets := []any{&b.transaction, &b.pid, &b.isAutovacuum, &b.application, &b.role, &b.state, &b.since}
	err = db.Query(ctx, sql+condition+` ORDER BY 2, 1`).each(targets, func() error {
		found = append(found, b)
		b = blocker{}
		return nil
	})
	return found, err
}

// lastingBlockers returns the transactions that lock the tables now, and still do after briefTime. It returns as soon as
// none is left. It asks for no lock, and so holds up nobody.
func lastingBlockers(ctx context.Context, db executor) ([]blocker, error) {
	left, err := findBlockers(ctx, db, locksTables)
	for end := time.Now().Add(briefTime); err == nil && len(left) > 0 && time.Now().Before(end); {
		if err := sleep.For(ctx, lookPause); err != nil {
			return nil, err
		}
		before := left
		left, err = findBlockers(ctx, db, locksTables)
		left = slices.DeleteFunc(left, func(b blocker) bool { return !slices.ContainsFunc(before, b.isSame) })
	}
	return left, err
}

func (b blocker) isSame(other blocker) bool { return b.transaction == other.transaction }

// String names b, and says what an operator can do about it.
func (b blocker) String() string {
	switch {
	case b.pid == 0:
		return "a prepared transaction (find it in pg_prepared_xacts, and commit it or roll it back)"
	case b.isAutovacuum:
		return fmt.Sprintf("autovacuum in process %d (it gives way after deadlock_timeout, unless it prevents a wraparound; then let it finish)", b.pid)
	}
	text := fmt.Sprintf("process %d of the role %q", b.pid, b.role)
	if b.application != "" {
		text = fmt.Sprintf("%q in %s", b.application, text)
	}
	if b.since != nil {
		text += fmt.Sprintf(", %s, begun at %s", b.state, b.since.UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("%s (let it finish, or end it as that role or a superuser with: SELECT pg_terminate_backend(%d))", text, b.pid)
}

// A blockedError says that a change of the schema waits for other sessions.
type blockedError struct {
	change string
	by     []blocker // Not empty.
}

func (e *blockedError) Error() string {
	var names []string
	for _, b := range e.by[:min(len(e.by), maxNamed)] {
		names = append(names, b.String())
	}
	if more := len(e.by) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return e.change + " waits for " + strings.Join(names, " and ") + ", and then goes on by itself"
}
