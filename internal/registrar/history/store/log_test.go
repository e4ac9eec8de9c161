package store

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
)

// logWith returns the log of one of three members, whose only entry has entries and may not be committed.
func logWith(s *Store, entries ...*Entry) Log {
	roster := Roster{Generation: 1, Members: []Member{{ID: 1, IsVoter: true}, {ID: 2, IsVoter: true}, {ID: 3, IsVoter: true}}}
	logged := LogEntry{Index: 1, Term: 1, Data: Marshal(Command{Entries: entries})}
	return Log{File: s.File(), LogState: LogState{Roster: roster, Member: 1, Last: 1}, Entries: []LogEntry{logged}}
}

func TestStage_S22_outlastsAFullDisk(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, run := open(t, Config{}), waiting(small)
		limitDisk(s, 1)
		s.Stage([]*Entry{run})
		if s.SaveLog(t.Context(), logWith(s)) == nil {
			t.Error("the log is saved without a staged entry")
		}
		s.Put([]*Entry{waiting(maxWaiting)})
		pass(retryPause)
		limitDisk(s, 0)
		pass(2 * retryPause)
		if !isOnDisk(s, run) {
			t.Error("the entry was displaced")
		}
		if err := s.SaveLog(t.Context(), Log{File: identity.New()}); !errors.Is(err, ErrOtherFile) {
			t.Errorf("the log of another file gives %v", err)
		}
	})
}

func TestStage_keepsTheKeyOfARun(t *testing.T) {
	t.Parallel()
	s, run := open(t, Config{}), waiting(1)
	report := changed(run, func(_ *Entry, r *journal.Run) { r.Moves++ })
	run.Record.Key = journal.Hash{1}
	mustWrite(t, s, run)
	s.Stage([]*Entry{report})
	if s.Holder(run.Record.Key) == nil {
		t.Error("the key is free until the next transaction")
	}
}

func TestLog_S23_hasNoMemberAfterDamage(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func([]byte){
		"none":        func([]byte) {},
		"a meta page": func(data []byte) { data[metaTx]++ },
		"the log":     func(data []byte) { copy(data, bytes.ReplaceAll(data, []byte("alice"), []byte("alike"))) },
	} {
		cfg := Config{Dir: t.TempDir()}
		s, path := open(t, cfg), filepath.Join(cfg.Dir, FileName)
		check(t, errors.Join(s.SaveLog(t.Context(), logWith(s, waiting(2*logPiece))), s.Close()))
		data := must.Get(os.ReadFile(path))
		harm(data)
		check(t, os.WriteFile(path, data, 0o600))
		for range 2 {
			s = open(t, cfg)
			if l := s.Log(); (l.Member != 0) != (name == "none") {
				t.Errorf("damage: %s; the state is %+v", name, l.LogState)
			}
			check(t, s.Close())
		}
	}
}

func TestReadDir_hasWhatIsOnlyInTheLog(t *testing.T) {
	t.Parallel()
	for commit := range uint64(2) {
		s := open(t, Config{Dir: t.TempDir()})
		l := logWith(s, waiting(1))
		l.Commit = commit
		check(t, errors.Join(s.SaveLog(t.Context(), l), s.Close()))
		var isHeld []bool
		b, err := ReadDir(t.Context(), s.cfg.Dir, func(e *Entry) error {
			isHeld = append(isHeld, e.Restored)
			return nil
		})
		if err != nil || b.Voters != 3 || b.File != l.File || !slices.Equal(isHeld, []bool{commit == 0}) {
			t.Errorf("with %d committed entries: %+v, %v; on hold: %v", commit, b, err, isHeld)
		}
	}
}

func TestSaveLog_leavesTheOldFormatAfterAFailure(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := openAt(t, unpack(t, "testdata/f15b9df9.db.gz"), written, Config{})
		describe := func() (text string) {
			s.file.Load().view(func(tx *txn) { text = fmt.Sprint("format ", tx.meta(metaFormat)) })
			runs, _ := list(s, journal.RunQuery{Limit: 10})
			decisions, _ := Decided(s.Register())
			return fmt.Sprintf("%s, %d runs, %d decisions, member %d", text, len(runs), len(decisions), s.Log().Member)
		}
		limitDisk(s, 1)
		for _, want := range []string{"format 1, 4 runs, 1 decisions, member 0", "format 2, 5 runs, 0 decisions, member 1"} {
			err := s.SaveLog(t.Context(), logWith(s), waiting(small))
			check(t, s.Close())
			s = open(t, s.cfg)
			if got := describe(); got != want {
				t.Errorf("after the error %v: %s; want %s", err, got, want)
			}
		}
	})
}

func TestCopies_spreadNoDamage(t *testing.T) {
	t.Parallel()
	run, over := waiting(1), ended("alice", 1)
	run.Record.Args, over.Record.Args = []byte("needle"), []byte("needle")
	s, _, _ := openWith(t, bytes.ReplaceAll(fileWith(t, run, over), []byte("needle"), []byte("noodle")))
	got, damaged, _ := s.Copies([]identity.UUID{run.ID(), over.ID()}, maxBytes)
	if len(got) != 1 || got[0].Waiting == nil || got[0].Version() >= run.Version() || len(damaged) != 2 {
		t.Errorf("it gives %v, and calls %v damaged; want only the state of the queued run", got, damaged)
	}
}

func TestSalvage_S15_hasWhatIsOnlyInTheLog(t *testing.T) {
	for commit := range uint64(2) {
		t.Run(fmt.Sprint(commit, " committed"), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s, run := open(t, Config{Dir: t.TempDir()}), waiting(2*logPiece)
				l, path := logWith(s, run), filepath.Join(s.cfg.Dir, FileName)
				l.Commit = commit
				check(t, errors.Join(s.SaveLog(t.Context(), l), s.Close()))
				check(t, os.Rename(path, filepath.Join(s.cfg.Dir, damagedName)))
				s = open(t, s.cfg)
				pass(time.Second)
				if e := s.Get(run.ID()); e == nil || e.Restored != (commit == 0) {
					t.Errorf("the new file has the run: %t; want it, and on hold only if it may not be committed", e != nil)
				}
			})
		})
	}
}

func TestExtendLog_letsStagedEntriesWait(t *testing.T) {
	t.Parallel()
	s, run := open(t, Config{}), waiting(1)
	s.Stage([]*Entry{run})
	check(t, s.ExtendLog(t.Context(), logWith(s, run)))
	if isOnDisk(s, run) || s.Get(run.ID()) == nil || len(s.Log().Entries) != 1 {
		t.Error("the run must be in the log and in memory, and nowhere else")
	}
	check(t, s.SaveLog(t.Context(), logWith(s)))
	if !isOnDisk(s, run) {
		t.Error("the run has not reached the file")
	}
}

// harmedLog returns a stopped store of a lone member, whose log had three commits of one run each before harm.
func harmedLog(t *testing.T, harm func(*bolt.Tx) error) (cfg Config, runs []*Entry) {
	s := open(t, Config{Dir: t.TempDir()})
	l := Log{File: s.File(), LogState: LogState{Roster: Roster{Members: []Member{{ID: 1, IsVoter: true}}}, Member: 1, Applied: 4, Last: 7}}
	for index := l.Applied + 1; index <= l.Last; index++ {
		run := waiting(logPiece)
		runs = append(runs, run)
		l.Entries = append(l.Entries, LogEntry{Index: index, Term: 1, Data: Marshal(Command{Entries: []*Entry{run}})})
	}
	check(t, errors.Join(s.SaveLog(t.Context(), l), s.Close()))
	db := must.Get(bolt.Open(filepath.Join(s.cfg.Dir, FileName), 0o600, nil))
	check(t, errors.Join(db.Update(harm), db.Close()))
	return s.cfg, runs
}

func withoutLog(tx *bolt.Tx) error { return tx.DeleteBucket(bucketLog) }

func withBadLogState(tx *bolt.Tx) error { return tx.Bucket(bucketMeta).Put(metaLog, []byte("damaged")) }

func withBadCommit(tx *bolt.Tx) error {
	return tx.Bucket(bucketLog).Put(append(uint64Bytes(6), 0, 0, 0, 0), []byte("damaged"))
}

func TestSalvage_S16_countsWhatTheLogLacks(t *testing.T) {
	for name, c := range map[string]struct {
		harm func(*bolt.Tx) error
		kept int
		lost uint64
	}{
		"no damage":    {func(*bolt.Tx) error { return nil }, 3, 0},
		"no bucket":    {withoutLog, 0, 3},
		"a bad commit": {withBadCommit, 2, 1},
		"a bad state":  {withBadLogState, 3, 0},
		"both lost":    {func(tx *bolt.Tx) error { return errors.Join(withoutLog(tx), withBadLogState(tx)) }, 0, 1},
		"an earlier release": {func(tx *bolt.Tx) error {
			return errors.Join(withoutLog(tx), tx.Bucket(bucketMeta).Delete(metaLog))
		}, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				cfg, runs := harmedLog(t, c.harm)
				check(t, os.Rename(filepath.Join(cfg.Dir, FileName), filepath.Join(cfg.Dir, damagedName)))
				s := open(t, cfg)
				pass(time.Second)
				if kept, lost := countKept(s, runs), s.Status().Lost; kept != c.kept || lost != c.lost {
					t.Errorf("%d runs are kept and %d lost, want %d and %d", kept, lost, c.kept, c.lost)
				}
			})
		})
	}
}

func TestLeave_S16_countsUnreadableCommits(t *testing.T) {
	for name, c := range map[string]struct {
		harm func(*bolt.Tx) error
		lost int
	}{"a bad commit": {withBadCommit, 1}, "no bucket": {withoutLog, 3}, "a bad state": {withBadLogState, 3}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				cfg, runs := harmedLog(t, c.harm)
				for range 2 { // The count outlasts a restart, and does not grow.
					s := open(t, cfg)
					check(t, s.Leave(t.Context()))
					if kept, lost := countKept(s, runs), s.Status().Lost; kept != len(runs)-c.lost || lost != uint64(c.lost) {
						t.Errorf("%d runs are kept and %d lost, want %d lost", kept, lost, c.lost)
					}
					wantWarning(t, s, "the log of the history was damaged")
					check(t, s.Close())
				}
			})
		})
	}
}

func TestLeave_S16_aLossEndsWithACopyOrAfterADay(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *Store){
		"a copy": func(t *testing.T, s *Store) { check(t, s.Copied(t.Context(), 0, true)) },
		"a day":  func(*testing.T, *Store) { pass(KeyAge + time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				cfg, _ := harmedLog(t, withBadCommit)
				s := open(t, cfg)
				check(t, s.Leave(t.Context()))
				end(t, s)
				wantProblem(t, s, "")
			})
		})
	}
}

func TestReadDir_refusesADamagedLogUntilItsLossIsCounted(t *testing.T) {
	t.Parallel()
	cfg, _ := harmedLog(t, withBadCommit)
	ignore := func(*Entry) error { return nil }
	if _, err := ReadDir(t.Context(), cfg.Dir, ignore); !errors.As(err, new(*BadBackupError)) {
		t.Errorf("a damaged log gives %v", err)
	}
	check(t, HoldDir(t.Context(), cfg.Dir))
	if b, err := ReadDir(t.Context(), cfg.Dir, ignore); err != nil || b.Entries != 2 {
		t.Errorf("afterwards it gives %d entries and %v", b.Entries, err)
	}
}
