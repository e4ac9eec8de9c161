package replica

import (
	"bytes"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestWrite_L1_waitsForTheDisksOfAMajority(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		leaderTerm, r := w.lead()
		release := w.holdDisk(r[1])
		w.holdDisk(r[2])
		confirmed := make(chan error, 1)
		r[0].Put(entries(ended(waitingRun())), func(err error) { confirmed <- err })
		w.pass(10 * time.Second)
		if len(confirmed) > 0 {
			t.Error("a write is confirmed that one disk has")
		}
		w.check(leaderTerm.Commit(w.Context(), nil)) // Slow disks end no leader term.
		release()
		w.check(<-confirmed)
	})
}

func TestGet_L1_seesWhatIsCommittedOrFails(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		leaderTerm, r := w.lead()
		run, over := waitingRun(), ended(waitingRun())
		run.Record.Args = make([]byte, 300<<10) // It needs several messages and values.
		time.AfterFunc(time.Second, w.holdDisk(r[2]))
		w.check(leaderTerm.Commit(w.Context(), entries(run, over)))
		if got, err := r[2].Get(w.Context(), []identity.UUID{run.ID()}, true); err != nil || got[0] == nil {
			t.Errorf("a slow follower has %v, %v", got, err)
		}
		w.isolate(r[0])
		if leaderTerm.Commit(w.Context(), entries(moved(run, "a"))) == nil || leaderTerm.Commit(w.Context(), nil) == nil {
			t.Error("a tenure without a majority goes on")
		}
		found, _, err := r[0].Runs(w.Context(), journal.RunQuery{Limit: 5}, func(*store.Entry) bool { return true })
		if err == nil || len(found) != 1 || found[0].ID() != over.ID() {
			t.Errorf("without a majority it lists %v, %v; want only the end, and an error", found, err)
		}
		for e, isFinal := range map[*store.Entry]bool{run: false, over: true} {
			_, _, ofRuns := r[0].Runs(w.Context(), journal.RunQuery{ID: e.ID().String(), Limit: 1}, func(*store.Entry) bool { return true })
			if _, ofGet := r[0].Get(w.Context(), []identity.UUID{e.ID()}, true); (ofGet == nil) != isFinal || (ofRuns == nil) != isFinal {
				t.Errorf("the lookups of a run that is %s end with %v and %v", locationOf(e), ofRuns, ofGet)
			}
		}
		w.commit(moved(run, "b"))
		w.heal()
		w.want(run, "b")
	})
}

func TestWrite_goesOnIfTheDiskOfTheLeaderHangs(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		r, run := w.commit(), ended(waitingRun())
		w.holdDisk(r[0])
		r[1].Put(entries(run), nil)
		w.pass(10 * time.Second)
		w.check(r[1].Write(w.Context(), entries(run)))
	})
}

func TestRuns_leavesARunningRunToItsNodeWhileTheLogHangs(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		waits, runs := waitingRun(), moved(waitingRun(), "a")
		runs.Record.Run.State = journal.RunRunning
		w.commit(waits, runs)
		time.AfterFunc(2*runningTimeout, w.holdDisk(r[0]))
		r[0].Put(entries(ended(waitingRun())), nil)
		for _, e := range entries(runs, waits) {
			_, _, err := r[0].Runs(w.Context(), journal.RunQuery{ID: journal.Short(e.ID()), Limit: 2}, func(found *store.Entry) bool { return found.ID() == e.ID() })
			if hasWaited := err == nil; hasWaited != (e == waits) {
				t.Errorf("the lookup of a run that is %s ends with %v", e.State(), err)
			}
		}
	})
}

func TestPut_reachesTheLogOnce(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		r := w.commit()
		for _, receivers := range [][]*registrar{r, r[2:]} {
			run, before := ended(waitingRun()), r[0].nodeState().Last
			for _, r := range receivers {
				r.Put(entries(run), nil)
			}
			w.pass(time.Second)
			if n := r[0].nodeState().Last - before; n != 1 || r[1].file.Get(run.ID()) == nil {
				t.Errorf("an entry for %d registrars makes %d entries of the log", len(receivers), n)
			}
		}
	})
}

func TestStore_keepsNoLogAndWritesNothingWhileIdle(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		w.commit(waitingRun())
		w.pass(time.Second)
		for _, r := range r {
			before, _ := os.ReadFile(r.path())
			w.pass(5 * time.Second)
			if after, _ := os.ReadFile(r.path()); !bytes.Equal(before, after) || len(r.file.Log().Entries) > 0 {
				t.Errorf("%s has written, or still has the log %v", r.cfg.Self.Name, r.file.Log())
			}
		}
	})
}

func TestLead_aLoneRegistrarGoesOnAtOnceAfterACrash(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		run := waitingRun()
		w.commit(run)
		w.crash(r[0])
		var moved []string // The run is only in the log.
		b, err := store.ReadDir(w.Context(), r[0].cfg.File.Dir, func(e *store.Entry) error {
			moved = append(moved, locationOf(e))
			return nil
		})
		if err != nil || b.Voters != 1 || b.File == (identity.UUID{}) || !slices.Equal(moved, []string{"waiting"}) || !store.DirHasUnbegun(r[0].cfg.File.Dir) {
			t.Errorf("a move would get %v, %+v, %v", moved, b, err)
		}
		held := w.copyOf(r[0])
		if r[0] = w.restart(r[0]); w.tryLead(r[0], time.Millisecond) == nil {
			t.Error("it waits for an election")
		}
		w.want(run, "waiting")
		r[0].stop()
		w.check(store.HoldDir(w.Context(), held))
		w.start("r0", held)
		w.want(run, "held")
	})
}

func TestClose_handsTheLeadOver(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		r := w.commit()
		r[0].stop()
		w.pass(0)
		if !r[1].leads() && !r[2].leads() {
			t.Error("the others wait for an election")
		}
	})
}

func TestStand_isOnlyForMembersThatHaveHadNoLeader(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		for _, r := range w.commit()[1:] {
			n := r.runningNode()
			n.withRaft(func() { _ = n.raft.ForgetLeader() }) // As during a handover. It never fails.
			n.withRaft(func() {
				before := n.raft.BasicStatus().RaftState
				n.campaign()
				if after := n.raft.BasicStatus().RaftState; after != before {
					t.Errorf("%s goes from %v to %v", r.cfg.Self.Name, before, after)
				}
			})
		}
	})
}

func TestCommit_L1_outlastsACrashWhileOnlyTheLogHasIt(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		leaderTerm, _ := w.lead()
		var runs []*store.Entry
		longest := 0
		const perSave = int(2 * saveAfter / idleAfter) // So often it commits two entries within saveAfter.
		for range 2*perSave + 5 {
			run := waitingRun()
			w.check(leaderTerm.Commit(w.Context(), entries(run)))
			w.check(leaderTerm.Commit(w.Context(), entries(moved(run, "a"))))
			runs, longest = append(runs, run), max(longest, len(r[0].file.Log().Entries))
			w.pass(idleAfter / 2)
		}
		if longest < perSave || longest > 2*perSave+5 {
			t.Errorf("the log has had up to %d entries, want about the %d that come in %v", longest, 2*perSave, saveAfter)
		}
		w.crash(r[0])
		w.restart(r[0])
		for _, run := range runs {
			w.want(run, "a")
		}
	})
}

func TestCommit_keepsTheLogShortWithLargeRuns(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		leaderTerm, _ := w.lead()
		for range 10 {
			run := waitingRun()
			run.Record.Args = make([]byte, maxUnsaved/2)
			w.check(leaderTerm.Commit(w.Context(), entries(run)))
			if n := len(r[0].file.Log().Entries); n > 4 {
				t.Fatalf("the log has %d large entries", n)
			}
		}
	})
}

func TestWrite_L1_failsIfTheLeaderIsOutOfReach(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		r := w.commit()[2]
		w.isolate(r)
		if r.Write(w.Context(), entries(ended(waitingRun()))) == nil {
			w.Error("a write is confirmed that no log has")
		}
	})
}
