package replica

import (
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func scheduleNote() *store.Entry {
	return &store.Entry{Note: &store.Note{ID: identity.New(), Kind: store.NoteSchedule}}
}

// wantHolds checks the causes of the holds that the next dispatcher finds.
func (w *world) wantHolds(want ...queue.HoldCause) {
	w.Helper()
	w.pass(2 * foundAfter)
	leaderTerm, _ := w.lead()
	defer leaderTerm.Close()
	var got []queue.HoldCause
	w.check(leaderTerm.Open(w.Context(), func(e *store.Entry) {
		var h queue.Hold
		if e.IsNote(store.NoteHold) && queue.Unmarshal(e.Note.Data, &h) == nil {
			got = append(got, h.Cause)
		}
	}))
	if !slices.Equal(got, want) {
		w.Fatalf("the holds are %v, want %v", got, want)
	}
}

func TestGroup_L5_holdsSchedulesOnlyIfCommitsMayBeLost(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		r := w.commit(scheduleNote())
		w.pass(time.Second)
		for _, one := range r {
			w.crash(one)
		}
		for i := range r {
			r[i] = w.restart(r[i])
		}
		w.wantHolds()
		w.crash(r[0])
		w.crash(r[1])
		w.replace(r[0])
		w.wantHolds(queue.HoldLostMajority)
	})
}

func TestGroup_L5_keepsTheCauseOfARestore(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		w.commit(scheduleNote())
		r[0].stop()
		backup, dir := must.Get(os.Open(r[0].path())), w.TempDir()
		_, err := store.Restore(w.Context(), backup, dir)
		w.check(errors.Join(err, backup.Close()))
		w.start("restored", dir)
		w.wantHolds(queue.HoldRestore)
	})
}

func TestGroup_L6_holdsAnImportedSchedule(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		dir := w.TempDir()
		other := store.Open(store.Config{Dir: dir})
		w.check(errors.Join(other.Write(w.Context(), entries(scheduleNote())), other.Close()))
		r[2].stop()
		w.start("other", dir)
		w.wantHolds(queue.HoldImport)
	})
}
