package replica

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// No member could decode such an entry of the log, so all would leave the group.
func TestLeaderTerm_refusesACommitWithTooManyEntries(t *testing.T) {
	inGroup(t, 1, func(w *world, _ []*registrar) {
		run := waitingRun()
		w.commit(run)
		leaderTerm, _ := w.lead()
		if err := leaderTerm.Commit(w.Context(), make([]*store.Entry, store.MaxEntries+1)); err == nil || !strings.Contains(err.Error(), "too large") {
			w.Errorf("the commit ends with %v", err)
		}
		w.want(run, "waiting")
	})
}

func TestLeaderTerm_outlastsAnOwnerWithoutRoomForKeys(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		w.file.Size = 1 << 20
		w.start("r0", "")
		leaderTerm, _ := w.lead()
		var err error
		for round := byte(1); err == nil && round < 100; round++ {
			var runs []*store.Entry
			for i := range byte(100) {
				run := ended(waitingRun())
				run.Record.Key = journal.Hash{round, i}
				runs = append(runs, run)
			}
			w.check(leaderTerm.Commit(w.Context(), runs))
			w.pass(time.Second)
			err = leaderTerm.AdmitsKey(w.Context(), "alice")
		}
		if !errors.Is(err, store.ErrNoRoomForKey) {
			w.Fatalf("the next key gets %v", err)
		}
		w.check(leaderTerm.Commit(w.Context(), entries(waitingRun())))
	})
}

func TestLeaderTerm_doesNotDecodeItsOwnCommit(t *testing.T) {
	inGroup(t, 1, func(w *world, _ []*registrar) {
		leaderTerm, _ := w.lead()
		w.check(leaderTerm.Commit(w.Context(), entries(waitingRun())))
		run := waitingRun()
		w.check(leaderTerm.Commit(w.Context(), entries(run)))
		if got, err := leaderTerm.Get(w.Context(), []identity.UUID{run.ID()}, true); err != nil || got[0] != run {
			t.Errorf("the leader has a copy of its entry, or the error %v", err)
		}
	})
}
