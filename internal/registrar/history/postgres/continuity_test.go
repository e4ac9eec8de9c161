package postgres

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func commit(t *testing.T, to *leaderTerm, entries ...*store.Entry) error {
	return to.Commit(t.Context(), entries)
}

// commitOnce commits entries in a leader term of their own.
func commitOnce(t *testing.T, s *Store, entries ...*store.Entry) {
	t.Helper()
	leaderTerm := lead(t, s)
	defer leaderTerm.Close()
	check(t, commit(t, leaderTerm, entries...))
}

func TestJudge_P8_holdsUnlessNothingIsLost(t *testing.T) {
	t.Parallel()
	type ids = []identity.UUID
	a, b := identity.New(), identity.New()
	same := location{"o", "first", "1"}
	restarted := location{"o", "second", "1"}
	promoted := location{"o", "second", "2"}
	for name, c := range map[string]struct {
		at                        location
		seen                      int64
		witnesses, awaited, known ids
		holds, waits              bool
	}{
		"no change":                      {at: same, seen: 5, awaited: ids{a, b}},
		"a dump":                         {at: location{"p", "first", "1"}, holds: true},
		"a snapshot":                     {at: restarted, seen: 6, holds: true},
		"a restart":                      {at: restarted, seen: 5, known: ids{b}},
		"a restart that is not compared": {at: restarted, witnesses: ids{b}, awaited: ids{a, b}, waits: true},
		"a failover that all confirm":    {at: promoted, witnesses: ids{a, b}, known: ids{b}},
		"without the dispatcher":         {at: promoted, witnesses: ids{b}, holds: true},
		"without a possible successor":   {at: promoted, witnesses: ids{a}, known: ids{b}, holds: true},
	} {
		sum := summary{location: c.at, accepted: same, stamp: 5, holder: a}
		for _, id := range c.witnesses {
			sum.witnesses = append(sum.witnesses, sum.witness(id))
		}
		if holdReason, waits := sum.judge(c.seen, c.awaited, c.known); (holdReason != "") != c.holds || waits != c.waits {
			t.Errorf("%s: the doubt is %q, and it waits: %v", name, holdReason, waits)
		}
	}
}

func TestCommit_P8_confirmsNothingOnceTheDatabaseHasChanged(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s := open(t, url, Config{})
	for name, change := range map[string]func(*leaderTerm){
		"a commit is lost":        func(*leaderTerm) { pgtest.Exec(t, url, `DELETE FROM tandem_commits WHERE stamp = `+lastStamp) },
		"the registrar has moved": func(*leaderTerm) { s.seen.enter("later") },
		"the connection has moved": func(old *leaderTerm) {
			old.server = "earlier"
			s.seen.enter(old.server)
		},
	} {
		for _, entries := range [][]*store.Entry{nil, {waiting()}} {
			old := lead(t, s)
			check(t, commit(t, old, waiting()))
			freeze(old)
			s.health.turn <- struct{}{} // The watcher must not notice it first.
			change(old)
			if commit(t, old, entries...) == nil {
				t.Errorf("%s, and %d entries are confirmed", name, len(entries))
			}
			<-s.health.turn
		}
	}
}

func TestStore_P8_remembersItsStampAcrossARestart(t *testing.T) {
	t.Parallel()
	dir, err := statedir.Open(t.TempDir())
	check(t, err)
	url, cfg := pgtest.URL(t), Config{Stamp: dir.File("stamp")}
	t.Run("first", func(t *testing.T) { commitOnce(t, open(t, url, cfg), waiting()) })
	t.Run("unchanged", func(t *testing.T) { wantOpen(t, open(t, url, cfg), 1, 0) })
	pgtest.Exec(t, url, `UPDATE tandem_commits SET stamp = stamp - 1e9`)
	t.Run("gone back", func(t *testing.T) { wantOpen(t, open(t, url, cfg), 1, 1) })
	url = pgtest.URL(t)
	_, _, err = Move(t.Context(), address(t, url), source(store.Backup{File: identity.New(), Voters: 1}, nil, waiting()))
	check(t, err)
	wantOpen(t, open(t, url, cfg), 1, 0)
}

func TestLongStore_P8_holdsAfterADatabaseHasGoneBack(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, kind := range []string{"failover", "recovery", "snapshot"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			primary := pgtest.Start(t, "")
			pooler, direct := primary.Pooler(t), primary.URL(t)
			unwatched, queued := primary.URL(t), waiting()
			t.Run("before the restart", func(t *testing.T) { commitOnce(t, open(t, unwatched, Config{}), queued) })
			stores := []*Store{open(t, pooler.URL, Config{}), open(t, direct, Config{})}
			var leaderTerms []*leaderTerm
			for _, s := range stores {
				leaderTerms = append(leaderTerms, lead(t, s))
				check(t, commit(t, leaderTerms[len(leaderTerms)-1], queued))
			}
			next := map[string]func(*testing.T) *pgtest.Server{"failover": primary.Replica, "recovery": primary.RecoveryPoint, "snapshot": primary.Snapshot}[kind](t)
			next.Stop()
			for _, leaderTerm := range leaderTerms {
				check(t, commit(t, leaderTerm, moved(queued, 1)))
			}
			if kind == "failover" {
				primary.Stop()
			}
			next.Restart(t)
			if kind == "failover" {
				next.Promote(t)
			}
			pooler.Switch(t, next)
			if commit(t, leaderTerms[0]) == nil {
				t.Error("the tenure goes on behind the pooler")
			}
			testkit.Retry(t, func() error { return stores[1].useURL(strings.Replace(direct, primary.Addr, next.Addr, 1)) })
			for i, s := range stores {
				testkit.Receive(t, "the end of the tenure", leaderTerms[i].Done())
				leaderTerms[i].Close()
				wantOpen(t, s, 1, 1)
				commitOnce(t, s, waiting())
				wantOpen(t, s, 2, 1)
			}
			if kind != "snapshot" {
				wantOpen(t, open(t, strings.Replace(unwatched, primary.Addr, next.Addr, 1), Config{}), 1, 1)
			}
		})
	}
}

func TestLongStore_P8_goesOnAtASynchronousReplicaButNotBack(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	primary := pgtest.Start(t, "")
	replica := primary.Replica(t)
	primary.Set(t, "synchronous_standby_names", "walreceiver")
	primary.Admin(t, `SELECT pg_reload_conf()`)
	testkit.Eventually(t, "it is synchronous", func() bool { return primary.Admin(t, `SELECT sync_state FROM pg_stat_replication`) == "sync" })
	url, ids := pgtest.URLAt(primary.Addr, replica.Addr), []identity.UUID{identity.New(), identity.New()}
	first := open(t, url, Config{ID: ids[0], Others: func() []identity.UUID { return ids[1:] }})
	second := open(t, url, Config{ID: ids[1], Others: func() []identity.UUID { return ids[:1] }})
	commitOnce(t, first, waiting())
	primary.Set(t, "synchronous_standby_names", "")
	primary.Crash()
	replica.Promote(t)
	wantOpen(t, second, 1, 0)
	commitOnce(t, second, waiting())
	replica.Crash()
	primary.Restart(t)
	wantOpen(t, first, 1, 1)
}

func TestLongStore_P8_goesOnAfterAFailoverWhileNoCopyRuns(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for kind, held := range map[string]int{"failover": 0, "recovery": 1, "old standby": 1, "crashed copy": 1, "open term": 1} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			primary := pgtest.Start(t, "")
			url := primary.URL(t)
			t.Run("before", func(t *testing.T) { commitOnce(t, open(t, url, Config{IsStateless: true}), waiting()) })
			pgtest.Exec(t, url, endLeaderTerm) // The store gives that up if the machine is slow.
			var next *pgtest.Server
			switch kind {
			case "recovery":
				next = primary.RecoveryPoint(t)
			case "old standby": // It has never reached its primary.
				next = primary.Replica(t)
				next.Stop()
			case "crashed copy":
				pgtest.Exec(t, url, `INSERT INTO tandem_copies VALUES ('a', '{}', '', now())`)
			case "open term":
				pgtest.Exec(t, url, `UPDATE tandem_term SET renewed = now()`)
			}
			if next == nil {
				next = primary.Replica(t)
				testkit.Eventually(t, "it streams", func() bool {
					return primary.Admin(t, `SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'`) == "1"
				})
				primary.Stop()
			} else {
				primary.Stop()
				next.Restart(t)
			}
			if kind != "recovery" {
				next.Promote(t)
			}
			s := start(t, strings.Replace(url, primary.Addr, next.Addr, 1), Config{IsStateless: true})
			testkit.Retry(t, func() error { // This skips the wait for the last leader.
				s.seen.mu.Lock()
				s.seen.since = time.Time{}
				s.seen.mu.Unlock()
				return s.checkUsable(t.Context())
			})
			wantOpen(t, s, 1, held)
		})
	}
}

func TestLongStore_P8_worksWithoutTheRightToReadTheTimeline(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := pgtest.Start(t, "")
	server.Admin(t, `REVOKE EXECUTE ON FUNCTION pg_control_system, pg_current_wal_lsn FROM PUBLIC`)
	s := open(t, server.URL(t), Config{})
	commitOnce(t, s, waiting())
	server.Restart(t)
	wantOpen(t, s, 1, 0)
}
