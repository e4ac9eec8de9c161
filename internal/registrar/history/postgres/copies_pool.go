package postgres

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// A database may have twenty stateless copies, and allow only a hundred connections. This file keeps those of one copy
// few (P12).

const (
	// A statement waits for a busy connection for growAfter before it opens another, unless growAbove others wait, too.
	growAfter = 100 * time.Millisecond
	growAbove = 6
	// refusalPause is how long no connection is opened after the database has refused one.
	refusalPause = time.Second
	// A connection that was idle for idleTime is closed at the next sweep. Each sweep changes which connection is used
	// first, so they must be further apart than that.
	idleTime   = 2 * time.Second
	sweepEvery = 3 * time.Second

	codeTooManyConnections = "53300"
)

// errOvertaken makes a stateless copy give back its connection, and wait for the next vacancy.
var errOvertaken = errors.New("another registrar has taken the leader term")

// A thriftyPool lends the connections of a pool. It prefers a short wait to a further connection, and makes do with
// those that it has if the database refuses more.
type thriftyPool struct {
	pool      *pgxpool.Pool
	released  chan struct{} // Signals that a connection may be idle.
	waiting   atomic.Int32
	refusedAt atomic.Pointer[time.Time]
}

// A poolShare is the part of a thriftyPool that one kind of work may use.
type poolShare struct {
	*thriftyPool

	slots chan struct{} // Has an element for each connection that the work uses or waits for.
}

// openThriftyPool gives the readers and the background goroutines of s their shares of one pool.
func (s *Store) openThriftyPool() error {
	cfg, err := poolConfig(s.connection, readConnections+ownConnections)
	if err != nil {
		return err
	}
	cfg.MinConns = 1
	cfg.MaxConnIdleTime, cfg.HealthCheckPeriod = idleTime, sweepEvery
	pool, err := pgxpool.NewWithConfig(context.Background(), cfg)
	if err != nil {
		return err
	}
	p := &thriftyPool{pool: pool, released: make(chan struct{}, 1)}
	s.readers.pool, s.readers.share = pool, &poolShare{p, make(chan struct{}, readConnections)}
	s.background.pool, s.background.share = pool, &poolShare{p, make(chan struct{}, ownConnections)}
	return nil
}

// lend calls f with a connection.
func (p *poolShare) lend(ctx context.Context, f func(*pgxpool.Conn) error) error {
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	conn, err := p.acquire(ctx)
	if err != nil {
		return err
	}
	defer chans.Signal(p.released)
	defer conn.Release()
	return f(conn)
}

// acquire returns a connection. It passes on a refusal of the database only if the pool has none to wait for.
func (p *thriftyPool) acquire(ctx context.Context) (*pgxpool.Conn, error) {
	defer p.waiting.Add(-1)
	mayGrow := p.waiting.Add(1) > growAbove
	patience := time.NewTicker(growAfter)
	defer patience.Stop()
	for {
		stat := p.pool.Stat()
		areAllBusy := stat.IdleConns() == 0 && stat.TotalConns() > 0
		if !areAllBusy || mayGrow && !p.wasRefused() {
			conn, err := p.pool.Acquire(ctx)
			if codeOf(err) != codeTooManyConnections || p.pool.Stat().TotalConns() == 0 {
				return conn, err
			}
			p.refusedAt.Store(new(time.Now()))
		}
		select {
		case <-p.released:
		case <-patience.C:
			mayGrow = true
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (p *thriftyPool) wasRefused() bool {
	at := p.refusedAt.Load()
	return at != nil && time.Since(*at) < refusalPause
}

// connect returns a connection that the caller must close. If the database refuses one, a stateless copy takes it from
// its pool, but never the last.
func (s *Store) connect(ctx context.Context) (*pgx.Conn, error) {
	conn, err := pgx.ConnectConfig(ctx, s.connection())
	p := s.background.share
	if codeOf(err) != codeTooManyConnections || p == nil || p.pool.Stat().TotalConns() < 2 {
		return conn, err
	}
	ctx, stop := context.WithTimeout(ctx, s.cfg.Timeout)
	defer stop()
	pooled, err := p.acquire(ctx)
	if err != nil {
		return nil, err
	}
	return pooled.Hijack(), nil
}

// awaitVacancy returns when this registrar could take the leader term. It needs no connection of its own.
func (s *Store) awaitVacancy(ctx context.Context) error {
	for {
		if isVacant, err := s.isVacant(ctx); err != nil || isVacant {
			return err
		}
		s.recordProblem(&s.health.leadErr, nil) // Another registrar leads, which is no failure.
		if err := sleep.For(ctx, seekEvery); err != nil {
			return err
		}
	}
}

// isVacant has the condition of takeLeaderTerm.
func (s *Store) isVacant(ctx context.Context) (isVacant bool, err error) {
	const sql = `SELECT NOT ` + leaderIsAlive + ` OR registrar = $1 OR registrar <> ALL ($2) AND sees < cardinality($2::uuid[]) FROM tandem_term`
	ctx, stop := context.WithTimeout(ctx, s.cfg.Timeout)
	defer stop()
	if err := s.checkUsable(ctx); err != nil {
		return false, err
	}
	err = s.background.Query(ctx, `SELECT coalesce((`+sql+`), true)`, uuid(s.cfg.ID), uuids(s.cfg.Linked())).Scan(&isVacant)
	return isVacant, err
}
