package replica

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func failedCall() *store.Entry {
	return store.CallEntry(&journal.RunRecord{Run: journal.Run{ID: waitingRun().ID(), State: journal.RunFailed}})
}

func TestPut_deliversAFailedCallWhenTheMajorityIsBack(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		r, call := w.commit(), failedCall()
		w.isolate(r[2])
		r[2].Put(entries(call), nil)
		w.pass(10 * time.Second)
		w.heal()
		w.await("the others have the call", func() bool { return r[0].file.Get(call.ID()) != nil })
	})
}
