package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestName_Q10OneCheckHoldsWhileAGoActorLivesOrMayReturn(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.join("old")
		w.add(checked) // Its node may not have answered.
		w.expect(queue.AskNode, start())
		w.add(checked, func(a *queue.Add) { a.GoActor = old.UUID })
		w.add(by("bob"))
		w.expect(queue.AskNode, start(at("jbo")))
		w.expect(queue.AskNode, start(func(a *queue.Add) { a.Waiting.Size = queue.MaxInline + 1 }))
		leased := func(a *queue.Add) { a.Waiting.Limits = &queue.Limits{LostAfter: time.Minute} }
		w.expect(queue.AskNode, start(leased))
		w.add(checked, leased, func(a *queue.Add) { a.GoActor = old.UUID })
		w.add(leased)
		w.join("new")
		w.leave(old)
		w.add() // It may return.
		w.pass(keepCode)
		w.expect(queue.AskNode, start())
	})
}
