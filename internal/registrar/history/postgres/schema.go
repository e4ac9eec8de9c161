package postgres

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/internal/base/release"
)

// migrations has the changes of the schema, whose names begin with their numbers. A released one never changes.
//
//go:embed migrations/*.sql
var migrations embed.FS

// A tableState says what a database has. It is zero without tables.
type tableState struct {
	migration int           // The number of the last one applied.
	build     release.Build // Of the registrars that use them.
}

// areCurrent reports whether a release that knows newest migrations can use the tables as they are.
func (t tableState) areCurrent(newest int) bool { return t.migration >= newest && !t.changesProtocol() }

// versionOf describes the tables. newest is the last migration that this release knows. It fails if the encoding cannot
// hold UTF-8, or the tables need a later release.
func versionOf(ctx context.Context, db executor, newest int) (t tableState, err error) {
	var exists bool
	var encoding string
	const look = `SELECT EXISTS (SELECT FROM pg_tables WHERE tablename = 'tandem_meta' AND schemaname = ANY (current_schemas(false))),
		current_setting('server_encoding')`
	switch err := db.Query(ctx, look).Scan(&exists, &encoding); {
	case err != nil:
		return t, err
	// SQL_ASCII stores bytes unchanged, so it can hold UTF-8, too.
	case encoding != "UTF8" && encoding != "SQL_ASCII":
		return t, fmt.Errorf("its encoding is %s; create the database with ENCODING UTF8", encoding)
	case !exists:
		return t, nil
	}
	var build string
	var needed int // The last migration that a registrar must know.
	// Old tables lack the column migration. Through to_jsonb, it reads as NULL instead of failing the query.
	const versions = `SELECT version, coalesce((to_jsonb(m) ->> 'migration')::int, version), coalesce(to_jsonb(m) ->> 'build', '') FROM tandem_meta m`
	switch err := db.Query(ctx, versions).Scan(&needed, &t.migration, &build); {
	case errors.Is(err, pgx.ErrNoRows):
		return t, errors.New("the table tandem_meta is empty; if the database is being restored, wait for the end of that")
	case err != nil:
		return t, err
	case needed > newest:
		return t, fmt.Errorf("its tables are of a later release: they have version %d, and this release knows %d; update this registrar", needed, newest)
	}
	t.build = release.ParseBuild(build)
	return t, nil
}

// needTables fails if the database has no tables of a history, and otherwise brings them up to date.
func needTables(ctx context.Context, db executor) error {
	// Any other error is left for migrate to report.
	if _, err := db.Exec(ctx, `SELECT FROM tandem_meta`); codeOf(err) == codeNoTable {
		return errors.New("it has no history; check the name of the database and its schema")
	}
	return migrate(ctx, db, commandTimeout)
}

// endLeaderTerm is the part of a statement that ends the present leader term.
const endLeaderTerm = `UPDATE tandem_term SET id = gen_random_uuid(), renewed = '-infinity'`

// holdAll marks all open runs as restored ones, and counts those that are queued. $1 is that of addStamp.
const holdAll = `
WITH meta AS (UPDATE tandem_meta SET epoch = epoch + 1, since = now()), term AS (` + endLeaderTerm + `), stamp AS (` + addStamp + `)
SELECT count(*) FROM tandem_entries WHERE state = 'queued'`

// Hold marks all unfinished runs of a database as restored from a backup. The queued ones may have run since the
// backup, so they then wait for an operator's approval. Hold returns how many of them are queued.
func Hold(ctx context.Context, a *Address) (queued int, err error) {
	err = withConnection(ctx, a, commandTimeout, func(db executor) error {
		if err := needTables(ctx, db); err != nil {
			return err
		}
		// The 0 sets no lower bound for the stamp (sequence number) of this commit.
		return retryOnLockError(ctx, db, func() error { return db.Query(ctx, holdAll, 0).Scan(&queued) })
	})
	return queued, err
}

// withConnection opens a connection for a one-off task such as a command, calls use with it, and closes it. timeout is
// for connecting to each host. Errors get the name of the database.
func withConnection(ctx context.Context, a *Address, timeout time.Duration, use func(executor) error) error {
	conn, err := pgx.ConnectConfig(ctx, a.config(ctx, commandName, timeout))
	if err == nil {
		defer closeConn(conn)
		// planOnce makes PostgreSQL reuse one plan for each prepared statement. The name keeps registrars from
		// terminating the session as a frozen registrar's. The idle timeout is long, because an import reads its input
		// within a transaction.
		more := planOnce + setting("application_name", commandName) + setting("idle_in_transaction_session_timeout", "10min")
		err = use(executor{conn: conn, extraSettings: more})
	}
	return a.wrapError(err)
}
