package replica

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// lookUp returns the error of a read of a run that does not exist.
func (w *world) lookUp(r *registrar) error {
	_, err := r.Get(w.Context(), []identity.UUID{{1}}, false)
	return err
}

func TestRead_L1_failsAtOnceAfterAWhileWithoutAMajority(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		w.voters = 3
		r := w.start("r0", "")
		w.pass(2 * electionWait)
		began := time.Now()
		if err := w.lookUp(r); err == nil || time.Since(began) > 0 {
			w.Errorf("the read ends with %v after %v", err, time.Since(began))
		}
	})
}

func TestRead_doesNotWaitForFailedCalls(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		w.holdDisk(r[0])
		r[0].Put(entries(failedCall()), nil)
		w.check(w.lookUp(r[0]))
	})
}
