package postgres

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// A migration locks its table, also for the registrars that are still serving. So it builds indexes only for a small
// table. A larger one gets them afterwards, while it is in use. Until then, lists are right, but slower.

const (
	smallTable   = 1 << 20 // In bytes.
	indexTimeout = time.Hour
)

// Parts of statements about sort keys; see sortRanges.
const (
	firstHighID  = `'04000000000000000000000000000000'`
	hasSortIndex = `(sort_id IS NOT NULL OR id >= ` + firstHighID + `)`
)

// A sortIndex orders runs by a column and their sort keys. It leaves out those that an index by id has in order.
type sortIndex struct{ column, condition string }

var sortIndexes = []sortIndex{
	{"state", `state IS NOT NULL`},
	{"account", `kind = 'run'`},
	{"subaccount", `subaccount IS NOT NULL`},
	{"label", `label IS NOT NULL`},
	{"batch", `batch IS NOT NULL`},
}

func (x sortIndex) name() string { return "tandem_sorted_by_" + x.column }

// definition returns what follows CREATE INDEX.
func (x sortIndex) definition() string {
	return fmt.Sprintf(`IF NOT EXISTS %s ON tandem_entries (%s, %s) WHERE %s AND %s`, x.name(), x.column, sortKey, x.condition, hasSortIndex)
}

// indexIfSmall builds the indexes of a small table in the transaction of a migration.
func indexIfSmall(ctx context.Context, tx executor) error {
	var size int64
	if err := tx.Query(ctx, `SELECT pg_relation_size('tandem_entries')`).Scan(&size); err != nil || size > smallTable {
		return err
	}
	for _, x := range sortIndexes {
		if _, err := tx.conn.Exec(ctx, `CREATE INDEX `+x.definition()); err != nil {
			return err
		}
	}
	return nil
}

// indexBuilders finds the sessions that drop or build a sort index of these tables, also while they wait for their lock.
const indexBuilders = `
	SELECT pid, query_start FROM pg_stat_activity
	WHERE datname = current_database() AND state = 'active' AND query ~ '^(CREATE|DROP) INDEX CONCURRENTLY .*tandem_sorted_by_'
		AND pid IN (SELECT pid FROM pg_locks WHERE relation = 'tandem_entries'::regclass)`

// keepIndexing builds missing indexes until the store closes. A build waits for every older transaction of the database,
// such as that of pg_dump, so nothing else may wait for this goroutine.
func (s *Store) keepIndexing() {
	for sleep.For(s.life, pruneEvery) == nil {
		if s.checkUsable(s.life) == nil {
			s.recordProblem(&s.health.indexErr, s.buildIndexes(s.life))
		}
	}
}

// noteIndexWait records for which sessions the build of an index waits, on whichever registrar, and logs when it begins to wait.
func (s *Store) noteIndexWait(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, s.cfg.Timeout)
	defer stop()
	var wait error
	// The health check reports a database that is down.
	if found, _ := findBlockers(ctx, s.background, blocksIndex); len(found) > 0 {
		wait = s.cfg.Address.wrapError(&blockedError{"the build of an index", found})
	}
	h := &s.health
	h.mu.Lock()
	isNews := h.indexWait == nil && wait != nil
	h.indexWait = wait
	h.mu.Unlock()
	if isNews {
		// Log: The queue works, but lists of runs are slow until the sessions of PostgreSQL that `error` names have ended.
		s.cfg.Logger.Warn("database index waits", slog.Any("error", wait))
	}
}

// buildIndexes builds the missing indexes without blocking reads or writes, unless another session is building one. If two
// registrars begin at the same moment, one may fail, and a later call finishes the work.
func (s *Store) buildIndexes(ctx context.Context) error {
	const look = `
		SELECT ARRAY (SELECT relname::text FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = 'tandem_entries'::regclass AND indisvalid),
			EXISTS (SELECT FROM pg_stat_progress_create_index WHERE datname = current_database() AND relid = 'tandem_entries'::regclass)
				OR EXISTS (` + indexBuilders + `)`
	var valid []string
	var isBuilding bool
	looking, stopLooking := context.WithTimeout(ctx, s.cfg.Timeout)
	defer stopLooking()
	if s.readers.Query(looking, look).Scan(&valid, &isBuilding) != nil || isBuilding {
		return nil // The health check reports a database that is down.
	}
	ctx, stop := context.WithTimeout(ctx, indexTimeout)
	defer stop()
	for _, x := range sortIndexes {
		if slices.Contains(valid, x.name()) {
			continue
		}
		// An interrupted build leaves an invalid index. Neither statement can run in the transaction of an executor.
		// They take a connection of the readers, because each of the others is for one goroutine.
		for _, sql := range []string{`DROP INDEX CONCURRENTLY IF EXISTS ` + x.name(), `CREATE INDEX CONCURRENTLY ` + x.definition()} {
			if _, err := s.readers.pool.Exec(ctx, sql); err != nil {
				return fmt.Errorf("%s: %w", sql, err)
			}
		}
	}
	return nil
}
