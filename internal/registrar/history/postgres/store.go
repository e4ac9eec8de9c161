package postgres

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/outbox"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A Config configures a [Store]. Only Address must be set.
type Config struct {
	Address *Address
	// Realm is the name of the cluster. If empty, [identity.DefaultRealm].
	Realm string
	// Cluster returns the present fingerprints of the cluster, or [NoKeys]. The database must know one of them, and
	// learns the others. If nil, only the realm is checked.
	Cluster func() []string
	// Stamp keeps how far the database has come, so that the next start notices if it has gone back. It may be nil.
	Stamp *statedir.File
	// Age and Size limit the entries as in [store.Config]. If zero, [store.DefaultAge] and [store.DefaultSize].
	Age  time.Duration
	Size int64
	// IsStateless says that the registrar is one of equal copies that keep all their state in the database.
	IsStateless bool
	// Name and ID are those of this registrar. If zero, the id is a new one.
	Name string
	ID   identity.UUID
	// Others returns the other registrars that are alive. If nil, there are none.
	Others func() []identity.UUID
	// Linked returns those of Others whose nodes reach this registrar. If nil, all do.
	Linked func() []identity.UUID
	// Timeout is how long the database may take to connect or read. A write may take twice as long. If zero, 5 seconds.
	Timeout time.Duration
	// OnEnd gets each run whose first end this registrar has written. It may be nil, and must not block.
	OnEnd func(*journal.Run)
	// Logger gets failures of the database. If nil, nothing is logged.
	Logger *slog.Logger
}

// How many connections a registrar has. A leader term has two more.
const (
	readConnections = 6
	ownConnections  = 3 // One for each goroutine, so that lists do not hold them up.
)

// A Store is one registrar's access to the database. It is safe for concurrent use.
type Store struct {
	cfg        Config
	readers    executor
	background executor
	outbox     *outbox.Box // P3
	health     health
	seen       memory

	evictedCalls atomic.Uint64
	needed       atomic.Pointer[store.NeededBytes]
	renewedUntil time.Time // It belongs to the pruning; see [Store.renewInputs].

	// These belong to the writer, and describe its last round.
	isDurable bool // It has ended with all on the standbys.

	// These belong to the check that has the turn.
	member     member
	known      []identity.UUID // The other registrars since the last check that has worked.
	savedStamp int64

	life    context.Context // It ends all connections.
	stop    context.CancelFunc
	closing chan struct{} // Tells the writer to write for the last time.
	writing sync.WaitGroup
	running sync.WaitGroup // The other goroutines.
}

// Open opens a store without waiting for the database. While that cannot be used, [Store.Status] says why. The caller
// must close the store.
func Open(cfg Config) (_ *Store, err error) {
	cfg.Realm = cmp.Or(cfg.Realm, identity.DefaultRealm)
	cfg.ID = cmp.Or(cfg.ID, identity.New())
	cfg.Timeout = cmp.Or(cfg.Timeout, defaultTimeout)
	cfg.Age = cmp.Or(cfg.Age, store.DefaultAge)
	cfg.Size = cmp.Or(cfg.Size, store.DefaultSize)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Others == nil {
		cfg.Others = func() []identity.UUID { return nil }
	}
	if cfg.Linked == nil {
		cfg.Linked = cfg.Others
	}
	if cfg.Cluster == nil {
		cfg.Cluster = func() []string { return nil }
	}
	// The background goroutines have a pool of their own, so that clients' reads cannot hold them up. planOnce makes
	// PostgreSQL reuse the plans of their statements.
	s := &Store{cfg: cfg, background: executor{extraSettings: planOnce}, outbox: outbox.New(maxWaiting), closing: make(chan struct{})}
	// The stamp numbers the last commit seen before this start. A database with a lower one has lost commits.
	if err := s.loadStamp(); err != nil {
		return nil, err
	}
	s.health.init()
	s.life, s.stop = context.WithCancel(context.Background())
	if err := s.openPools(); err != nil {
		s.stop()
		return nil, err
	}
	// These check the database's health, remove old entries, build indexes, pick up a changed database URL, and flush
	// buffered writes.
	s.running.Go(s.watch)
	s.running.Go(s.keepPruning)
	s.running.Go(s.keepIndexing)
	s.running.Go(s.followURL)
	s.writing.Go(s.write)
	return s, nil
}

// openPools gives s its pools, which connect when they are needed.
func (s *Store) openPools() (err error) {
	if s.cfg.IsStateless {
		return s.openThriftyPool()
	}
	if s.readers.pool, err = newPool(s.connection, readConnections); err != nil {
		return err
	}
	if s.background.pool, err = newPool(s.connection, ownConnections); err != nil {
		s.readers.pool.Close()
	}
	return err
}

// connection returns how to make the next connection of s.
func (s *Store) connection() *pgx.ConnConfig {
	return s.cfg.Address.config(s.life, registrarName, s.cfg.Timeout)
}

// reconnect replaces the connections of the pools, each when it is idle.
func (s *Store) reconnect() {
	s.readers.pool.Reset()
	s.background.pool.Reset()
}

// closeTimeout is how long Close writes what waits.
const closeTimeout = time.Second

// Close flushes the buffered writes for at most closeTimeout, and ends all goroutines and connections. Leader terms
// must be closed before.
func (s *Store) Close() error {
	// The writer flushes once more and returns. s.stop aborts that by closing the connections.
	close(s.closing)
	late := time.AfterFunc(closeTimeout, s.stop)
	s.writing.Wait()
	late.Stop()
	s.stop()
	s.running.Wait()
	s.readers.pool.Close()
	s.background.pool.Close()
	// With the number of the last commit on disk, the next start can notice lost commits.
	s.saveStamp()
	return nil
}

// Limit returns how many bytes the entries may use.
func (s *Store) Limit() int64 { return s.cfg.Size }
