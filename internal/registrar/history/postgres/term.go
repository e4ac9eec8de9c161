package postgres

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Intervals of terms. A term that is not renewed for two seconds may be taken; see termIsHeld. No time matters for
// safety, because each write checks the term.
const (
	renewEvery = 400 * time.Millisecond
	seekEvery  = 200 * time.Millisecond
)

// takeTerm begins the term $1 if the last one is over. It also takes the term from a registrar that is cut off from this
// one and sees fewer registrars, because most nodes then cannot reach it either.
const takeTerm = `
UPDATE tandem_term SET id = $1, registrar = $2, name = $3, sees = cardinality($4::uuid[]), pid = pg_backend_pid(), renewed = clock_timestamp()
WHERE NOT ` + termIsHeld + ` OR registrar = $2 OR registrar <> ALL ($4) AND sees < cardinality($4)`

// A term implements [dispatch.Term].
type term struct {
	store *Store
	id    identity.UUID
	lease *pgx.Conn // Takes and renews the term.
	work  *pgx.Conn

	life     context.Context // Ends with the term.
	end      context.CancelCauseFunc
	renewing sync.WaitGroup
}

// Lead implements [dispatch.Store].
func (s *Store) Lead(ctx context.Context) (dispatch.Term, error) {
	for {
		t := &term{store: s, id: identity.New()}
		err := t.seek(ctx)
		if err == nil {
			s.note(&s.health.unled, nil)
			t.life, t.end = context.WithCancelCause(s.life)
			t.renewing.Go(t.renew)
			return t, nil
		}
		t.hangUp()
		if ctx.Err() == nil && s.usable(ctx) == nil { // Otherwise the watcher reports it.
			s.note(&s.health.unled, err)
		}
		if err := sleep.For(ctx, retryPause); err != nil {
			return nil, err
		}
	}
}

// seek waits until t has begun, or a session fails.
func (t *term) seek(ctx context.Context) (err error) {
	s := t.store
	if err := s.usable(ctx); err != nil {
		return err
	}
	// A renewal need not wait for the disk. The next commit that waits also writes the beginning of the term.
	if t.lease, err = pgx.ConnectConfig(ctx, s.session(`SET synchronous_commit = off;`)); err != nil {
		return err
	}
	for {
		if isTaken, err := t.take(ctx); err != nil {
			return err
		} else if isTaken {
			break
		}
		s.note(&s.health.unled, nil)
		if err := sleep.For(ctx, seekEvery); err != nil {
			return err
		}
	}
	// The database may have been replaced by a copy since the watcher last looked. Then this ends the term.
	if err := s.check(ctx); err != nil {
		return err
	}
	if t.work, err = pgx.ConnectConfig(ctx, s.session(planOnce)); err != nil {
		return err
	}
	waiting, stop := context.WithTimeout(ctx, 2*s.cfg.Timeout)
	defer stop()
	if err := awaitStandbys(waiting, t.work); err != nil { // The term confirms what it finds.
		return err
	}
	return t.extend(ctx)
}

// take tries to begin t.
func (t *term) take(ctx context.Context) (isTaken bool, err error) {
	ctx, stop := context.WithTimeout(ctx, t.store.cfg.Timeout)
	defer stop()
	cfg := &t.store.cfg
	if err := t.store.usable(ctx); err != nil {
		return false, err
	}
	err = despiteLocks(ctx, t.lease, func() error {
		result, err := t.lease.Exec(ctx, takeTerm, uuid(t.id), uuid(cfg.ID), clean(cfg.Name, maxText), uuids(cfg.Others()))
		isTaken = result.RowsAffected() > 0
		return err
	})
	return isTaken, err
}

// renew renews t until it ends.
func (t *term) renew() {
	for sleep.For(t.life, renewEvery) == nil {
		if err := t.extend(t.life); err != nil {
			t.end(t.store.cfg.Address.explain(err))
		}
	}
}

// extend renews t once.
func (t *term) extend(ctx context.Context) error {
	ctx, stop := context.WithTimeout(ctx, t.store.cfg.Timeout)
	defer stop()
	return despiteLocks(ctx, t.lease, func() error {
		const sql = `UPDATE tandem_term SET renewed = clock_timestamp(), sees = $2 WHERE id = $1`
		result, err := t.lease.Exec(ctx, sql, uuid(t.id), len(t.store.cfg.Others()))
		if err == nil && result.RowsAffected() == 0 {
			return errDeposed
		}
		return err
	})
}

// do runs statements of t. After an error, t is over.
func (t *term) do(ctx context.Context, timeout time.Duration, statements func(context.Context) error) error {
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	defer context.AfterFunc(t.life, stop)()
	if t.life.Err() == nil {
		err := statements(ctx)
		if err == nil {
			return nil
		}
		t.end(t.store.cfg.Address.explain(err))
	}
	return context.Cause(t.life)
}

// Open implements [dispatch.Term]. The rows are read as they arrive.
func (t *term) Open(ctx context.Context, yield func(*store.Entry)) error {
	const sql = `SELECT ` + headColumns + ` FROM tandem_entries e WHERE state IN ('` + keptState + `', 'queued', 'running', 'unknown') ORDER BY state, id`
	return t.do(ctx, choreTimeout, func(ctx context.Context) error {
		rows, _ := t.work.Query(ctx, sql) // The rows have the error.
		return eachEntry(rows, yield)
	})
}

// Get implements [dispatch.Term].
func (t *term) Get(ctx context.Context, ids []identity.UUID, whole bool) (found []*store.Entry, err error) {
	err = t.do(ctx, 2*t.store.cfg.Timeout, func(ctx context.Context) (err error) {
		found, err = get(ctx, t.work, ids, whole)
		return err
	})
	return found, err
}

// Commit implements [dispatch.Term] (P5). Facts and decisions are alike here.
func (t *term) Commit(ctx context.Context, facts, decisions []*store.Entry) error {
	entries := make(batch, len(facts)+len(decisions))
	for _, e := range slices.Concat(facts, decisions) {
		entries.add(e)
	}
	return t.do(ctx, 2*t.store.cfg.Timeout, func(ctx context.Context) error {
		if len(entries) > 0 {
			return saver{db: t.work, term: t.id}.saveNew(ctx, slices.Collect(maps.Values(entries)))
		}
		var lasts bool
		if err := t.work.QueryRow(ctx, `SELECT id = $1 FROM tandem_term`, uuid(t.id)).Scan(&lasts); err != nil || lasts {
			return err
		}
		return errDeposed
	})
}

// Changed implements [dispatch.Term]. Only terms write queued runs and notes, and a term begins after all their writes.
func (*term) Changed() <-chan identity.UUID { return nil }

// Done implements [dispatch.Term].
func (t *term) Done() <-chan struct{} { return t.life.Done() }

// Close implements [dispatch.Term]. The others notice that its session has ended.
func (t *term) Close() {
	t.end(context.Canceled)
	t.renewing.Wait()
	t.hangUp()
}

func (t *term) hangUp() {
	for _, conn := range []*pgx.Conn{t.work, t.lease} {
		if conn != nil {
			hangUp(conn)
		}
	}
}
