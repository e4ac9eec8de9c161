package postgres

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Intervals of pruning. Counting reads the whole table, so the pause after it grows with the time that it takes.
const (
	pruneEvery = 5 * time.Second
	pauseRatio = 30
)

// Parts of statements about a row with the name e. An entry takes about 512 bytes in plain columns and indexes.
const (
	bodySize  = `coalesce(octet_length(e.body), 0)`
	entrySize = `512 + octet_length(e.head) + ` + bodySize
	// oldestFirst ends a query for rows that a limit removes. It waits for no lock.
	oldestFirst = ` ORDER BY changed LIMIT 1024 FOR UPDATE SKIP LOCKED`
)

// isRemovable is the condition that a limit may remove a row of the account $1 (P6). It keeps what holderQuery reads.
var isRemovable = `e.account = $1 AND NOT e.pinned AND NOT (e.keyed AND ` + withinKeyAge("e") + `)
	AND (e.run IS NULL OR NOT EXISTS (SELECT FROM tandem_entries r WHERE r.id = e.run AND ` + withinKeyAge("r") + ` OFFSET 0))
	AND NOT (` + withinKeyAge("e") + ` AND EXISTS (SELECT FROM tandem_entries c WHERE c.run = e.id OFFSET 0))`

// A usage is what an account has.
type usage struct {
	Account string
	Total   int64
	Keys    int64
	Bodies  int64 // Of runs that are over.
	Plain   int64 // Entries that may go, without their bodies.
}

// keepPruning applies the history's age and size limits, in turns with the other registrars, until the store closes. It
// skips rounds while the database is down, and shows each result in the status. It also notes what holds up
// the build of an index.
func (s *Store) keepPruning() {
	var countAt time.Time
	for sleep.For(s.life, pruneEvery) == nil {
		if s.checkUsable(s.life) != nil {
			continue
		}
		s.noteIndexWait(s.life)
		ctx, stop := context.WithTimeout(s.life, maintenanceTimeout)
		err := s.pruneIfDue(ctx)
		if begun := time.Now(); !begun.Before(countAt) {
			err = errors.Join(err, s.countNeeded(ctx))
			countAt = time.Now().Add(pauseRatio * time.Since(begun))
		}
		s.recordProblem(&s.health.pruneErr, err)
		stop()
	}
}

// pruneIfDue prunes if the time stored in the database is due. Moving that time ahead acts as a lock among the
// registrars. The next round is scheduled in proportion to how long counting took, because counting reads the whole
// table.
func (s *Store) pruneIfDue(ctx context.Context) error {
	const schedule = `UPDATE tandem_meta SET tidy_at = now() + $1::interval`
	// No round is scheduled more than an hour ahead. A later time comes from a wrong clock, and so counts as due.
	result, err := s.background.Exec(ctx, schedule+` WHERE tidy_at NOT BETWEEN now() AND now() + interval '1 hour'`, maintenanceTimeout)
	// Without an updated row, pruning is not due, or another registrar is doing it.
	if err != nil || result.RowsAffected() == 0 {
		return nil // The health check reports a database that is down.
	}
	counting, err := s.prune(ctx)
	_, failure := s.background.Exec(ctx, schedule, min(counting*pauseRatio, time.Hour))
	return cmp.Or(err, failure)
}

// prune measures the bytes of each account (top-level owner), applies the age and size limits, and stores the totals.
// It returns how long measuring took.
func (s *Store) prune(ctx context.Context) (counting time.Duration, err error) {
	start := time.Now()
	// The four sums are: everything, entries that hold an unexpired idempotency key, removable bodies (arguments,
	// results and output), and removable entries without their bodies. Such keys protect their entries from removal, so
	// their bytes have a limit of their own. Pinned entries, such as unfinished runs, are never removed. 512 is the
	// overhead of a row.
	query := s.background.Query(ctx, `
		SELECT account, sum(`+entrySize+`),
			coalesce(sum(512 + octet_length(head)) FILTER (WHERE keyed AND `+withinKeyAge("e")+`), 0),
			coalesce(sum(`+bodySize+`) FILTER (WHERE NOT pinned), 0),
			coalesce(sum(512 + octet_length(head)) FILTER (WHERE NOT pinned AND NOT (keyed AND `+withinKeyAge("e")+`)), 0)
		FROM tandem_entries e GROUP BY account`)
	var usages []*usage
	err = query(func(rows pgx.Rows) (err error) {
		usages, err = pgx.CollectRows(rows, pgx.RowToAddrOfStructByPos[usage])
		return err
	})
	if err != nil {
		return time.Since(start), err
	}
	needed, err := s.findNeeded(ctx, isOpenRun)
	if err == nil { // In this order, a step that fails meanwhile is seen at least once.
		err = s.renewInputs(ctx, usages)
	}
	counting = time.Since(start)
	if err != nil {
		return counting, err
	}
	needed.spare(usages)
	if err := s.expire(ctx, usages, needed.ids); err != nil {
		return counting, err
	}
	if err := errors.Join(s.evictCalls(ctx, usages), s.evict(ctx, usages, needed.ids)); err != nil {
		return counting, err
	}
	var total int64
	accounts, keys := []string{}, []int64{}
	for _, u := range usages {
		total += u.Total
		if u.Keys > 0 {
			accounts, keys = append(accounts, u.Account), append(keys, u.Keys)
		}
	}
	// Besides storing the totals, this deletes the accounts that have neither keys nor an eviction within the age
	// limit. It also deletes old sequence numbers of commits (stamps), because the last one is enough to detect lost
	// commits.
	_, err = s.background.Exec(ctx, `
		WITH n AS (SELECT * FROM unnest($2::text[], $3::bigint[]) n (account, key_bytes)),
		keyed AS (INSERT INTO tandem_accounts TABLE n ON CONFLICT (account) DO UPDATE SET key_bytes = excluded.key_bytes),
		stamps AS (DELETE FROM tandem_commits WHERE stamp < `+lastStamp+`),
		others AS (UPDATE tandem_accounts SET key_bytes = 0 WHERE key_bytes > 0 AND account <> ALL ($2)),
		gone AS (DELETE FROM tandem_accounts WHERE key_bytes = 0 AND account <> ALL ($2) AND (evicted IS NULL OR evicted < (SELECT expired FROM tandem_meta)))
		UPDATE tandem_meta SET bytes = $1, key_bytes = (SELECT coalesce(sum(key_bytes), 0) FROM n)`, total, accounts, keys)
	// The next health check brings the new totals into the status.
	chans.Signal(s.health.checkNow)
	return counting, err
}

// expire removes the entries that did not change within the age limit, and subtracts them from usages, the byte counts
// of each account, which usually stands for one owner. expire records the cutoff first, so that the history never
// claims to reach back further than it does. The rows needed become half as old instead, so that a restore takes them, too.
func (s *Store) expire(ctx context.Context, usages []*usage, needed []pgtype.UUID) error {
	var before time.Time
	const begin = `UPDATE tandem_meta SET expired = greatest(expired, now() - $1::interval) RETURNING now() - $1::interval`
	if err := s.background.Query(ctx, begin, s.cfg.Age).Scan(&before); err != nil {
		return err
	}
	const renew = `UPDATE tandem_entries SET changed = now() - $3::interval WHERE id = ANY ($1) AND NOT pinned AND changed < $2`
	if _, err := s.background.Exec(ctx, renew, needed, before, s.cfg.Age/2); err != nil {
		return err
	}
	sql := `
		WITH gone AS (
			DELETE FROM tandem_entries e WHERE id = ANY (ARRAY (SELECT id FROM tandem_entries e WHERE changed < $2 AND ` + isRemovable + oldestFirst + `))
			RETURNING ` + entrySize + ` AS size, ` + bodySize + ` AS body
		) SELECT coalesce(sum(size), 0), coalesce(sum(body), 0) FROM gone`
	for _, u := range usages {
		// Plain is the size of the account's removable entries without their arguments, results and output, which
		// Bodies counts. Each statement deletes a limited number of them.
		for u.Plain > 0 {
			var size, bodies int64
			if err := s.background.Query(ctx, sql, u.Account, before).Scan(&size, &bodies); err != nil {
				return err
			}
			if size == 0 {
				break
			}
			u.Total -= size
			u.Bodies -= bodies
			u.Plain -= size - bodies
		}
	}
	return nil
}

// firstBytes returns a query for the ids and sizes of the oldest rows that meet condition, just enough to total $2
// bytes. size is the SQL expression for the bytes of a row.
func firstBytes(size, condition string) string {
	return `SELECT id, size FROM (
		SELECT id, size, sum(size) OVER (ORDER BY changed, id) - size AS before
		FROM (SELECT id, changed, ` + size + ` AS size FROM tandem_entries e WHERE ` + condition + oldestFirst + `) oldest
	) summed WHERE before < $2`
}

// These remove about $2 bytes of the account $1, except for the rows $3, and return how many, and of how many rows.
var (
	evictBodies = `
		WITH first AS (` + firstBytes(bodySize, `account = $1 AND NOT pinned AND body IS NOT NULL AND `+isUnneeded) + `),
		gone AS (UPDATE tandem_entries SET body = NULL WHERE id = ANY (ARRAY (SELECT id FROM first)))
		SELECT coalesce(sum(size), 0), count(*) FROM first`
	evictEntries = `
		WITH first AS (` + firstBytes(entrySize, isRemovable+` AND `+isUnneeded) + `),
		gone AS (DELETE FROM tandem_entries WHERE id = ANY (ARRAY (SELECT id FROM first)) RETURNING changed),
		loss AS (SELECT max(changed) AS newest, count(*) AS n FROM gone HAVING count(*) > 0 AND $1 NOT LIKE '/%'), -- Not routine ends or calls.
		meta AS (UPDATE tandem_meta SET evicted = greatest(evicted, newest), evictions = evictions + n FROM loss),
		account AS (
			INSERT INTO tandem_accounts AS a (account, evicted) SELECT $1, newest FROM loss
			ON CONFLICT (account) DO UPDATE SET evicted = greatest(a.evicted, excluded.evicted)
		) SELECT coalesce(sum(size), 0), count(*) FROM first`
)

// evict removes what exceeds the size limit: first the events about routine stops of actors, such as idle ones, and
// then the data of the owner who uses most. Failed calls have a limit of their own, and are left out.
func (s *Store) evict(ctx context.Context, usages []*usage, needed []pgtype.UUID) error {
	usages = slices.DeleteFunc(slices.Clone(usages), (*usage).isOfCalls)
	var total, removable, routine int64
	// Bodies and Plain are the removable bytes in the arguments, results and output of runs, and in the entries
	// themselves.
	for _, u := range usages {
		total, removable = total+u.Total, removable+u.Bodies+u.Plain
		if u.Account == routineAccount {
			routine = u.Plain
		}
	}
	// Excess spares a minimum of history, but lets all routine events go. Small steps spread the loss over accounts of
	// similar size.
	return s.remove(ctx, usages, store.Excess(s.cfg.Size, total, removable, routine), s.cfg.Size/128, needed)
}

// remove frees excess bytes from the accounts in usages, most of which stand for one owner. It begins with the account
// of routine events, such as the stops of idle actors, and then always picks the largest. It frees about step bytes at
// a time, so that accounts of similar size share the loss. An account loses the arguments, results and output of runs
// (Bodies) before whole entries (Plain). If a statement frees nothing, the remaining rows are locked or protected, and
// are not tried again.
func (s *Store) remove(ctx context.Context, usages []*usage, excess, step int64, needed []pgtype.UUID) error {
	for excess > 0 {
		u := slices.MaxFunc(usages, byWeight)
		sql, removable := evictEntries, &u.Plain
		if u.Bodies > 0 {
			sql, removable = evictBodies, &u.Bodies
		}
		// Accounts with nothing to remove rank last, so no other account has anything either.
		if *removable <= 0 {
			return nil
		}
		var size, rows int64
		if err := s.background.Query(ctx, sql, u.Account, min(excess, step), needed).Scan(&size, &rows); err != nil {
			return err
		}
		// The status counts evicted failed calls separately.
		if u.isOfCalls() {
			s.evictedCalls.Add(uint64(rows))
		}
		excess -= size
		u.Total -= size
		*removable -= size
		if size == 0 {
			*removable = 0
		}
	}
	return nil
}

// byWeight orders accounts for eviction, with the first victim last: the events about routine stops of actors, such as
// idle ones, go first, because there may be millions, and then the data of the owner who uses most. Accounts with
// nothing removable sort lowest.
func byWeight(a, b *usage) int {
	weight := func(u *usage) int64 {
		switch {
		// These are the removable bytes in the arguments, results and output of runs, and in the entries themselves.
		case u.Bodies <= 0 && u.Plain <= 0:
			return -1
		case u.Account == routineAccount:
			return 1 << 62
		}
		return u.Total
	}
	return cmp.Compare(weight(a), weight(b))
}
