package replica

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A copy removes what its source lacks, so all of its pages must be from one file.
func TestCopy_L4_getsNoPageOfAnotherFileOrMember(t *testing.T) {
	inGroup(t, 2, func(w *world, r []*registrar) {
		page := question{After: new(identity.UUID)}
		_, err := r[0].ask(w.Context(), r[1].hello(), page)
		w.check(err)
		otherFile, otherMember := r[1].hello(), r[1].hello()
		otherFile.File = identity.New()
		otherMember.Log.Member++
		for _, source := range []hello{otherFile, otherMember} {
			if _, err := r[0].ask(w.Context(), source, page); err == nil || err.Error() != store.ErrOtherFile.Error() {
				w.Errorf("the question ends with %v", err)
			}
		}
	})
}

func TestCopy_L4_dropsTheSnapshotOfASilentLeader(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		r := w.commit()[2]
		w.pass(time.Second)
		w.isolate(r)
		n, before := r.runningNode(), r.nodeState().Applied
		n.receive(w.fromLeader(n, laterSnapshot(n)))
		w.await("it gives up", func() bool { return !r.hello().IsCopying })
		if after := r.nodeState().Applied; after != before {
			w.Errorf("without a copy, it goes from index %d to %d", before, after)
		}
		w.heal()
		w.settle()
	})
}

func TestImport_L6_isRefusedOutsideAGroup(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		w.voters = 5
		a, b := w.start("a", ""), w.start("b", "")
		_, err := a.ask(w.Context(), b.hello(), question{Commit: &store.Command{Entries: entries(waitingRun()), IsImport: true}})
		if err == nil || err.Error() != errNoLeader.Error() {
			w.Errorf("the import ends with %v", err)
		}
	})
}
