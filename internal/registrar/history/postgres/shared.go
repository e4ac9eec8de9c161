package postgres

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// This file has the table in which copies without state keep what a directory of keys has otherwise. It does not look
// into the rows.

// ErrChanged says that somebody else has written first.
var ErrChanged = errors.New("another copy has changed it")

// A Shared is one copy's access to that table. It is safe for concurrent use.
type Shared struct {
	address *Address
	db      executor
	stop    context.CancelFunc
}

// OpenShared does not wait for the database. The caller must close the result.
func OpenShared(a *Address) (*Shared, error) {
	life, stop := context.WithCancel(context.Background())
	pool, err := newPool(func() *pgx.ConnConfig { return a.config(life, registrarName, defaultTimeout) }, 1)
	if err != nil {
		stop()
		return nil, err
	}
	return &Shared{a, executor{pool: pool}, stop}, nil
}

// Close ends the connection.
func (s *Shared) Close() {
	s.stop()
	s.db.pool.Close()
}

// String names the database.
func (s *Shared) String() string { return s.address.String() }

// Migrate makes the tables, or brings them up to date.
func (s *Shared) Migrate(ctx context.Context) error {
	return s.address.wrapError(migrate(ctx, s.db, defaultTimeout))
}

// A SharedRow is the result of a read.
type SharedRow struct {
	// Version is zero if there is no such row. It is random, because a count would repeat after a failover has lost commits.
	Version int64
	Sealed  []byte    // It is nil if the caller knew the version.
	Now     time.Time // By the clock of the database.
}

func newSharedVersion() int64 { return 1 + rand.Int64N(math.MaxInt64) }

// Load reads the row with that name. The caller has the version known already.
func (s *Shared) Load(ctx context.Context, name string, known int64) (row SharedRow, err error) {
	ctx, stop := context.WithTimeout(ctx, defaultTimeout)
	defer stop()
	const sql = `SELECT version, CASE WHEN version <> $2 THEN sealed END, now() FROM tandem_shared WHERE name = $1`
	if err = s.db.Query(ctx, sql, name, known).Scan(&row.Version, &row.Sealed, &row.Now); errors.Is(err, pgx.ErrNoRows) {
		return SharedRow{}, nil
	}
	return row, s.address.wrapError(err)
}

// Replace writes the row with that name, and returns its new version. The error matches [ErrChanged] unless the row had
// the version known.
func (s *Shared) Replace(ctx context.Context, name string, known int64, sealed []byte) (version int64, err error) {
	ctx, stop := context.WithTimeout(ctx, defaultTimeout)
	defer stop()
	version = newSharedVersion()
	err = retryOnLockError(ctx, s.db, func() error {
		tag, err := s.db.Exec(ctx, `UPDATE tandem_shared SET version = $3, sealed = $4 WHERE name = $1 AND version = $2`, name, known, version, sealed)
		if err == nil && tag.RowsAffected() == 0 {
			return ErrChanged
		}
		return err
	})
	return version, s.address.wrapError(err)
}

// A Claim asks for the tables in the name of copies without state.
type Claim struct {
	// Fingerprints are those of their cluster.
	Fingerprints []string
	// Rows fill the table, which must be empty. It is nil if the copy has its keys from there.
	Rows map[string][]byte
	// IsNew says that the keys have never been used.
	IsNew bool
}

// Claim gives the tables to the copies of one cluster, and keeps all other registrars out. The error matches
// [ErrChanged] if another copy has filled the table first, [ErrInUse] while a registrar with a directory serves the
// queue, and otherwise may be an [*OtherClusterError].
func (s *Shared) Claim(ctx context.Context, c Claim) error {
	ctx, stop := context.WithTimeout(ctx, defaultTimeout)
	defer stop()
	return s.address.wrapError(retryOnLockError(ctx, s.db, func() error {
		return s.db.transact(ctx, func(tx executor) error { return c.apply(ctx, tx) })
	}))
}

func (c Claim) apply(ctx context.Context, tx executor) error {
	var cluster []string
	var isSealed, hasRows, isInUse bool
	// The lock makes copies take turns. Only a statement that begins after it sees the rows of the one before.
	if err := tx.Query(ctx, `SELECT cluster, sealed FROM tandem_meta FOR UPDATE`).Scan(&cluster, &isSealed); err != nil {
		return err
	}
	if err := tx.Query(ctx, `SELECT EXISTS (SELECT FROM tandem_shared), `+leaderIsAlive+` FROM tandem_term`).Scan(&hasRows, &isInUse); err != nil {
		return err
	}
	switch all := union(cluster, c.Fingerprints); {
	case hasRows && c.Rows != nil:
		return ErrChanged
	case isOfOtherCluster(cluster, c.Fingerprints):
		return &OtherClusterError{c.Fingerprints[0]}
	case isInUse && !isSealed:
		return ErrInUse
	case !isSealed || len(all) > len(cluster):
		if _, err := tx.Exec(ctx, `UPDATE tandem_meta SET sealed = true, cluster = $1`, all); err != nil {
			return err
		}
	}
	for name, sealed := range c.Rows {
		if _, err := tx.Exec(ctx, `INSERT INTO tandem_shared (name, version, sealed) VALUES ($1, $2, $3)`, name, newSharedVersion(), sealed); err != nil {
			return err
		}
	}
	if !c.IsNew {
		return nil
	}
	_, err := tx.Exec(ctx, foundVoter)
	return err
}

// MayPass reports whether err says that the database is away or busy. Otherwise a further try would fail, too.
func MayPass(err error) bool {
	if code := codeOf(err); code != "" {
		// The connection, a standby, a deadlock, resources, a lock, a start or stop, and the system.
		return slices.ContainsFunc([]string{"08", "25", "40", "53", "55", "57", "58"}, func(class string) bool { return strings.HasPrefix(code, class) })
	}
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return false
	}
	isAway := errors.As(err, new(*pgconn.ConnectError)) || errors.As(err, new(net.Error))
	isCut := errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) || pgconn.SafeToRetry(err)
	return isAway || isCut || errors.As(err, new(*blockedError))
}
