package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// Package history has the tests that both stores must pass.

func TestMain(m *testing.M) {
	testkit.Parallel(4)
	m.Run()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func address(t *testing.T, url string) *Address {
	t.Helper()
	a, err := ParseAddress(url)
	check(t, err)
	return a
}

// start opens a store that closes with the test, and does not wait for the database.
func start(t *testing.T, url string, cfg Config) *Store {
	t.Helper()
	cfg.Address = cmp.Or(cfg.Address, address(t, url))
	cfg.Timeout = cmp.Or(cfg.Timeout, testkit.Timeout)
	s, err := Open(cfg)
	check(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// open is start that waits until the database is usable.
func open(t *testing.T, url string, cfg Config) *Store {
	t.Helper()
	s := start(t, url, cfg)
	testkit.Retry(t, func() error { return s.checkUsable(t.Context()) })
	return s
}

func write(t *testing.T, s *Store, entries ...*store.Entry) {
	t.Helper()
	check(t, s.Write(t.Context(), entries))
}

func read(t *testing.T, s *Store, e *store.Entry) *store.Entry {
	t.Helper()
	found, err := s.Get(t.Context(), []identity.UUID{e.ID()}, true)
	check(t, err)
	return found[0]
}

func awaitProblem(t *testing.T, s *Store, text string) {
	t.Helper()
	testkit.Retry(t, func() error {
		err := s.Status().Problem
		findingtest.Check(t, err)
		if problem := fmt.Sprint(err); !strings.Contains(problem, text) {
			return fmt.Errorf("the problem is %q, want %q", problem, text)
		}
		return nil
	})
}

var node = identity.NodeID{Name: "a", UUID: identity.UUID{1}}

func run(owner, state string) *store.Entry {
	r := journal.Run{ID: identity.New(), By: owner, State: state, Node: node}
	return &store.Entry{Record: &journal.RunRecord{Run: r}, Source: store.FromReport}
}

func waiting() *store.Entry {
	e := run("alice", journal.RunQueued)
	e.Record.Run.Node = identity.NodeID{}
	e.Record.Run.Stored = true
	e.Waiting = &queue.Waiting{Request: []byte("request")}
	return e
}

// moved returns the run e after so many more moves.
func moved(e *store.Entry, moves int) *store.Entry {
	next, r := *e, *e.Record
	next.Record = &r
	next.Restored = false
	r.Run.Moves += moves
	return &next
}

func TestStore_P1_mergesWhatRegistrarsWriteAtOnce(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	var runs []*store.Entry
	for range 50 {
		runs = append(runs, run("alice", journal.RunRunning))
	}
	var writing sync.WaitGroup
	for range 3 { // They also create the tables at once.
		s := start(t, url, Config{})
		writing.Go(func() {
			for _, moves := range rand.Perm(6) {
				var entries []*store.Entry
				for _, e := range runs {
					entries = append(entries, moved(e, moves))
				}
				if err := s.Write(t.Context(), entries); err != nil {
					t.Error(err, s.Status().Problem)
				}
			}
		})
	}
	writing.Wait()
	if got := pgtest.Exec(t, url, `SELECT count(*) FROM tandem_entries WHERE version >> 8 = 5`); got != "50" {
		t.Errorf("%s runs have their last version, want 50", got)
	}
	const versions = `SELECT string_agg(xmin::text || xmax::text, '' ORDER BY id) FROM tandem_entries`
	before := pgtest.Exec(t, url, versions)
	write(t, open(t, url, Config{}), moved(runs[0], 5), runs[1])
	if pgtest.Exec(t, url, versions) != before {
		t.Error("a repeat has written or locked a row")
	}
}

func TestSave_P1_mergesAgainIfTheRowHasChanged(t *testing.T) {
	t.Parallel()
	s := open(t, pgtest.URL(t), Config{})
	to, e := saver{db: s.background}, run("alice", journal.RunRunning)
	late := []*store.Entry{moved(e, 1)}
	rows, err := to.merge(t.Context(), late)
	check(t, err)
	write(t, s, moved(e, 2))
	left, err := to.write(t.Context(), rows, late)
	if got := read(t, s, e).Record.Run.Moves; err != nil || len(left) != 1 || got != 2 {
		t.Errorf("the run has %d moves, %d entries are left, and the error is %v", got, len(left), err)
	}
}

func TestStore_P3_keepsEntriesWhileItCannotWrite(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s := open(t, url, Config{})
	pgtest.Exec(t, url, `ALTER TABLE tandem_entries ADD CONSTRAINT broken CHECK (false)`)
	e := run("alice", journal.RunOK)
	if s.Write(t.Context(), []*store.Entry{e}) == nil {
		t.Fatal("it confirms what is not written")
	}
	if found, err := s.Get(t.Context(), []identity.UUID{e.ID()}, false); err == nil {
		t.Errorf("a read gives %v before the write", found)
	}
	awaitProblem(t, s, "broken")
	pgtest.Exec(t, url, `ALTER TABLE tandem_entries DROP CONSTRAINT broken`)
	testkit.Eventually(t, "it is written", func() bool { return pgtest.Exec(t, url, `SELECT state FROM tandem_runs`) == journal.RunOK })
	awaitProblem(t, s, "<nil>")
}

func TestStore_P3_refusesEntriesThatFindNoRoom(t *testing.T) {
	t.Parallel()
	s := start(t, pgtest.URL(t)+"_missing", Config{})
	result := make([]byte, 1<<20)
	for range 100 {
		e := run("alice", journal.RunOK)
		e.Record.Result = result
		s.Put([]*store.Entry{e}, nil)
	}
	if err := s.Write(t.Context(), []*store.Entry{waiting()}); !errors.Is(err, store.ErrBusy) || s.Status().Dropped < 70 {
		t.Errorf("a write gives %v, and %d entries are dropped", err, s.Status().Dropped)
	}
}

func TestStore_P7_refusesAnotherRealmAndALaterSchema(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	first, other := open(t, url, Config{Realm: "red"}), start(t, url, Config{Realm: "blue"})
	awaitProblem(t, other, `belongs to the realm "red"`)
	pgtest.Exec(t, url, `UPDATE tandem_meta SET version = 99`)
	chans.Signal(first.health.checkNow)
	awaitProblem(t, first, "later release")
	for _, s := range []*Store{first, other} {
		_, err := s.BusyNodes(t.Context())
		if !errors.Is(err, errUnusable) || s.Write(t.Context(), []*store.Entry{waiting()}) == nil || s.Origin() != "" {
			t.Errorf("realm %s uses the tables", s.cfg.Realm)
		}
	}
}

func TestExecutor_commitsSynchronously(t *testing.T) {
	t.Parallel()
	s := open(t, pgtest.URL(t)+"%20-csynchronous_commit%3Doff", Config{})
	var setting string
	if err := s.background.Query(t.Context(), `SHOW synchronous_commit`).Scan(&setting); err != nil || setting != "on" {
		t.Errorf("synchronous_commit is %q, error %v", setting, err)
	}
}

func TestParseAddress_P10ShowsNoPassword(t *testing.T) {
	t.Parallel()
	for text, password := range map[string]string{ // Without a password, the address is refused.
		"postgres://u:hush@db/d":               "hush",
		" postgresql://u:hu%2Fsh%40@db/d\n":    "hu/sh@",
		"postgres://u:hu@sh@db/d":              "hu@sh",
		"postgres://u@db/d?password=hush":      "hush",
		"postgres://u:123/hush@db/d":           "",
		"postgres://u:123?hush@db/d":           "123?hush",
		"postgres://u:hush#@db/d":              "hush#",
		"postgres://u:hush%zz@db/d":            "",
		"postgres://u:hush":                    "",
		"postgres://u:hush@db:port/d":          "",
		"postgres://u:hush@db/d?sslmode=hush":  "",
		"postgres://db/d?password=a&hush=b":    "",
		"postgres:/u:hush@db/d":                "",
		"mysql://u:hush@db/d":                  "",
		"host=db password=hush":                "hush",
		"host=db password='a hush' work_mem=1": "a hush",
		"host=db password=a hush=b":            "",
		"host=db password=a hush":              "",
		"host=db user= password=hush":          "",
		"host=db;password=hush":                "",
		"dbname=postgres://u:hush@db/d":        "",
		"postgres://u:a@b/hush@db/d":           "",
		"postgres://u:1/a?hush=b@db/d":         "",
		"postgres://u:hush@db?user=a@b":        "hush",
		"\uFEFF\"postgres://u:hush@db/d\"\r\n": "hush",
	} {
		a, err := ParseAddress(text)
		shown := fmt.Sprintf("%v %+v", err, a)
		if (err == nil) != (password != "") || err == nil && a.fresh().Password != password || slices.ContainsFunc([]string{"hu", "sh@"}, func(s string) bool { return strings.Contains(shown, s) }) {
			t.Errorf("%q gives %s", text, shown)
		}
	}
}

func TestStatus_P10NamesAWrongPasswordWithoutShowingIt(t *testing.T) {
	t.Parallel()
	s := start(t, strings.Replace(pgtest.URL(t), "s3cret", "s3cret-wrong", 1), Config{})
	awaitProblem(t, s, "password authentication failed")
	if problem := s.Status().Problem.Error(); strings.Contains(problem, "s3cret") || strings.Contains(problem, "\n") {
		t.Errorf("the problem is %q", problem)
	}
}

func TestLongStore_P3_confirmsNoRepeatWithoutItsStandby(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := pgtest.Start(t, "")
	url, e := server.URL(t), run("alice", journal.RunOK)
	t.Run("the first tries", func(t *testing.T) { // They stand for commits that the standby lacks.
		s := open(t, url, Config{})
		write(t, s, e)
	})
	server.Set(t, "synchronous_standby_names", "missing")
	server.Restart(t)
	s := open(t, url, Config{})
	for name, repeat := range map[string]func(context.Context) error{
		"report": func(ctx context.Context) error { return open(t, url, Config{}).Write(ctx, []*store.Entry{e}) },
		"tenure": func(ctx context.Context) error {
			leaderTerm, err := s.Lead(ctx)
			if err == nil {
				leaderTerm.Close()
			}
			return err
		},
	} {
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		if repeat(ctx) == nil {
			t.Errorf("a %s is confirmed", name)
		}
		stop()
	}
}

func TestRuns_readsNoWaitingRunForTheStateUnknown(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s := open(t, url, Config{})
	entries := []*store.Entry{run("alice", journal.RunQueued), run("alice", journal.RunRunning)}
	for range 500 {
		entries = append(entries, waiting())
	}
	write(t, s, entries...)
	pgtest.Exec(t, url, `ANALYZE tandem_entries`)
	q := journal.RunQuery{States: "running,unknown", Limit: 10}
	if found, _, err := s.Runs(t.Context(), q, func(*store.Entry) bool { return true }); err != nil || len(found) != 2 {
		t.Errorf("it finds %d runs, want 2; error %v", len(found), err)
	}
	sql, args := candidates(&q, q.Limit)
	var plan string
	check(t, s.readers.Query(t.Context(), `EXPLAIN (ANALYZE, FORMAT YAML) `+sql, args...).Scan(&plan))
	if regexp.MustCompile(`Rows Removed by Filter: \d\d`).MatchString(plan) {
		t.Errorf("it reads the queue:\n%s", plan)
	}
}

func TestParseAddress_takesWhatPgxAndPsqlTake(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	c := address(t, url).fresh()
	for _, text := range []string{
		url + "&pool_max_conns=10&pool_max_conn_lifetime=1h&default_query_exec_mode=exec&TimeZone=Asia/Tokyo&work_mem=5MB",
		fmt.Sprintf("host=%s port=%d user=%s password='%s' dbname=%s\nTimeZone=Asia/Tokyo work_mem=5MB pool_max_conns=10", c.Host, c.Port, c.User, c.Password, c.Database),
	} {
		var got string
		check(t, withConnection(t.Context(), address(t, text), testkit.Timeout, func(db executor) error {
			return db.Query(t.Context(), `SELECT current_setting('timezone') || ' ' || current_setting('work_mem')`).Scan(&got)
		}))
		if got != "Asia/Tokyo 5MB" {
			t.Errorf("%s has the settings %s", text, got)
		}
	}
	for text, want := range map[string]string{"host=db": `it's\`, "host=db password=own": "own", "postgres://u:?@db/d?": "?", "postgres://db/d?": `it's\`} {
		if a, err := parseAddress(text, `it's\`); err != nil || a.fresh().Password != want {
			t.Errorf("with $PGPASSWORD, %s has not the password %s: %v", text, want, err)
		}
	}
}

func TestParseAddress_keepsThePasswordOfAServiceFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "services")
	check(t, os.WriteFile(file, []byte("[shop]\nhost=db\npassword=of-service\n"), 0o600))
	for _, text := range []string{"service=shop servicefile='" + file + "'", "postgres:///?service=shop&servicefile=" + file} {
		a, err := parseAddress(text, "")
		check(t, err)
		if got := a.fresh().Password; got != "of-service" {
			t.Errorf("%s has the password %q", text, got)
		}
	}
}

func TestParseAddress_namesTheCause(t *testing.T) {
	t.Parallel()
	for text, cause := range map[string]string{
		"":                                          "begins with",
		`"postgres://u:hush@db/d`:                   "quote",
		"postgresql+psycopg://u:hush@db/d":          "driver",
		"DATABASE_URL=postgres://u:hush@db/d":       "variable",
		"postgres://u:hush@db/d\nother":             "one line",
		"postgres://u:hush@db:x/d":                  "its port",
		"postgres://u:hush@db/d?sslmode=on":         "its sslmode",
		"postgres://u:hush@db/d?sslMode=require":    "sslmode in small letters",
		"postgres://u:hush@db/d?connect_timeout=5s": "its connect_timeout",
		"postgres://u:hush@db/d?sslcert=a":          "its sslcert",
		"postgres://u:hush%@db/d":                   "percent sign",
		"host=db password=hush sslmode=on":          "its sslmode",
		"host=db password='hush":                    "single quotes",
		"service=missing password=hush":             "its service",
	} {
		_, err := ParseAddress(text)
		if shown := fmt.Sprint(err); !strings.Contains(shown, cause) || strings.Contains(shown, "hush") {
			t.Errorf("%q gives %v, want %q", text, err, cause)
		}
	}
}

func TestParseAddress_dropsOrNamesTheParametersOfLibpq(t *testing.T) {
	t.Parallel()
	open(t, pgtest.URL(t)+"&keepalives=1&keepalives_idle=30&tcp_user_timeout=9000&gssencmode=disable&client_encoding=LATIN1", Config{})
	for _, name := range []string{"gssencmode", "sslcrl", "hostaddr"} {
		_, err := ParseAddress("postgres://u:hush@db/d?" + name + "=require")
		if shown := fmt.Sprint(err); !strings.Contains(shown, name) || strings.Contains(shown, "hush") {
			t.Errorf("%s gives %v", name, err)
		}
	}
}
