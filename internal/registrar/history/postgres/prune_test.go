package postgres

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// openUnpruned opens a store that prunes only when the test does.
func openUnpruned(t *testing.T, cfg Config) (s *Store, url string) {
	t.Helper()
	url = pgtest.URL(t)
	check(t, transact(t.Context(), address(t, url), func(executor) error { return nil }))
	pgtest.Exec(t, url, `UPDATE tandem_meta SET tidy_at = now() + interval '50 minutes'`)
	return open(t, url, cfg), url
}

func prune(t *testing.T, s *Store) {
	t.Helper()
	_, err := s.prune(t.Context())
	check(t, errors.Join(err, s.check(t.Context())))
}

// protected returns entries that no limit removes for a day, and how many of them it never removes.
func protected() (entries []*store.Entry, forever int) {
	claim := func(of *store.Entry) *store.Entry {
		return &store.Entry{Claim: &journal.Claim{Key: journal.Hash(append(of.Record.Run.ID[:], make([]byte, 16)...)), Attempt: identity.New(), Run: of.ID(), Owner: "alice"}}
	}
	open := run("alice", journal.RunRunning)
	keyed := run("alice", journal.RunOK)
	claimed := run("alice", journal.RunOK)
	keyed.Record.Key = journal.Hash{1}
	return []*store.Entry{
		open, claim(open), waiting(),
		{Note: &store.Note{ID: identity.New(), Kind: store.NotePool}},
		keptCancel(),
		keyed, claimed, claim(claimed),
		{KeptCancel: keptCancel().KeptCancel, Released: true},
	}, 5
}

func TestPrune_P6_expiresByTheClockOfTheDatabase(t *testing.T) {
	t.Parallel()
	s, url := openUnpruned(t, Config{Age: time.Hour})
	entries, forever := protected()
	entries = append(entries, run("alice", journal.RunOK))
	write(t, s, entries...)
	for _, c := range []struct {
		pause string
		left  int
	}{{"30 minutes", len(entries)}, {"2 hours", len(entries) - 1}, {"1 day", forever}} {
		pgtest.Exec(t, url, `UPDATE tandem_entries SET changed = changed - interval '`+c.pause+`'; UPDATE tandem_meta SET since = since - interval '`+c.pause+`'`)
		prune(t, s)
		for i, e := range entries {
			if isLeft := read(t, s, e) != nil; isLeft != (i < c.left) {
				t.Errorf("after %s more, entry %d is left: %v", c.pause, i, isLeft)
			}
		}
	}
	if oldest, isTrimmed, err := s.Covers(t.Context(), ""); err != nil || !isTrimmed || time.Since(oldest) > 2*time.Hour {
		t.Errorf("it reaches back to %v, trimmed %v, error %v", oldest, isTrimmed, err)
	}
}

func TestPrune_P6_takesFromTheOwnerWhoUsesMost(t *testing.T) {
	t.Parallel()
	s, url := openUnpruned(t, Config{Size: 400 << 10})
	pgtest.Exec(t, url, `UPDATE tandem_meta SET since = now() - interval '10 days'`)
	kept, _ := protected()
	small := run("bob", journal.RunOK)
	small.Record.Result = []byte("42")
	write(t, s, append(kept, small)...)
	fill := func(n, size int) (runs []*store.Entry) {
		for range n {
			e := run("alice/ci", journal.RunOK)
			e.Record.Result, e.Age = make([]byte, size), time.Duration(n-len(runs))*time.Minute
			runs = append(runs, e)
		}
		write(t, s, runs...)
		prune(t, s)
		return runs
	}
	large := fill(10, 50<<10)
	if first, last := read(t, s, large[0]).Record, read(t, s, large[9]).Record; first.Result != nil || !first.NoResult || last.Result == nil || s.Status().Short {
		t.Errorf("the results have %d and %d bytes, and the status is %+v", len(first.Result), len(last.Result), s.Status())
	}
	many := fill(700, 0)
	if status := s.Status(); read(t, s, many[0]) != nil || read(t, s, many[699]) == nil || status.Bytes > s.Limit() || !status.Short || status.Problem == nil || !status.IsWarning {
		t.Errorf("the oldest records are not those that are gone, or the status is wrong: %+v", status)
	}
	for i, e := range kept {
		if read(t, s, e) == nil {
			t.Errorf("entry %d is gone", i)
		}
	}
	alice, _, err := s.Covers(t.Context(), "alice/ci")
	bob, _, failure := s.Covers(t.Context(), "bob")
	check(t, errors.Join(err, failure))
	if string(read(t, s, small).Record.Result) != "42" || !bob.Before(alice) {
		t.Errorf("bob has lost his result, or reaches back to %v and alice to %v", bob, alice)
	}
}

func TestClaim_P6_refusesAKeyWithoutRoom(t *testing.T) {
	t.Parallel()
	s, _ := openUnpruned(t, Config{Size: 128 << 10})
	for i := range 200 {
		e := run("alice", journal.RunOK)
		e.Record.Key = journal.Hash{1, byte(i)}
		s.Put([]*store.Entry{e}, nil)
	}
	write(t, s)
	prune(t, s)
	leaderTerm := lead(t, s)
	if err := leaderTerm.AdmitsKey(t.Context(), "alice"); !errors.Is(err, store.ErrNoRoomForKey) {
		t.Errorf("a new key gives %v", err)
	}
	if holders, err := leaderTerm.Holders(t.Context(), []journal.Hash{{1}}); err != nil || holders[0] == nil || !holders[0].Started {
		t.Errorf("an old key gives %+v and %v", holders, err)
	}
}
