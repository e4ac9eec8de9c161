package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestSave_leavesNoGapInTheLogAfterASnapshot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, file := &world{T: t}, store.Open(store.Config{})
		defer func() { w.check(file.Close()) }()
		n := &node{s: &Store{file: file}, file: file.File(), saver: newSaver(store.Log{})}
		n.life, n.stop = context.WithCancelCause(t.Context())
		n.stop(nil) // So it needs no Raft, and only this test saves.
		n.Member = 1
		n.loadLog(nil)
		n.appendLog(new(raftpb.Message), true)
		w.check(n.save(false))
		n.appendLog(&raftpb.Message{Snapshot: snapshotOf(store.LogState{Applied: 9, AppliedTerm: 1})}, false)
		w.check(n.save(false))
		if l := file.Log(); l.Member != 1 || l.Applied != 9 || len(l.Entries) > 0 {
			t.Errorf("after a snapshot at 9, the file has %+v", l.LogState)
		}
	})
}

// wantFullSave checks that the first write after change has all that is applied, and that the one before it has not.
func wantFullSave(t *testing.T, change func(w *world, n *node, commit func(*store.Entry))) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		leaderTerm, _ := w.lead()
		commit := func(e *store.Entry) { w.check(leaderTerm.Commit(w.Context(), entries(e))) }
		isSavedByNextWrite := func() bool {
			w.pass(0)
			applied := r[0].nodeState().Applied
			commit(waitingRun())
			return r[0].file.Log().Applied >= applied
		}
		w.pass(time.Second)
		commit(waitingRun())
		if isSavedByNextWrite() {
			t.Fatal("an ordinary commit does not wait in the log")
		}
		change(w, r[0].runningNode(), commit)
		if !isSavedByNextWrite() {
			t.Error("the change waits in the log")
		}
	})
}

func TestSave_writesAChangeOfMembersAtOnce(t *testing.T) {
	wantFullSave(t, func(w *world, n *node, _ func(*store.Entry)) {
		var err error
		n.withRaft(func() { // It changes nothing, so no poll answers it with a further change.
			err = n.raft.ProposeConfChange(&raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: new(newMember())})
		})
		w.check(err)
	})
}

func TestSave_S5_writesKeysAtOnceOnlyNearTheirShare(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		w.voters, w.file.Size = 1, 256<<10
		r := w.start("r", w.TempDir())
		w.settle()
		leaderTerm, _ := w.lead()
		waited := 0
		for i := 0; ; i++ {
			run := waitingRun()
			run.Record.Key = journal.Hash{1, byte(i), byte(i >> 8)}
			if leaderTerm.AdmitsKey(w.Context(), run.Owner()) != nil {
				break
			}
			if i > int(w.file.Size)/512 { // No entry counts for less.
				t.Fatal("keys take the whole size")
			}
			w.check(leaderTerm.Commit(w.Context(), entries(run)))
			if holder := r.file.Holder(run.Record.Key); holder == nil || holder.Run != run.ID() {
				t.Fatalf("the key of %v has the holder %+v", run.ID(), holder)
			}
			waited = max(waited, len(r.file.Log().Entries))
		}
		if waited < 10 {
			t.Errorf("at most %d keys have waited in the log", waited)
		}
	})
}

func TestCompact_keepsOnlyTheRecentLogInMemory(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		for range 6 {
			run := waitingRun()
			run.Record.Args = make([]byte, minLog/4)
			w.commit(run)
		}
		w.pass(2 * pollEvery)
		n, size := r[0].runningNode(), 0
		n.withRaft(func() {
			first, _ := n.log.FirstIndex()
			for _, e := range n.logged(first, n.Last) {
				size += len(e.GetData())
			}
		})
		if size < minLog/2 || size > minLog {
			w.Errorf("the log has %d bytes in memory, want nearly %d", size, minLog)
		}
	})
}
