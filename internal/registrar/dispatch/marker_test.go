package dispatch

import "testing"

func TestMark_Q18CancelsTheRunningRootOfATreeInANewTerm(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		root := w.begins(a, w.add())
		w.fails = afterWrite
		w.ask(cancelsTree(root.ID))
		w.pass(maintainEvery)
		if got := w.notice(a).Cancels; len(got) != 1 || got[0].Run != root.ID {
			w.Errorf("the node gets the cancels %+v, want that of %v", got, root.ID)
		}
	})
}
