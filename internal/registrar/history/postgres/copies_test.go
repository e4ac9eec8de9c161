package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func TestCopies_aRowHasItsAgeAndItsOrigin(t *testing.T) {
	t.Parallel()
	database := pgtest.URL(t)
	s := open(t, database, Config{})
	others := func() (text string) {
		rows, err := s.RenewCopy(t.Context(), "a", []byte(`{}`))
		check(t, err)
		for _, r := range rows {
			text += fmt.Sprintf("%s %s old:%t inherited:%t", r.Name, r.Data, r.Age >= time.Hour, r.IsInherited)
		}
		return text
	}
	expect := func(want string) {
		t.Helper()
		if got := others(); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	expect("")
	_, err := s.RenewCopy(t.Context(), "b", []byte(`[1]`))
	check(t, err)
	check(t, s.RemoveCopy(t.Context(), "b", time.Hour))
	expect("b [1] old:false inherited:false")
	pgtest.Exec(t, database, `UPDATE tandem_copies SET server = 'another', renewed = now() + interval '2h'`)
	expect("b [1] old:true inherited:true")
	check(t, s.RemoveCopy(t.Context(), "b", time.Hour))
	expect("")
}

func TestCopies_ruleP12_aCopyMakesDoWithTheConnectionsThatItHas(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, "")
	database := server.URL(t)
	s := open(t, database, Config{IsStateless: true})
	pgtest.Exec(t, database, "UPDATE tandem_term SET renewed = 'infinity', pid = NULL, registrar = gen_random_uuid(), sees = 0")
	first, err := s.background.pool.Acquire(testkit.Soon(t))
	check(t, err)
	defer first.Release()
	second, err := s.background.pool.Acquire(testkit.Soon(t))
	check(t, err)
	defer second.Release()
	server.Admin(t, "ALTER ROLE tandem CONNECTION LIMIT 0")

	var wg sync.WaitGroup
	wg.Go(func() {
		conn, err := s.connect(t.Context())
		if err != nil {
			t.Errorf("no connection for a leader term: %v", err)
			return
		}
		closeConn(conn)
	})
	second.Release()
	wg.Wait()
	first.Release()

	for range 4 * growAbove {
		wg.Go(func() {
			_, slept := s.readers.Exec(t.Context(), "SELECT pg_sleep(0.01)")
			if err := errors.Join(slept, s.Write(t.Context(), []*store.Entry{waiting()})); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()

	waits, stop := context.WithTimeout(t.Context(), 2*seekEvery)
	defer stop()
	_, _ = s.Lead(waits) // The other's term lasts.
	s.health.mu.Lock()
	defer s.health.mu.Unlock()
	if s.health.leadErr != nil {
		t.Errorf("a copy that waits to lead has a problem: %v", s.health.leadErr)
	}
}

func TestCopies_P8_aNewCopyWaitsForTheLastLeaderAfterAFailover(t *testing.T) {
	t.Parallel()
	database := pgtest.URL(t)
	earlier, err := Open(Config{Address: address(t, database), Timeout: testkit.Timeout})
	check(t, err)
	testkit.Retry(t, func() error { return earlier.checkUsable(t.Context()) })
	check(t, earlier.Close())
	pgtest.Exec(t, database, `UPDATE tandem_term SET registrar = gen_random_uuid(); UPDATE tandem_meta SET server = 'earlier', timeline = 'earlier'`)
	awaitProblem(t, start(t, database, Config{IsStateless: true}), errComparing.Error())
	if epoch := pgtest.Exec(t, database, `SELECT epoch FROM tandem_meta`); epoch != "0" {
		t.Error("the runs are on hold")
	}
}
