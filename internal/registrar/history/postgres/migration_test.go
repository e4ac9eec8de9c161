package postgres

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// hold runs sql in a transaction that stays open until end is called. pid is its process.
func hold(t *testing.T, url, sql string) (pid string, end func()) {
	t.Helper()
	conn, err := pgconn.Connect(t.Context(), url)
	check(t, err)
	end = func() { _ = conn.Close(context.Background()) }
	t.Cleanup(end)
	results, err := conn.Exec(t.Context(), `BEGIN; `+sql+`; SELECT pg_backend_pid()`).ReadAll()
	check(t, err)
	return string(results[len(results)-1].Rows[0][0]), end
}

// wantBlocked starts a store at url, and checks that it says for what it waits, is not ready, and holds up no statement
// at direct. It returns a function that checks that the store has gone on.
func wantBlocked(t *testing.T, url, direct string, texts ...string) (wantDone func()) {
	t.Helper()
	var log testkit.Log
	s := start(t, url, Config{Logger: log.Logger()})
	// A statement fails if it has to wait at all. Each check is one try.
	for range 2 {
		checked := make(chan error, 1)
		go func() { checked <- s.check(t.Context()) }()
		for len(checked) == 0 {
			pgtest.Exec(t, direct, `BEGIN; LOCK tandem_entries IN ROW EXCLUSIVE MODE NOWAIT; COMMIT`)
			if s.Ready() == nil {
				t.Fatal("the store is ready without its migration")
			}
		}
		if <-checked == nil {
			t.Fatal("the migration was not blocked")
		}
	}
	status := s.Status()
	findingtest.Check(t, status.Problem, finding.Database)
	findingtest.Check(t, s.Ready(), finding.OldTables)
	for _, text := range texts {
		if !strings.Contains(fmt.Sprint(status.Problem), text) || status.IsWarning {
			t.Errorf("the problem is %q, want a fault with %q", status.Problem, text)
		}
	}
	if n := strings.Count(log.String(), "database update waits"); n != 1 || !strings.Contains(log.String(), texts[0]) {
		t.Errorf("want one line that names the blocker in the log:\n%s", &log)
	}
	return func() {
		t.Helper()
		testkit.Retry(t, func() error { return s.checkUsable(t.Context()) })
		check(t, s.Ready())
		check(t, s.Status().Problem)
	}
}

func TestMigrate_ruleP11_namesAnIdleTransaction(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	loadLarge050(t, url)
	pid, end := hold(t, url, `SELECT count(*) FROM tandem_runs`)
	wantDone := wantBlocked(t, url, url, "pg_terminate_backend("+pid+")", "idle in transaction")
	end()
	wantDone()
}

func TestMigrate_ruleP11_namesPgDump(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	loadLarge050(t, url)
	// The dump stops when its pipe is full.
	schema := pgtest.Exec(t, url, `CREATE TABLE filler AS SELECT repeat('x', 1 << 20); SELECT current_schema()`)
	dump := exec.CommandContext(t.Context(), pgtest.Program(t, "pg_dump"), "--schema", schema, url)
	out, err := dump.StdoutPipe()
	check(t, err)
	check(t, dump.Start())
	_, err = out.Read(make([]byte, 1))
	check(t, err)
	wantDone := wantBlocked(t, url, url, "pg_dump")
	_, err = io.Copy(io.Discard, out)
	check(t, err)
	check(t, dump.Wait())
	wantDone()
}

func TestMigrate_ruleP11_namesAnotherRoleBehindAPooler(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	server := pgtest.Start(t, "")
	pooler, direct := server.Pooler(t), pgtest.URLAt(server.Addr)
	loadLarge050(t, direct)
	pid, end := hold(t, server.AdminURL(), `SET application_name = report; SELECT count(*) FROM tandem_runs`)
	wantDone := wantBlocked(t, pooler.URL, direct, "pg_terminate_backend("+pid+")", `"report" in process `+pid+` of the role "postgres" (`)
	end()
	wantDone()
	testkit.Eventually(t, "the indexes are built", func() bool { return pgtest.Exec(t, direct, countSortIndexes) == "5" })
}

// startVacuum returns a server with tables of release 0.5.0, on which an autovacuum works for minutes after sql has run.
func startVacuum(t *testing.T, deadlockTimeout, sql string) (*pgtest.Server, string) {
	t.Helper()
	testkit.SkipIfShort(t)
	server := pgtest.Start(t, "")
	server.Set(t, "fsync", "off")
	server.Set(t, "autovacuum_naptime", "1")
	server.Set(t, "deadlock_timeout", deadlockTimeout)
	server.Restart(t)
	url := pgtest.URLAt(server.Addr)
	loadLarge050(t, url)
	pgtest.Exec(t, url, `INSERT INTO tandem_entries (id, version, kind, account, head, reason)
		SELECT gen_random_uuid(), 1, 'filler', '', '', repeat('x', 1500) FROM generate_series(1, 10000);
		DELETE FROM tandem_entries WHERE kind = 'filler';
		ALTER TABLE tandem_entries SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1, autovacuum_freeze_max_age = 100000)`)
	pgtest.Exec(t, url, sql)
	testkit.Eventually(t, "the vacuum runs", func() bool { return server.Admin(t, vacuumProcess) != "" })
	return server, url
}

const vacuumProcess = `SELECT pid FROM pg_stat_progress_vacuum WHERE relid = 'tandem_entries'::regclass`

func TestMigrate_ruleP11_outwaitsAnAutovacuum(t *testing.T) {
	t.Parallel()
	// That is more than any fixed time that the migration waits.
	_, url := startVacuum(t, "4s", `ALTER TABLE tandem_entries SET (autovacuum_enabled = true)`)
	s := start(t, url, Config{})
	check(t, s.checkUsable(t.Context())) // The first try has worked.
	check(t, s.Ready())
}

func TestLongMigrate_ruleP11_namesAVacuumThatPreventsAWraparound(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server, url := startVacuum(t, "100ms", `DO $$ BEGIN FOR i IN 1..101000 LOOP PERFORM txid_current(); COMMIT; END LOOP; END $$`)
	pid := server.Admin(t, vacuumProcess)
	wantDone := wantBlocked(t, url, url, "autovacuum in process "+pid, "wraparound")
	server.Admin(t, `ALTER SYSTEM SET autovacuum_naptime = '1h'`)
	server.Admin(t, `SELECT pg_reload_conf()`)
	testkit.Eventually(t, "the migration has got between two vacuums", func() bool {
		server.Admin(t, `SELECT pg_cancel_backend(pid) FROM (`+vacuumProcess+`) v`)
		return pgtest.Exec(t, url, `SELECT migration FROM tandem_meta`) != "5"
	})
	wantDone()
}

func TestIndexes_ruleP11_nameWhatTheyWaitForAndHoldUpNoWrite(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	url := pgtest.Start(t, "").URL(t) // The snapshot would hold up the builds of other tests.
	loadLarge050(t, url)
	pid, end := hold(t, url, `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ`)
	s := open(t, url, Config{})
	awaitProblem(t, s, "the build of an index waits for process "+pid)
	if !s.Status().IsWarning || s.Ready() != nil {
		t.Errorf("the wait is more than a warning; ready: %v", s.Ready())
	}
	write(t, s, waiting())
	end()
	testkit.Eventually(t, "the indexes are built", func() bool { return pgtest.Exec(t, url, countSortIndexes) == "5" })
	testkit.Retry(t, func() error { s.noteIndexWait(t.Context()); return s.Status().Problem })
}

func TestStore_ruleP11_isReadyWhileTheDatabaseIsDown(t *testing.T) {
	t.Parallel()
	s := start(t, pgtest.URLAt(testkit.FreeAddr(t)), Config{})
	testkit.Retry(t, s.Ready)
}
