package postgres

import (
	"os"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// loadRelease fills a schema as if release 0.4.0 had just written it there.
func loadRelease(t *testing.T, url string) {
	t.Helper()
	dump, err := os.ReadFile("testdata/0.4.0.sql")
	check(t, err)
	pgtest.Exec(t, url, string(dump)+`
		UPDATE tandem_entries SET changed = now();
		UPDATE tandem_term SET renewed = '-infinity';
		UPDATE tandem_meta SET origin = concat_ws('/', (pg_control_system()).system_identifier, oid, 'tandem_entries'::regclass::oid)
		FROM pg_database WHERE datname = current_database()`)
}

// loadLarge050 fills a schema with tables of release 0.5.0, which need a vacuum and get none.
func loadLarge050(t *testing.T, url string) {
	t.Helper()
	loadRelease(t, url)
	for _, name := range []string{"002_continuity", "003_tallies", "004_trees", "005_calls"} { // Those of release 0.5.0.
		sql, err := migrations.ReadFile("migrations/" + name + ".sql")
		check(t, err)
		pgtest.Exec(t, url, string(sql))
	}
	// Deleted rows make the table large.
	pgtest.Exec(t, url, `UPDATE tandem_meta SET migration = 5;
		ALTER TABLE tandem_entries SET (autovacuum_enabled = false);
		INSERT INTO tandem_entries (id, version, kind, account, head, reason)
		SELECT gen_random_uuid(), 1, 'filler', '', '', repeat('x', 1500) FROM generate_series(1, 1000);
		DELETE FROM tandem_entries WHERE kind = 'filler'`)
}

func TestMigrate_P9_changesAllOrNothingOfTheLastRelease(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	loadRelease(t, url)
	const meta = `SELECT m::text FROM tandem_meta m`
	before := pgtest.Exec(t, url, `CREATE TABLE tandem_commits ();`+meta)
	s := start(t, url, cluster("key"))
	awaitProblem(t, s, "002_continuity.sql")
	if after := pgtest.Exec(t, url, meta); after != before {
		t.Errorf("a failed migration has changed %s to %s", before, after)
	}
	pgtest.Exec(t, url, `DROP TABLE tandem_commits`)
	wantOpen(t, s, 4, 0) // One is the note of a name.
	found, _, err := s.Runs(t.Context(), journal.RunQuery{Limit: 10}, func(*store.Entry) bool { return true })
	if err != nil || len(found) != 5 {
		t.Errorf("it has %d runs, want 5; error %v", len(found), err)
	}
	for _, e := range found {
		if whole := read(t, s, e); whole.IsOpen() != (whole.Waiting != nil) || len(whole.Record.Args) == 0 {
			t.Errorf("run %v is not whole", e.ID())
		}
	}
	pgtest.Exec(t, url, `UPDATE tandem_meta SET migration = 99`)
	check(t, s.check(t.Context()))
}

const countSortIndexes = `SELECT count(*) FROM pg_index WHERE indrelid = 'tandem_entries'::regclass AND indisvalid
	AND indexrelid::regclass::text LIKE 'tandem_sorted_%'`

func TestMigrate_P9_indexesALargeTableAfterwards(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	loadLarge050(t, url)
	check(t, withConnection(t.Context(), address(t, url), testkit.Timeout, func(db executor) error { return needTables(t.Context(), db) }))
	if got := pgtest.Exec(t, url, countSortIndexes); got != "0" {
		t.Errorf("the migration has built %s indexes under its lock", got)
	}

	s := open(t, url, Config{})
	chosen, next := waiting(), waiting()
	chosen.SortID, chosen.Record.Run.ID = chosen.ID(), identity.UUID{0: 0xd4, 6: 0xb2}
	write(t, s, chosen, next)
	write(t, s, &store.Entry{Record: moved(chosen, 1).Record, Source: store.FromReport}) // Its head lacks the sort id.
	found, _, err := s.Runs(t.Context(), journal.RunQuery{Limit: 10}, func(*store.Entry) bool { return true })
	check(t, err)
	position := func(of *store.Entry) int {
		return slices.IndexFunc(found, func(e *store.Entry) bool { return e.ID() == of.ID() })
	}
	if len(found) != 7 || position(chosen) != position(next)+1 {
		t.Errorf("of %d runs, the chosen id is at %d and the next run at %d; want 7, the newest first", len(found), position(chosen), position(next))
	}
	testkit.Eventually(t, "all indexes are built", func() bool {
		return s.buildIndexes(t.Context()) == nil && pgtest.Exec(t, url, countSortIndexes) == "5"
	})
}

func TestLongStore_worksUnderAPublication(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := pgtest.Start(t, "")
	old := server.URL(t)
	loadRelease(t, old)
	server.Admin(t, `CREATE PUBLICATION changes FOR ALL TABLES`)
	for _, url := range []string{old, server.URL(t)} {
		s := open(t, url, Config{})
		commitOnce(t, s, waiting())
		_, err := s.prune(t.Context())
		check(t, err)
		if got := pgtest.Exec(t, url, `SELECT count(*) FROM tandem_commits`); got != "1" {
			t.Errorf("%s stamps are left, want 1", got)
		}
	}
}
