package postgres

import (
	"os"
	"testing"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/journal"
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
	if got := pgtest.Exec(t, url, `SELECT version FROM tandem_meta`); got != "1" {
		t.Errorf("the version is %s, which release 0.4 refuses", got)
	}
	pgtest.Exec(t, url, `UPDATE tandem_meta SET migration = 99`)
	check(t, s.check(t.Context()))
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
