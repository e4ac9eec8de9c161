package postgres

import (
	"strconv"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/journal"
)

func TestTallies_followEveryWriterFromTheMigrationOn(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	loadRelease(t, url)
	pgtest.Exec(t, url, `UPDATE tandem_entries SET batch = '`+identity.New().String()+`', label = NULL WHERE kind = 'run'`)
	s := open(t, url, Config{})
	for _, change := range []string{
		`SELECT 1`,
		`UPDATE tandem_entries SET state = 'lost' WHERE state = 'queued'`,
		`DELETE FROM tandem_entries WHERE state = 'lost'`,
		`TRUNCATE tandem_entries`,
	} {
		pgtest.Exec(t, url, change)
		sums := make(map[string]int)
		check(t, s.Tallies(t.Context(), queue.TallyQuery{}, func(t *queue.Tally) { sums[t.State] += t.Runs }))
		for _, state := range []string{journal.RunQueued, journal.RunOK, journal.RunLost} {
			if want := pgtest.Exec(t, url, `SELECT count(*) FROM tandem_entries WHERE state = '`+state+`'`); strconv.Itoa(sums[state]) != want {
				t.Errorf("after %s: %d runs are %s, want %s", change, sums[state], state, want)
			}
		}
		testkit.Eventually(t, "only sums are left", func() bool {
			_, err := s.tidy(t.Context())
			check(t, err)
			return pgtest.Exec(t, url, `SELECT count(*) FROM tandem_tallies WHERE NOT is_sum`) == "0"
		})
	}
}
