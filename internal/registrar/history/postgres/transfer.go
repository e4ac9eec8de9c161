package postgres

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/outbox"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Backup writes all entries to w, up to the newest one at the time of the call. It reads them in pages, so no
// connection is in use while w blocks. Buffered writes are flushed once, at the start. b describes the
// backup.
func (s *Store) Backup(ctx context.Context, w io.Writer, b store.Backup) error {
	return store.WriteBackup(w, b, func(_ *store.Backup, yield func(*store.Entry) error) error {
		last, err := s.ids(ctx, `SELECT id FROM tandem_entries ORDER BY id DESC LIMIT 1`)
		if err != nil || len(last) == 0 {
			return err
		}
		// The first page begins after the zero id. A page has at most maxWrites entries, and about maxBytes.
		for after := (pgtype.UUID{Valid: true}); ; {
			var page []*store.Entry
			err := s.readUnflushed(ctx, func(ctx context.Context) (err error) {
				page, err = collect(ctx, s.readers, backupPage, after, uuid(last[0]), maxWrites, maxBytes)
				return err
			})
			if err != nil || len(page) == 0 {
				return err
			}
			for _, e := range page {
				if err := yield(e); err != nil {
					return err
				}
			}
			after = uuid(page[len(page)-1].ID())
		}
	})
}

// backupPage reads the entries after the id $1 up to $2: at most $3, with about $4 bytes.
const backupPage = `
SELECT ` + wholeColumns + ` FROM (
	SELECT *, sum(size) OVER (ORDER BY id) - size AS before
	FROM (SELECT *, ` + entrySize + ` AS size FROM tandem_entries e WHERE id > $1 AND id <= $2 ORDER BY id LIMIT $3) page
) e WHERE before < $4 ORDER BY id`

// Errors of imports.
var (
	ErrInUse      = errors.New("a registrar is using it")
	ErrHasHistory = errors.New("it has a history already")
)

// A Source calls yield for each entry of a history, and describes it. Only a nil error says that these were all.
type Source func(yield func(*store.Entry) error) (store.Backup, error)

// Restore puts a backup into a database that no registrar uses, and marks its open runs as restored, so that the queued
// ones, which may have run since, wait for an operator to release them. If the database has entries, it fails unless
// replace is set. Then kept is the table that has them now. After an error nothing has changed.
func Restore(ctx context.Context, a *Address, from Source, replace bool) (b store.Backup, kept string, err error) {
	err = transact(ctx, a, func(tx executor) (err error) {
		var hasEntries bool
		switch err := tx.Query(ctx, `SELECT EXISTS (TABLE tandem_entries)`).Scan(&hasEntries); {
		case err != nil:
			return err
		case hasEntries && !replace:
			return ErrHasHistory
		case hasEntries:
			// The name ends with the date, the time and the milliseconds.
			kept = "tandem_replaced_" + time.Now().UTC().Format("20060102_150405_") + time.Now().Format(".000")[1:]
			if _, err := tx.conn.Exec(ctx, `CREATE TABLE `+kept+` AS TABLE tandem_entries; TRUNCATE tandem_entries, tandem_accounts`); err != nil {
				return err
			}
		}
		if b, _, err = copyFrom(ctx, saver{db: tx}, from); err != nil {
			return err
		}
		// A new epoch marks all open runs as restored. The history lacks what happened after the backup, so it claims
		// to reach back only to now. That supersedes expired and evicted, the times up to which the age and size limits
		// removed entries. The last three columns track imports of registrars' files, and are reset.
		_, err = tx.Exec(ctx, `UPDATE tandem_meta SET epoch = epoch + 1, since = now(), expired = NULL, evicted = NULL, moved = '{}', voters = 0, has_queue = false`)
		return err
	})
	return b, kept, err
}

// Move merges the file of a stopped registrar into a database that no registrar uses. After an error nothing has
// changed.
//
// One registrar of several may have missed that a run has begun. So missing is how many more of their files the
// database needs before a registrar starts. Otherwise the queued runs wait for an operator to release them, so that
// none runs twice. Once a registrar has used the database, its queue stays as it is, and only the queued runs that a
// file adds or changes wait that way.
func Move(ctx context.Context, a *Address, from Source) (b store.Backup, missing int, err error) {
	err = transact(ctx, a, func(tx executor) (err error) {
		var isUsed, hasQueue bool
		if err := tx.Query(ctx, `SELECT used FROM tandem_meta`).Scan(&isUsed); err != nil {
			return err
		}
		if b, hasQueue, err = copyFrom(ctx, saver{db: tx, holdsQueued: isUsed}, from); err != nil || isUsed {
			return err
		}
		// moved is the set of imported files whose registrars had a vote in the Raft group; b.File is zero for any
		// other. A majority of the voters is needed, unless no file had a vote or a queued run, as in a history
		// without a queue.
		const sql = `
			UPDATE tandem_meta SET moved = array_remove(array_remove(moved, $1) || $1::uuid, NULL),
				voters = greatest(voters, $2), since = least(since, $3), has_queue = has_queue OR $4
			RETURNING CASE WHEN has_queue OR moved <> '{}' THEN greatest(voters / 2 + 1 - cardinality(moved), 0) ELSE 0 END`
		return tx.Query(ctx, sql, uuidOrNull(b.File), b.Voters, timeOrNull(b.Oldest), hasQueue).Scan(&missing)
	})
	return b, missing, err
}

// transact calls change in a transaction during which no registrar writes. It first creates or updates the tables. It
// fails with [ErrInUse] while a registrar is the leader.
func transact(ctx context.Context, a *Address, change func(executor) error) error {
	return withConnection(ctx, a, commandTimeout, func(db executor) error {
		if err := migrate(ctx, db, commandTimeout); err != nil {
			return err
		}
		// Find the origin, which identifies this database and differs in a copy made from a dump. It is saved below if
		// the tables have none yet, so that registrars can later recognize such a copy.
		var p location
		if err := db.Query(ctx, `SELECT `+thisServer).Scan(&p.server); err != nil {
			return err
		}
		if err := p.locate(ctx, db); err != nil {
			return err
		}
		return db.with(setting("lock_timeout", "30s")).transact(ctx, func(tx executor) error {
			if _, err := tx.Exec(ctx, `LOCK tandem_term, tandem_entries, tandem_meta IN EXCLUSIVE MODE`); err != nil {
				return err
			}
			var isInUse bool
			if err := tx.Query(ctx, `SELECT `+leaderIsAlive+` FROM tandem_term`).Scan(&isInUse); err != nil {
				return err
			}
			if isInUse {
				return ErrInUse
			}
			// Ending the expired term keeps a frozen leader from writing later. tidy_at makes pruning due at once.
			if _, err := tx.Exec(ctx, `WITH term AS (`+endLeaderTerm+`) UPDATE tandem_meta SET origin = coalesce(origin, $1), tidy_at = now()`, p.origin); err != nil {
				return err
			}
			if err := change(tx); err != nil {
				return err
			}
			// An import outdates the planner's statistics.
			_, err := tx.Exec(ctx, `ANALYZE tandem_entries`)
			return err
		})
	})
}

// copyFrom merges all entries of a source, and reports whether it has queued runs. The tables get the source's realm,
// which is the namespace of its cluster. It fails if they have another.
func copyFrom(ctx context.Context, to saver, from Source) (b store.Backup, hasQueue bool, err error) {
	entries, size := make(batch), 0
	needsNote := false
	flush := func() error {
		defer clear(entries)
		size = 0
		return to.save(ctx, slices.Collect(maps.Values(entries)))
	}
	b, err = from(func(e *store.Entry) error {
		hasQueue = hasQueue || e.IsUnbegun()
		needsNote = needsNote || e.NeedsHoldNote()
		// Entries are saved in batches. Merge adds e to the batch, and returns by how many bytes that grew.
		if size += outbox.Merge(entries, e); len(entries) < maxWrites && size < maxBytes {
			return nil
		}
		return flush()
	})
	// A plain history file names no realm.
	if err == nil && b.Realm != "" {
		var has string
		err = to.db.Query(ctx, `UPDATE tandem_meta SET realm = coalesce(realm, $1) RETURNING realm`, b.Realm).Scan(&has)
		err = cmp.Or(err, checkRealm(has, b.Realm))
	}
	if err != nil {
		return b, false, err
	}
	if needsNote && to.holdsQueued {
		outbox.Merge(entries, store.HoldNote(queue.HoldImport, time.Now()))
	}
	return b, hasQueue, flush()
}
