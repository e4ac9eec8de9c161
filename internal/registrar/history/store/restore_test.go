package store

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/stored/rounds"
)

func TestReadDir_holdsWhatMayHaveBeenDecided(t *testing.T) {
	t.Parallel()
	for _, mustHold := range []bool{false, true} {
		dir := t.TempDir()
		s := Open(Config{Dir: dir})
		waiting := func(id identity.UUID, moves int) *Entry {
			return &Entry{Record: &journal.RunRecord{Run: journal.Run{ID: id, State: journal.RunQueued, Stored: true, Moves: moves}}, Source: FromReport}
		}
		decided := identity.New()
		other := identity.New()
		file := s.Status().ID
		register := &rounds.Register{Voters: 3, Decisions: Marshal([]*Entry{waiting(decided, 1)}), MustHold: mustHold}
		err := s.writeAndApply(t.Context(), []*Entry{waiting(decided, 0), waiting(other, 0)}, func(tx *txn) error {
			return must.Get(tx.CreateBucket(bucketElection)).Put(keyRegister, sealWithCRC(register))
		})
		if err != nil || s.Close() != nil {
			t.Fatal("the file is not written:", err)
		}
		got := make(map[identity.UUID]*Entry)
		b, err := ReadDir(t.Context(), dir, func(e *Entry) error { got[e.ID()] = Merge(got[e.ID()], e); return nil })
		if err != nil || b.File != file || b.Voters != 3 {
			t.Fatalf("it reads %+v, error %v", b, err)
		}
		if e := got[decided]; !e.Restored || e.Record.Run.Moves != 1 || got[other].Restored != mustHold {
			t.Errorf("with MustHold %v, it has %+v and %+v", mustHold, e, got[other])
		}
	}
}

func TestRestore_hasTheLastDecisionsInAFileOfFormat1(t *testing.T) {
	t.Parallel()
	s, run := open(t, Config{Dir: t.TempDir()}), waiting(1)
	canceled := changed(run, func(_ *Entry, r *journal.Run) { r.State = journal.RunCanceled })
	check(t, s.writeAndApply(t.Context(), []*Entry{run}, func(tx *txn) error {
		return must.Get(tx.CreateBucket(bucketElection)).Put(keyRegister, sealWithCRC(rounds.Register{Voters: 1, Decisions: Marshal([]*Entry{canceled})}))
	}))
	check(t, s.Close())
	dir, _ := restoredDir(t, must.Get(os.ReadFile(filepath.Join(s.cfg.Dir, FileName))))
	if open(t, Config{Dir: dir}).Get(run.ID()).IsOpen() {
		t.Error("the cancel is lost")
	}
}

func TestDirHasRuns_readsTheLog(t *testing.T) {
	t.Parallel()
	for _, logged := range []*Entry{waiting(1), note(NotePool)} {
		s := open(t, Config{Dir: t.TempDir()})
		check(t, errors.Join(s.SaveLog(t.Context(), logWith(s, logged)), s.Close()))
		if has := DirHasRuns(s.cfg.Dir); has != (logged.Record != nil) {
			t.Errorf("with %+v in the log, it has runs: %v", logged, has)
		}
	}
}
