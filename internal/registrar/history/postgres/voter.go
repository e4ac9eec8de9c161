package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/internal/actor/lease"
)

// foundVoter leaves the empty state with which the first host of a new cluster need not wait. It belongs in the
// transaction that stores that cluster's new keys.
const foundVoter = `UPDATE tandem_voter SET version = version + 1, host = 0, state = '', server = ` + thisServer

// readVoter gives no row on a standby. That does not see what the host writes, and keeps thisServer when it is promoted.
const readVoter = `
SELECT version, host, name, promise, ceiling, CASE WHEN $1 THEN state END, state IS NOT NULL AND server = ` + thisServer + `,
	` + thisServer + `, clock_timestamp(), (SELECT registrar = $2 FROM tandem_term WHERE ` + leaderIsAlive + `)
FROM tandem_voter WHERE NOT pg_is_in_recovery()`

// writeVoter must commit synchronously: PostgreSQL keeps thisServer when it recovers from the crash of one process.
const writeVoter = `
UPDATE tandem_voter SET version = $1, host = $2, name = $3, promise = $4, ceiling = $5, state = $6, server = $7
WHERE version = $1::bigint - 1 AND ` + thisServer + ` = $7`

// connectPause is how long a host uses the pool after it has failed to get a connection of its own.
const connectPause = 5 * time.Second

// A VoterTable implements [lease.Table]. A host has a connection of its own, so that other work cannot delay its
// renewals. The other copies borrow one.
type VoterTable struct {
	store *Store

	host    int64     // Of the last write that has succeeded, while the row may still name it. Otherwise zero.
	conn    *pgx.Conn // nil unless host is set.
	refused time.Time // When it last got no connection.
}

// VoterTable returns the row of the shared voter. The caller must close it before the store.
func (s *Store) VoterTable() *VoterTable { return &VoterTable{store: s} }

// Read implements [lease.Table].
func (t *VoterTable) Read(ctx context.Context, withState bool) (v lease.View, err error) {
	ctx, stop := context.WithTimeout(ctx, t.store.cfg.Timeout)
	defer stop()
	var dispatches *bool
	err = t.executor(ctx).Query(ctx, readVoter, withState, uuid(t.store.cfg.ID)).Scan(
		&v.Version, &v.Host, &v.Name, &v.Promise, &v.Ceiling, &v.State, &v.HasState, &v.Run, &v.Clock, &dispatches)
	if err != nil {
		return v, t.fail(err)
	}
	if dispatches != nil {
		v.Dispatcher = lease.OtherCopy
		if *dispatches {
			v.Dispatcher = lease.ThisCopy
		}
	}
	if v.Host != t.host {
		t.Close()
	}
	return v, nil
}

// Write implements [lease.Table].
func (t *VoterTable) Write(ctx context.Context, run string, row lease.Row) (isWritten bool, err error) {
	s := t.store
	ctx, stop := context.WithTimeout(ctx, 2*s.cfg.Timeout)
	defer stop()
	// A copy takes the row only in tables that it has found to be its cluster's (P7). A host needs no such check, which
	// may fail for reasons that do not concern it.
	if t.host == 0 || row.Host != t.host && row.Host != 0 {
		if err := s.checkUsable(ctx); err != nil {
			return false, err
		}
		if s.location().server != run {
			return false, s.cfg.Address.wrapError(errOtherServer)
		}
	}
	db := t.executor(ctx)
	err = retryOnLockError(ctx, db, func() error {
		result, err := db.Exec(ctx, writeVoter, row.Version, row.Host, sanitizeText(row.Name, maxText), row.Promise, row.Ceiling, row.State, run)
		isWritten = result.RowsAffected() > 0
		return err
	})
	if err != nil {
		return false, t.fail(err)
	}
	if isWritten {
		t.host = row.Host
	}
	return isWritten, nil
}

// executor returns where the next statement runs.
func (t *VoterTable) executor(ctx context.Context) executor {
	if t.host != 0 && t.conn == nil && time.Since(t.refused) >= connectPause {
		var err error
		if t.conn, err = t.store.connect(ctx); err != nil { // The pool serves meanwhile.
			t.refused = time.Now()
		}
	}
	if t.conn == nil {
		return t.store.background
	}
	return executor{conn: t.conn, extraSettings: planOnce}
}

// fail ends the connection on which err has happened, and names the database in err.
func (t *VoterTable) fail(err error) error {
	t.disconnect()
	return t.store.cfg.Address.wrapError(err)
}

func (t *VoterTable) disconnect() {
	if t.conn != nil {
		closeConn(t.conn)
		t.conn = nil
	}
}

// Close ends the connection of a host.
func (t *VoterTable) Close() {
	t.host = 0
	t.disconnect()
}
