package replica

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/stored/records"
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

func keptCancel() *store.Entry {
	return &store.Entry{KeptCancel: &records.KeptCancel{Cancel: queue.Cancel{ID: identity.New()}, Node: identity.NodeID{UUID: identity.New()}}}
}

func TestLeaderTerm_W2_opensKeptCancelsButNoWithdrawnRun(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		run, kept := moved(waitingRun(), "a"), keptCancel()
		run.Waiting, run.Record.Key = nil, journal.Hash{1}
		run.Record.Run.Stored, run.Record.Run.To = false, run.Record.Run.Node
		w.commit(run, kept)
		w.pass(2 * saveAfter)
		w.commit(store.Withdrawal(&run.Record.Run))[0].stop()
		leaderTerm, _ := w.lead()
		var opened []identity.UUID
		w.check(leaderTerm.Open(w.Context(), func(e *store.Entry) { opened = append(opened, e.ID()) }))
		holders, err := leaderTerm.Holders(w.Context(), []journal.Hash{run.Record.Key})
		w.check(err)
		if len(opened) != 1 || opened[0] != kept.ID() || holders[0] != nil {
			t.Errorf("the next leader opens %v, and the key has the holder %+v; want only %v", opened, holders[0], kept.ID())
		}
	})
}

func TestImport_W4_endsTheTermIfItChangesWhatTheDispatcherKnows(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		running := func() *store.Entry {
			e := moved(waitingRun(), "a")
			e.Record.Run.State = journal.RunRunning
			return e
		}
		known := running()
		w.commit(known)
		for e, want := range map[*store.Entry]bool{running(): true, ended(known): true, keptCancel(): true, ended(waitingRun()): false} {
			if got := r[0].changesQueue(e); got != want {
				t.Errorf("the import of %+v ends the term: %t", e, got)
			}
		}
	})
}
