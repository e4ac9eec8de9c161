package postgres

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// How long the database may take.
const (
	defaultTimeout = 5 * time.Second
	commandTimeout = 30 * time.Second // In its place, for a command.
	choreTimeout   = 5 * time.Minute  // For what reads all entries.
)

// settings are those of every session. Each statement is written for an index, and the planner must not prefer a scan
// because the table was small when it last looked.
const settings = `
SET default_transaction_isolation = 'read committed'; SET client_encoding = 'UTF8';
SET lock_timeout = '1s'; SET statement_timeout = '10min'; SET idle_in_transaction_session_timeout = '10s';
SET tcp_keepalives_idle = 30; SET tcp_keepalives_interval = 10; SET tcp_keepalives_count = 3;
SET enable_seqscan = off; SET enable_hashjoin = off; SET enable_mergejoin = off; SET jit = off;
SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') IN ('off', 'local');`

// planOnce is for sessions whose statements find rows only by their ids.
const planOnce = `SET plan_cache_mode = force_generic_plan;`

// The names under which sessions appear in pg_stat_activity.
const (
	registrarName = "tandem registrar"
	commandName   = "tandem command"
)

// A querier is a connection, a transaction or a pool.
type querier interface {
	Begin(ctx context.Context) (pgx.Tx, error)
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// config returns how to make sessions that have the settings, and more. They break when life ends, even if the
// database does not answer.
func (a *Address) config(life context.Context, name, more string, timeout time.Duration) *pgx.ConnConfig {
	cfg := a.cfg.Copy()
	cfg.RuntimeParams["application_name"] = name
	cfg.ConnectTimeout = cmp.Or(cfg.ConnectTimeout, timeout)
	if cfg.ValidateConnect == nil {
		cfg.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	cfg.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		ctx, stop := context.WithTimeout(ctx, timeout)
		defer stop()
		return conn.Exec(ctx, settings+more).Close()
	}
	dial := cfg.DialFunc
	cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		defer context.AfterFunc(life, stop)()
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &boundConn{conn, context.AfterFunc(life, func() { _ = conn.Close() })}, nil
	}
	return cfg
}

// A boundConn is a connection that a context closes.
type boundConn struct {
	net.Conn
	unbind func() bool
}

// Close implements [net.Conn].
func (c *boundConn) Close() error {
	c.unbind()
	return c.Conn.Close()
}

// newPool returns a pool of at most size sessions. It connects when they are needed.
func newPool(cfg *pgx.ConnConfig, size int32) (*pgxpool.Pool, error) {
	pool, err := pgxpool.ParseConfig("") // Only this makes a usable configuration.
	if err != nil {
		return nil, errors.New("the variables that begin with PG do not describe a connection")
	}
	pool.ConnConfig = cfg
	pool.MaxConns = size
	pool.MaxConnIdleTime = time.Minute
	return pgxpool.NewWithConfig(context.Background(), pool)
}

// hangUp ends a session.
func hangUp(conn *pgx.Conn) {
	ctx, stop := context.WithTimeout(context.Background(), time.Second)
	defer stop()
	_ = conn.Close(ctx) // The connection is closed in any case.
}

// The codes of errors of PostgreSQL.
const (
	codeDeadlock     = "40P01"
	codeNoPrivilege  = "42501"
	codeNoTable      = "42P01"
	codeLockTimedOut = "55P03"
)

// codeOf returns the code with which the database has refused a statement, or "".
func codeOf(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// endFrozen ends the sessions of registrars that have locked rows of these tables, and then fallen silent. That happens
// if the network fails in the middle of a message.
const endFrozen = `
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE application_name = '` + registrarName + `' AND usename = session_user AND datname = current_database()
	AND wait_event_type = 'Client' AND backend_xid IS NOT NULL AND xact_start < clock_timestamp() - interval '1s'
	AND pid IN (SELECT pid FROM pg_locks WHERE relation IN ('tandem_entries'::regclass, 'tandem_term'::regclass, 'tandem_meta'::regclass))`

// despiteLocks repeats a statement while it times out on locks, until ctx is done (P5).
func despiteLocks(ctx context.Context, db querier, statement func() error) error {
	for {
		err := statement()
		if code := codeOf(err); code != codeLockTimedOut && code != codeDeadlock {
			return err
		}
		// Without the privilege for that, the session ends when its connection does.
		if _, failure := db.Exec(ctx, endFrozen); failure != nil && codeOf(failure) != codeNoPrivilege {
			return err
		}
	}
}

// awaitStandbys returns once the synchronous standbys have all that is committed. A commit whose wait for them was
// canceled is visible, though a failover loses it. Only a statement that writes waits for them.
func awaitStandbys(ctx context.Context, db querier) error {
	return despiteLocks(ctx, db, func() error {
		_, err := db.Exec(ctx, `UPDATE tandem_meta SET version = version`)
		return err
	})
}
