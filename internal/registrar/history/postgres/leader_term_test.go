package postgres

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func lead(t *testing.T, s *Store) *leaderTerm {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	taken, err := s.Lead(ctx)
	check(t, err)
	t.Cleanup(taken.Close)
	return taken.(*leaderTerm)
}

// opened returns how many entries a new leader term opens, and how many of them are on hold.
func opened(t *testing.T, s *Store) (all, held int) {
	t.Helper()
	leaderTerm := lead(t, s)
	defer leaderTerm.Close()
	check(t, leaderTerm.Open(t.Context(), func(e *store.Entry) {
		all++
		if e.Restored {
			held++
		}
	}))
	return all, held
}

// freeze stops the renewals of a leader term without ending it.
func freeze(t *leaderTerm) {
	t.end(nil)
	t.renewing.Wait()
	t.life, t.end = context.WithCancelCause(context.Background())
}

func TestCommit_P5_writesNothingAfterALaterLeaderTerm(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s := open(t, url, Config{})
	partial := waiting()
	partial.Source = store.FromList
	for _, entries := range [][]*store.Entry{nil, {waiting()}, {partial}} {
		old := lead(t, s)
		freeze(old)
		next := lead(t, s)
		if err := old.Commit(t.Context(), entries); !errors.Is(err, errDeposed) {
			t.Errorf("the commit of %d entries gives %v", len(entries), err)
		}
		testkit.Receive(t, "the end of the tenure", old.Done())
		next.Close()
	}
	if got := pgtest.Exec(t, url, `SELECT count(*) FROM tandem_entries`); got != "0" {
		t.Errorf("%s entries are written", got)
	}
}

func TestLead_P5_waitsForACommitThatIsUnderWay(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s := open(t, url, Config{})
	old := lead(t, s)
	pgtest.Exec(t, url, `
		CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.5); RETURN NEW; END';
		CREATE TRIGGER slow BEFORE INSERT ON tandem_entries FOR EACH ROW EXECUTE FUNCTION slow()`)
	freeze(old)
	committed := make(chan error, 1)
	go func() { committed <- old.Commit(t.Context(), []*store.Entry{waiting()}) }()
	testkit.Eventually(t, "the commit begins", func() bool {
		return len(committed) > 0 || pgtest.Exec(t, url, `SELECT count(*) FROM pg_stat_activity JOIN pg_locks USING (pid) WHERE wait_event = 'PgSleep' AND relation = 'tandem_entries'::regclass`) != "0"
	})
	all, _ := opened(t, s)
	if err := testkit.Receive(t, "the commit", committed); err != nil || all != 1 {
		t.Errorf("the next tenure has %d runs, and the commit gives %v", all, err)
	}
}

func TestTake_needsALeaderTermThatIsOverOrCutOff(t *testing.T) {
	t.Parallel()
	url, holder := pgtest.URL(t), identity.New()
	freeze(lead(t, open(t, url, Config{ID: holder})))
	pgtest.Exec(t, url, `UPDATE tandem_term SET renewed = 'infinity'`)
	for _, c := range []struct {
		linked []identity.UUID
		takes  bool
	}{{nil, false}, {[]identity.UUID{holder, identity.New()}, false}, {[]identity.UUID{identity.New()}, true}} {
		cfg := Config{Others: func() []identity.UUID { return []identity.UUID{holder} }, Linked: func() []identity.UUID { return c.linked }}
		rival := &leaderTerm{store: open(t, url, cfg), id: identity.New()}
		var err error
		rival.lease.conn, err = pgx.Connect(t.Context(), url)
		check(t, err)
		if takes, err := rival.tryTakeLease(t.Context()); err != nil || takes != c.takes {
			t.Errorf("a registrar that sees %v takes the tenure: %v, error %v", c.linked, takes, err)
		}
		rival.closeConns()
	}
}

func TestStatus_namesADispatcherOfAnotherCluster(t *testing.T) {
	t.Parallel()
	url, holder := pgtest.URL(t), identity.New()
	freeze(lead(t, open(t, url, Config{ID: holder, Name: "far"})))
	pgtest.Exec(t, url, `UPDATE tandem_term SET renewed = 'infinity'`)
	for want, others := range map[string][]identity.UUID{"<nil>": {holder}, "registrar far dispatches": nil} {
		s := open(t, url, Config{Others: func() []identity.UUID { return others }})
		s.health.turn <- struct{}{}
		if !s.member.strangeSince.IsZero() {
			s.member.strangeSince = time.Now().Add(-strangerTime)
		}
		<-s.health.turn
		awaitProblem(t, s, want)
	}
}

func TestLead_saysWhyItGetsNoLeaderTerm(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s := open(t, url, Config{})
	pgtest.Exec(t, url, `ALTER TABLE tandem_term ADD CONSTRAINT broken CHECK (pid IS NULL)`)
	var mending sync.WaitGroup
	defer mending.Wait()
	mending.Go(func() {
		awaitProblem(t, s, "cannot serve the queue")
		pgtest.Exec(t, url, `ALTER TABLE tandem_term DROP CONSTRAINT broken`)
	})
	lead(t, s)
	awaitProblem(t, s, "<nil>")
}

func TestLongLead_P5_endsAConnectionThatHoldsTheLock(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := pgtest.URL(t)
	s := open(t, url, Config{})
	frozen, err := pgx.Connect(t.Context(), url+"&application_name=tandem%20registrar")
	check(t, err)
	defer closeConn(frozen)
	_, err = frozen.Exec(t.Context(), `BEGIN; SELECT FROM tandem_term FOR KEY SHARE`)
	check(t, err)
	check(t, lead(t, s).Commit(t.Context(), []*store.Entry{waiting()}))
}

func TestLongLead_takesOverFromARegistrarThatIsCutOff(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := pgtest.URL(t)
	far, proxy := pgtest.Proxy(t, url)
	cut, run := open(t, far, Config{Timeout: 2 * time.Second}), waiting()
	var old *leaderTerm
	testkit.Retry(t, func() error {
		old = lead(t, cut)
		return old.Commit(t.Context(), []*store.Entry{run})
	})
	proxy.Stall()
	since := time.Now()
	if all, _ := opened(t, open(t, url, Config{})); all != 1 {
		t.Errorf("the next tenure has %d runs, want 1", all)
	}
	t.Logf("the next tenure has begun after %v", time.Since(since))
	testkit.Receive(t, "the end of the first tenure", old.Done())
	awaitProblem(t, cut, "does not answer in time")
	proxy.Cut()
	awaitProblem(t, cut, "<nil>")
}

func TestLongStore_P3_outlastsACrashOfTheDatabase(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := pgtest.Start(t, "")
	url := server.URL(t)
	s := open(t, url, Config{})
	old := lead(t, s)
	check(t, old.Commit(t.Context(), []*store.Entry{waiting()}))
	server.Crash()
	testkit.Receive(t, "the end of the tenure", old.Done())
	late, meanwhile := start(t, url, Config{}), run("alice", journal.RunRunning)
	if late.Write(t.Context(), []*store.Entry{meanwhile}) == nil {
		t.Error("a write is confirmed without a database")
	}
	awaitProblem(t, late, "connection refused")
	server.Restart(t)
	testkit.Retry(t, func() error { return late.Write(t.Context(), nil) })
	if all, held := opened(t, s); all != 2 || held != 0 {
		t.Errorf("it has %d open runs, and %d on hold; want 2 and 0", all, held)
	}
}

// TIMES=200 gives a million runs.
func TestLongOpen_streamsManyRuns(t *testing.T) {
	n := 5000 * testkit.Long(t)
	s := open(t, pgtest.Start(t, "").URL(t), Config{})
	filling, since := lead(t, s), time.Now()
	var last *store.Entry
	for range n / 500 {
		var some []*store.Entry
		for range 500 {
			last = waiting()
			some = append(some, last)
		}
		check(t, filling.Commit(t.Context(), some))
	}
	t.Logf("%d runs are written in %v", n, time.Since(since))
	var rounds []time.Duration
	for i := range 200 {
		since = time.Now()
		_, err := filling.Get(t.Context(), []identity.UUID{last.ID()}, true)
		check(t, errors.Join(err, filling.Commit(t.Context(), []*store.Entry{moved(last, i+1)})))
		rounds = append(rounds, time.Since(since))
	}
	slices.Sort(rounds)
	t.Logf("a read and a commit take %v at least, and mostly %v", rounds[0], rounds[100])
	for _, q := range []journal.RunQuery{{}, {By: "alice"}, {By: "bob"}, {States: "ok"}, {States: "unknown"}, {Label: "x"}, {ID: journal.Short(last.ID())}} {
		q.Limit, since = 100, time.Now()
		_, _, err := s.Runs(t.Context(), q, func(e *store.Entry) bool { return q.Selects(&e.Record.Run) })
		t.Logf("the list of %q takes %v", q.By+q.States+q.Label+q.ID, time.Since(since))
		check(t, err)
	}
	var before, during runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	since, count := time.Now(), 0
	check(t, filling.Open(t.Context(), func(*store.Entry) {
		if count++; count == 10 {
			runtime.GC()
			runtime.ReadMemStats(&during)
		}
	}))
	grown := int64(during.HeapAlloc) - int64(before.HeapAlloc)
	t.Logf("they are opened in %v, with %d bytes", time.Since(since), grown)
	if count != n || grown > 1<<20 {
		t.Errorf("it opens %d of %d runs, with %d bytes", count, n, grown)
	}
}
