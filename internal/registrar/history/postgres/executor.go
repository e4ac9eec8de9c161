package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// How long the database may take.
const (
	defaultTimeout     = 5 * time.Second
	commandTimeout     = 30 * time.Second // In its place, for a command.
	maintenanceTimeout = 5 * time.Minute  // For what reads all entries.
)

// settings are those of every transaction. Each statement is written for an index, and the planner must not prefer a
// scan because the table was small when it last looked.
const settings = `
SELECT set_config('lock_timeout', '1s', true), set_config('statement_timeout', '10min', true),
	set_config('application_name', '` + registrarName + `', true),
	set_config('idle_in_transaction_session_timeout', '10s', true), set_config('jit', 'off', true),
	set_config('enable_seqscan', 'off', true), set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true),
	CASE WHEN current_setting('synchronous_commit') IN ('off', 'local') THEN set_config('synchronous_commit', 'on', true) END`

// Further settings.
const (
	// planOnce is for statements that find rows only by their ids.
	planOnce = `, set_config('plan_cache_mode', 'force_generic_plan', true)`
	// asyncCommit is for changes that need not last before the next commit of a leader term, which also writes them.
	asyncCommit = `, set_config('synchronous_commit', 'off', true)`
)

// setting returns a further setting.
func setting(name, value string) string { return `, set_config('` + name + `', '` + value + `', true)` }

// directSettings apply, and give a row, only on a direct connection: a pooler tells its clients a process id of its
// own.
const directSettings = `
SELECT set_config('tcp_keepalives_idle', '30', false), set_config('tcp_keepalives_interval', '10', false),
	set_config('tcp_keepalives_count', '3', false), set_config('application_name', '%s', false) WHERE pg_backend_pid() = %d`

const (
	preparedKey = "prepared" // In the data of a direct connection, for the set of its prepared statements.
	maxPrepared = 256        // Further statements are planned each time.
)

// The names under which connections appear in pg_stat_activity.
const (
	registrarName = "tandem registrar"
	commandName   = "tandem command"
)

// An executor runs statements on a connection, or on any connection of a pool. Behind a pooler, each transaction may
// reach another process of the server. So each brings its own settings, and leaves nothing there (P10).
type executor struct {
	conn          *pgx.Conn
	pool          *pgxpool.Pool
	share         *poolShare // Of pool. Only stateless copies have one.
	extraSettings string     // Further settings.
}

// with returns e with further settings.
func (e executor) with(more string) executor {
	e.extraSettings += more
	return e
}

// use calls f with an executor that is bound to one connection: that of e, or else one borrowed from e's pool.
func (e executor) use(ctx context.Context, f func(executor) error) error {
	if e.conn != nil {
		return f(e)
	}
	bound := func(c *pgxpool.Conn) error { return f(executor{conn: c.Conn(), extraSettings: e.extraSettings}) }
	if e.share != nil {
		return e.share.lend(ctx, bound)
	}
	return e.pool.AcquireFunc(ctx, bound)
}

// transact calls f with an executor for one transaction.
func (e executor) transact(ctx context.Context, f func(executor) error) error {
	return e.use(ctx, func(e executor) error {
		return pgx.BeginTxFunc(ctx, e.conn, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(pgx.Tx) error { return f(e) })
	})
}

// send runs the statements that add queues as one message and one transaction, after the executor's settings.
// Statements are prepared only on a direct connection, because a pooler may send each transaction to another server
// process.
func (e executor) send(ctx context.Context, add func(*pgx.Batch)) error {
	var b pgx.Batch
	// The server's default may be stricter. It is overridden for this transaction only, because a pooler shares the
	// session with other clients.
	b.Queue(`SET transaction_isolation = 'read committed'`)
	b.Queue(settings + e.extraSettings)
	add(&b)
	return e.use(ctx, func(e executor) error {
		registerArrays(e.conn.TypeMap())
		// Only a direct connection has this set of the statements that it has prepared.
		prepared, isDirect := e.conn.PgConn().CustomData()[preparedKey].(map[string]bool)
		for _, q := range b.QueuedQueries {
			// Statements beyond maxPrepared still work, but the server plans them each time.
			if isDirect && !prepared[q.SQL] && len(prepared) < maxPrepared {
				if _, err := e.conn.Prepare(ctx, q.SQL, q.SQL); err != nil {
					return err
				}
				prepared[q.SQL] = true
			}
		}
		return e.conn.SendBatch(ctx, &b).Close()
	})
}

// Exec runs a statement.
func (e executor) Exec(ctx context.Context, sql string, args ...any) (tag pgconn.CommandTag, err error) {
	err = e.send(ctx, func(b *pgx.Batch) {
		b.Queue(sql, args...).Exec(func(t pgconn.CommandTag) error { tag = t; return nil })
	})
	return tag, err
}

// Query returns a query, which runs when it is read.
func (e executor) Query(ctx context.Context, sql string, args ...any) pending {
	return func(read func(pgx.Rows) error) error {
		return e.send(ctx, func(b *pgx.Batch) { b.Queue(sql, args...).Query(read) })
	}
}

// A pending runs a query, and calls read with its rows.
type pending func(read func(pgx.Rows) error) error

// each scans each row into targets as it arrives, and calls f.
func (p pending) each(targets []any, f func() error) error {
	return p(func(rows pgx.Rows) error {
		_, err := pgx.ForEachRow(rows, targets, f)
		return err
	})
}

// Scan runs the query and scans its row into targets. It returns [pgx.ErrNoRows] if there is none.
func (p pending) Scan(targets ...any) error {
	missing := pgx.ErrNoRows
	if err := p.each(targets, func() error { missing = nil; return nil }); err != nil {
		return err
	}
	return missing
}

// config returns the settings for a new connection, with freshly read credentials. By default, only a writable server
// is accepted. After connecting, a query detects whether there is no pooler in between, which allows prepared
// statements. The socket is closed when life ends, so that an unresponsive database cannot block a shutdown. name
// identifies a direct connection in pg_stat_activity.
func (a *Address) config(life context.Context, name string, timeout time.Duration) *pgx.ConnConfig {
	cfg := a.fresh()
	delete(cfg.RuntimeParams, "application_name") // pgbouncer would pass it on to clients that have none.
	cfg.RuntimeParams["client_encoding"] = "UTF8"
	// This mode uses no named prepared statements, so it works behind a pooler.
	cfg.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	cfg.DescriptionCacheCapacity = maxPrepared
	cfg.ConnectTimeout = cmp.Or(cfg.ConnectTimeout, timeout)
	if cfg.ValidateConnect == nil {
		cfg.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	cfg.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		ctx, stop := context.WithTimeout(ctx, timeout)
		defer stop()
		results, err := conn.Exec(ctx, fmt.Sprintf(directSettings, name, conn.PID())).ReadAll()
		// The query returns a row only if the PID is the server's own, and not one made up by a pooler. The empty set
		// of prepared statements marks the connection as direct.
		if err == nil && len(results[0].Rows) > 0 {
			conn.CustomData()[preparedKey] = make(map[string]bool)
		}
		return err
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

// newPool returns a pool of at most size connections. It connects when they are needed. Each new connection calls
// config, and so gets the current URL and password.
func newPool(config func() *pgx.ConnConfig, size int32) (*pgxpool.Pool, error) {
	cfg, err := poolConfig(config, size)
	if err != nil {
		return nil, err
	}
	return pgxpool.NewWithConfig(context.Background(), cfg)
}

// poolConfig returns the settings of such a pool.
func poolConfig(config func() *pgx.ConnConfig, size int32) (*pgxpool.Config, error) {
	// pgxpool accepts only a configuration from ParseConfig. With an empty URL, that reads the PG* environment
	// variables.
	pool, err := pgxpool.ParseConfig("")
	if err != nil {
		return nil, errors.New("the variables that begin with PG do not describe a connection")
	}
	pool.BeforeConnect = func(_ context.Context, cfg *pgx.ConnConfig) error {
		*cfg = *config()
		return nil
	}
	pool.MaxConns = size
	pool.MaxConnIdleTime = time.Minute
	return pool, nil
}

// closeConn ends a connection.
func closeConn(conn *pgx.Conn) {
	ctx, stop := context.WithTimeout(context.Background(), time.Second)
	defer stop()
	_ = conn.Close(ctx) // The connection is closed in any case.
}

// The codes of errors of PostgreSQL.
const (
	codeUnsupported  = "0A000"
	codeDeadlock     = "40P01"
	codeNoPrivilege  = "42501"
	codeNoTable      = "42P01"
	codeWrongState   = "55000"
	codeLockTimedOut = "55P03"
)

// codeOf returns the code with which the database has refused a statement, or "".
func codeOf(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// endFrozen ends the PostgreSQL sessions of registrars that have locked rows of these tables, and then fallen silent.
// That happens if the network fails in the middle of a message.
const endFrozen = `
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE application_name = '` + registrarName + `' AND usename = session_user AND datname = current_database()
	AND wait_event_type = 'Client' AND backend_xid IS NOT NULL AND xact_start < clock_timestamp() - interval '1s'
	AND pid IN (SELECT pid FROM pg_locks WHERE relation IN ('tandem_entries'::regclass, 'tandem_term'::regclass, 'tandem_meta'::regclass,
		to_regclass('tandem_shared'), to_regclass('tandem_voter')))`

// retryOnLockError retries statement after lock timeouts and deadlocks, until ctx is done. Before each retry, it
// terminates the sessions of registrars that froze while holding locks, which would block all others.
func retryOnLockError(ctx context.Context, db executor, statement func() error) error {
	for {
		err := statement()
		if code := codeOf(err); code != codeLockTimedOut && code != codeDeadlock {
			return err
		}
		// Retry even without the privilege to terminate sessions: a frozen one also ends when its connection does.
		if _, failure := db.Exec(ctx, endFrozen); failure != nil && codeOf(failure) != codeNoPrivilege {
			return err
		}
	}
}

// awaitStandbys returns once the synchronous standbys have all that is committed. A commit whose wait for them was
// canceled is visible, though a failover loses it. Only a statement that writes waits for them.
func awaitStandbys(ctx context.Context, db executor) error {
	return retryOnLockError(ctx, db, func() error {
		_, err := db.Exec(ctx, `UPDATE tandem_meta SET version = version`)
		return err
	})
}
