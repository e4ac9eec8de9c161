package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestOtherOwner_cannotTakeTheIDOfAFailedCall(t *testing.T) {
	inWorld(t, func(w *world) {
		call := identity.New()
		w.put(store.CallEntry(&journal.RunRecord{Run: journal.Run{ID: call, By: "alice/web", State: journal.RunFailed}}))
		w.expect(queue.IDReused, start(withID(call), by("bob")))
		w.expect(queue.IDReused, start(withID(call), by("bob"), atNode(fuzzActor)))
		w.add(withID(call))
	})
}

func TestOtherOwner_cutsNoRunFromItsTreeWithTheIDOfACall(t *testing.T) {
	inWorld(t, func(w *world) {
		root, call := w.add(), w.add(by("bob"))
		if got := w.expect(0, start(under(root, call))).Run; got.Parent != root || got.Ancestors != journal.Lineage("").With(root) {
			w.Errorf("the run has the parent %v and the ancestors %v, want only %v", got.Parent, got.Ancestors.IDs(), root)
		}
	})
}

func TestOtherOwner_holdsUpNoGroupBatchOrTree(t *testing.T) {
	inSharing(t, func(w sharing) {
		batch := identity.New()
		bobs := w.add(by("bob"), inBatch(batch), inGroup, withText("u"))
		hers := w.add(inBatch(batch), inGroup, withText("u"))
		waiters := []identity.UUID{w.add(after(batch, queue.Plan{})), w.add(afterAnyEndOfTree(hers))}
		w.add(by("bob"), under(hers), withID(bobs))
		w.ask(cancelsAll(batch, "bob"))
		w.add(by("bob"), under(hers), inBatch(batch), inGroup, func(a *queue.Add) { a.Waiting.Replace = true })
		w.expect(0, &queue.BatchChange{ID: batch, Owner: "bob", Paused: new(true)})
		w.succeeds(hers)
		for _, id := range waiters {
			w.learns(id, journal.RunOK)
		}
	})
}
