package postgres

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func openShared(t *testing.T, url string) *Shared {
	t.Helper()
	s, err := OpenShared(address(t, url))
	check(t, err)
	t.Cleanup(s.Close)
	return s
}

// load060 fills a schema with tables of release 0.6.0, which belong to the cluster "key".
func load060(t *testing.T, url string) {
	t.Helper()
	loadRelease(t, url)
	names, err := fs.Glob(migrations, "migrations/00[2-6]_*.sql")
	check(t, err)
	for _, name := range names {
		sql, err := migrations.ReadFile(name)
		check(t, err)
		pgtest.Exec(t, url, string(sql))
	}
	pgtest.Exec(t, url, `UPDATE tandem_meta SET migration = 6, cluster = '{key}'`)
}

func TestClaim_P7_keepsOtherRegistrarsOutOfMovedTables(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	load060(t, url)
	if err := CheckCluster(t.Context(), address(t, url), []string{"other"}); !errors.As(err, new(*OtherClusterError)) {
		t.Errorf("before the migration, another cluster gets %v", err)
	}
	s := openShared(t, url)
	testkit.Retry(t, func() error { return s.Migrate(t.Context()) })
	check(t, CheckCluster(t.Context(), address(t, url), []string{"key"}))

	rows := map[string][]byte{"content": {1}}
	if err := s.Claim(t.Context(), Claim{Fingerprints: []string{"other"}, Rows: rows}); !errors.As(err, new(*OtherClusterError)) {
		t.Errorf("another cluster gets %v", err)
	}
	pgtest.Exec(t, url, `UPDATE tandem_term SET renewed = 'infinity', pid = NULL`)
	if err := s.Claim(t.Context(), Claim{Fingerprints: []string{"key"}, Rows: rows}); !errors.Is(err, ErrInUse) {
		t.Errorf("beside a registrar: %v", err)
	}
	pgtest.Exec(t, url, endLeaderTerm)
	check(t, s.Claim(t.Context(), Claim{Fingerprints: []string{"key"}, Rows: rows}))

	if err := CheckCluster(t.Context(), address(t, url), []string{"key"}); !errors.Is(err, ErrNeedsSecret) {
		t.Errorf("after the move, a server without the secret gets %v", err)
	}
	awaitProblem(t, start(t, url, cluster("key")), "share a secret")
	stateless := cluster("key")
	stateless.IsStateless = true
	wantOpen(t, open(t, url, stateless), 4, 0)

	_, err := Assign(t.Context(), address(t, url), "other")
	check(t, errors.Join(err, CheckCluster(t.Context(), address(t, url), []string{"other"})))
}

func TestMayPass_onlyWhileTheDatabaseIsAway(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	away := "postgres:///tandem?host=" + t.TempDir() // It has no socket.
	if err := openShared(t, away).Migrate(t.Context()); err == nil || !MayPass(err) {
		t.Errorf("a start would not wait after %v", err)
	}
	if err := openShared(t, url+"&password=wrong").Migrate(t.Context()); err == nil || MayPass(err) {
		t.Errorf("a start would wait after %v", err)
	}
}
