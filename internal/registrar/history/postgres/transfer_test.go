package postgres

import (
	"bytes"
	"errors"
	"io"
	"os/exec"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// source returns a source of entries, which then fails with err.
func source(b store.Backup, err error, entries ...*store.Entry) Source {
	return func(yield func(*store.Entry) error) (store.Backup, error) {
		for _, e := range entries {
			if err := yield(e); err != nil {
				return b, err
			}
		}
		return b, err
	}
}

func wantOpen(t *testing.T, s *Store, all, held int) {
	t.Helper()
	if gotAll, gotHeld := opened(t, s); gotAll != all || gotHeld != held {
		t.Errorf("%d entries are open and %d on hold, want %d and %d", gotAll, gotHeld, all, held)
	}
}

func TestHold_P8_lastsUntilARunMoves(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	if _, err := Hold(t.Context(), address(t, url)); err == nil {
		t.Error("a database without a history is put on hold")
	}
	s := open(t, url, Config{})
	first := waiting()
	second := waiting()
	old := lead(t, s)
	write(t, s, first, second, run("alice", journal.RunOK))
	if n, err := Hold(t.Context(), address(t, url)); err != nil || n != 2 || old.Commit(t.Context(), nil) == nil {
		t.Errorf("%d runs are on hold, the error is %v, or the tenure goes on", n, err)
	}
	wantOpen(t, s, 2, 2)
	leaderTerm := lead(t, s)
	check(t, leaderTerm.Commit(t.Context(), []*store.Entry{first, waiting(), moved(second, 1)}))
	leaderTerm.Close()
	wantOpen(t, s, 3, 1)
}

// copyByDump replaces the schema of copied with that of url. It makes one dump with each flag.
func copyByDump(t *testing.T, url, copied string, flags ...string) {
	t.Helper()
	schema := func(url string) string { return url[strings.LastIndex(url, "test_"):] }
	script := "DROP SCHEMA " + schema(copied) + ";"
	for _, flag := range flags {
		dump, err := exec.Command(pgtest.Program(t, "pg_dump"), flag, "--inserts", "--schema", schema(url), url).Output()
		check(t, err)
		for line := range strings.Lines(strings.ReplaceAll(string(dump), schema(url), schema(copied))) {
			if !strings.HasPrefix(line, `\`) { // Those are for psql.
				script += line
			}
		}
	}
	pgtest.Exec(t, copied, script)
}

func TestStore_P8_holdsTheRunsOfADump(t *testing.T) {
	t.Parallel()
	url, copied := pgtest.URL(t), pgtest.URL(t)
	s := open(t, url, Config{})
	write(t, s, waiting())
	copyByDump(t, url, copied, "--no-owner")
	restored := open(t, copied, Config{})
	wantOpen(t, restored, 1, 1)
	write(t, restored, waiting())
	wantOpen(t, open(t, copied, Config{}), 2, 1)
	wantOpen(t, s, 1, 0)
	if s.Origin() == restored.Origin() || strings.Count(s.Origin(), "/") != 2 {
		t.Errorf("the origins are %q and %q", s.Origin(), restored.Origin())
	}
}

func TestRestore_P9_changesAllOrNothing(t *testing.T) {
	t.Parallel()
	from, url := open(t, pgtest.URL(t), Config{}), pgtest.URL(t)
	queued := waiting()
	write(t, from, queued)
	var backup bytes.Buffer
	check(t, from.Backup(t.Context(), &backup, store.Backup{Realm: identity.DefaultRealm}))
	restore := func(data []byte, replace bool) (string, error) {
		_, kept, err := Restore(t.Context(), address(t, url), func(yield func(*store.Entry) error) (store.Backup, error) {
			return store.Read(t.Context(), bytes.NewReader(data), yield)
		}, replace)
		return kept, err
	}
	s := open(t, url, Config{})
	leaderTerm := lead(t, s)
	freeze(leaderTerm)
	pgtest.Exec(t, url, `UPDATE tandem_term SET renewed = 'infinity'`)
	if _, err := restore(backup.Bytes(), true); !errors.Is(err, ErrInUse) {
		t.Errorf("beside a registrar: %v", err)
	}
	pgtest.Exec(t, url, endLeaderTerm)
	write(t, s, waiting(), waiting())
	if _, err := restore(backup.Bytes(), false); !errors.Is(err, ErrHasHistory) {
		t.Errorf("over a history: %v", err)
	}
	if _, err := restore(backup.Bytes()[:backup.Len()-1], true); !errors.As(err, new(*store.BadBackupError)) {
		t.Errorf("without its end: %v", err)
	}
	if _, _, err := Restore(t.Context(), address(t, url), source(store.Backup{Realm: "red"}, nil), true); err == nil {
		t.Error("it takes the backup of another realm")
	}
	wantOpen(t, s, 2, 0)
	var kept string
	testkit.Retry(t, func() (err error) { // The connection of the last leader term may take a moment to end.
		kept, err = restore(backup.Bytes(), true)
		return err
	})
	wantOpen(t, s, 1, 1)
	if read(t, s, queued).Waiting == nil || pgtest.Exec(t, url, `SELECT count(*) FROM `+kept) != "2" {
		t.Error("the request or the earlier history is gone")
	}
}

func TestMove_P9_needsAMajorityOfTheFiles(t *testing.T) {
	t.Parallel()
	for files, held := range map[int]int{1: 1, 2: 0} {
		url, queued := pgtest.URL(t), waiting()
		var many []*store.Entry
		for range maxWrites + 1 {
			many = append(many, waiting())
		}
		if _, _, err := Move(t.Context(), address(t, url), source(store.Backup{}, io.ErrUnexpectedEOF, many...)); err == nil {
			t.Error("a broken file is moved")
		}
		for i := range 2 * files { // Each is moved twice.
			_, missing, err := Move(t.Context(), address(t, url), source(store.Backup{File: identity.UUID{1, byte(i / 2)}, Voters: 3}, nil, queued))
			if err != nil || missing != 1-i/2 {
				t.Errorf("move %d: %d files are missing, error %v", i, missing, err)
			}
		}
		wantOpen(t, open(t, url, Config{}), 1, held)
	}
}

func TestMove_P9_countsNoFileThatRemembersNoElection(t *testing.T) {
	t.Parallel()
	forgetful := store.Backup{Voters: 3}
	for name, c := range map[string]struct {
		files         []store.Backup
		entry         *store.Entry
		missing, held int
	}{
		"alone":           {[]store.Backup{{Voters: 1}}, waiting(), 1, 1},
		"one of two":      {[]store.Backup{{File: identity.New(), Voters: 3}, forgetful}, waiting(), 1, 1},
		"without a queue": {[]store.Backup{forgetful, forgetful}, run("alice", journal.RunQueued), 0, 0},
	} {
		url, missing := pgtest.URL(t), 0
		for _, b := range c.files {
			var err error
			_, missing, err = Move(t.Context(), address(t, url), source(b, nil, c.entry))
			check(t, err)
		}
		if _, held := opened(t, open(t, url, Config{})); missing != c.missing || held != c.held {
			t.Errorf("%s: %d files are missing, and %d runs on hold", name, missing, held)
		}
	}
}

func TestReadDir_namesNoFileThatRemembersNoElection(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := store.Open(store.Config{Dir: dir})
	check(t, file.Write(t.Context(), []*store.Entry{waiting()}))
	check(t, file.Close())
	b, err := store.ReadDir(t.Context(), dir, func(*store.Entry) error { return nil })
	if err != nil || b.File != (identity.UUID{}) || b.Voters != 1 {
		t.Errorf("the file is %v among %d, error %v", b.File, b.Voters, err)
	}
}

func TestMove_P9_holdsOnlyWhatALateFileAdds(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	known := waiting()
	added := waiting()
	s := open(t, url, Config{})
	write(t, s, known, waiting())
	_, missing, err := Move(t.Context(), address(t, url), source(store.Backup{File: identity.New(), Voters: 3}, nil, known, added))
	if err != nil || missing != 0 {
		t.Errorf("%d files are missing, error %v", missing, err)
	}
	wantOpen(t, open(t, url, Config{}), 3, 1)
	if !read(t, s, added).Restored {
		t.Error("the run that only the file had is not on hold")
	}
}
