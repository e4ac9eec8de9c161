package replica

import (
	"errors"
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
		w.pass(2 * patience)
		began := time.Now()
		if err := w.lookUp(r); err == nil || time.Since(began) > 0 {
			w.Errorf("the read ends with %v after %v", err, time.Since(began))
		}
	})
}

func TestRead_L1_besideAnEarlierReleaseNeedsItsAnswers(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		w.voters = 3
		w.addOld("old0")
		w.addOld("old1")
		r := w.start("new", "")
		w.pass(10 * time.Second)
		w.check(w.lookUp(r))
		if _, _, err := r.CancelsFor(w.Context(), identity.New(), 1); !errors.Is(err, errFollowing) {
			w.Errorf("the read for a receipt, which needs a majority, ends with %v", err)
		}
		r.bus.Kill()
		if w.lookUp(r) == nil {
			w.Error("it says that a run does not exist, and cannot ask those that keep the history")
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
