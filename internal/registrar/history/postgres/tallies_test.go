package postgres

import (
	"bytes"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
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
			_, err := s.prune(t.Context())
			check(t, err)
			return pgtest.Exec(t, url, `SELECT count(*) FROM tandem_tallies WHERE NOT is_sum`) == "0"
		})
	}
}

func TestTallies_takeNoTextForARepeatedRun(t *testing.T) {
	t.Parallel()
	s, other := open(t, pgtest.URL(t), Config{}), identity.New()
	alike := "\x14\x50" + string(other[:])
	for _, want := range []identity.UUID{{}, identity.New(), {0xff, 1}} {
		e := waiting()
		e.Waiting.Request = []byte(alike)
		r := &e.Record.Run
		r.Batch, r.Repeats = identity.New(), want
		r.Label, r.Summary = alike, strings.Repeat(alike, 20)
		r.Since, r.Exit = time.Now(), new(20)
		write(t, s, e)
		var got []identity.UUID
		check(t, s.Tallies(t.Context(), queue.TallyQuery{Batch: r.Batch}, func(t *queue.Tally) { got = append(got, t.Repeats) }))
		if len(got) != 1 || got[0] != want {
			t.Errorf("the run repeats %v, want %v", got, want)
		}
	}
}

// sizedBatch returns the size of a batch, and then its two runs.
func sizedBatch() []*store.Entry {
	id := identity.New()
	entries := []*store.Entry{{Note: &store.Note{ID: queue.SizeID(id, "alice"), Kind: store.NoteSize, Owner: "alice"}}}
	for _, e := range []*store.Entry{waiting(), run("alice", journal.RunOK)} {
		e.Record.Run.Batch = id
		entries = append(entries, e)
	}
	return entries
}

func countRuns(t *testing.T, s *Store) (n int) {
	t.Helper()
	check(t, s.Tallies(t.Context(), queue.TallyQuery{}, func(t *queue.Tally) { n += t.Runs }))
	return n
}

func TestTallies_andTheSizeReachEveryCopy(t *testing.T) {
	t.Parallel()
	url, entries := pgtest.URL(t), sizedBatch()
	from := open(t, url, Config{})
	write(t, from, entries...)
	restore := func(to string) {
		var backup bytes.Buffer
		check(t, from.Backup(t.Context(), &backup, store.Backup{Realm: identity.DefaultRealm}))
		_, _, err := Restore(t.Context(), address(t, to), func(yield func(*store.Entry) error) (store.Backup, error) {
			return store.Read(t.Context(), &backup, yield)
		}, true)
		check(t, err)
	}
	move := func(to string) {
		_, _, err := Move(t.Context(), address(t, to), source(store.Backup{}, nil, entries...))
		check(t, err)
	}
	for name, steps := range map[string][]func(string){
		"a dump":                {func(to string) { copyByDump(t, url, to, "--no-owner") }},
		"a dump of the data":    {func(to string) { copyByDump(t, url, to, "--schema-only", "--data-only") }},
		"a move of two files":   {move, move},
		"a restore over others": {move, restore},
	} {
		to := pgtest.URL(t)
		for _, step := range steps {
			step(to)
		}
		s := open(t, to, Config{})
		write(t, s, sizedBatch()...)
		if n, size := countRuns(t, s), read(t, s, entries[0]); n != 4 || size == nil {
			t.Errorf("after %s, it counts %d runs, want 4; the size is %v", name, n, size)
		}
	}
}

func TestTallies_P6_expireWithTheRuns(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s := open(t, url, Config{Age: time.Hour})
	write(t, s, sizedBatch()...)
	pgtest.Exec(t, url, `UPDATE tandem_entries SET changed = now() - interval '2 hours'`)
	testkit.Eventually(t, "only the open run counts", func() bool {
		_, err := s.prune(t.Context())
		check(t, err)
		return countRuns(t, s) == 1
	})
}
