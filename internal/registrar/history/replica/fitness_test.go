package replica

import (
	"testing"
	"time"
)

func TestStepDown_needsNoDisk(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		r := w.commit()
		release := w.holdDisk(r[0])
		r[0].StepDown()
		w.pass(time.Second)
		if r[0].leads() || !r[1].leads() && !r[2].leads() {
			t.Error("no other registrar has taken over")
		}
		w.check(r[1].Write(w.Context(), entries(ended(waitingRun()))))
		w.pass(15 * time.Second)
		w.check(r[1].Usable())
		if r[0].Usable() == nil {
			t.Error("the store is usable while its disk hangs")
		}
		release()
		w.pass(5 * time.Second)
		w.check(r[0].Usable())
	})
}
