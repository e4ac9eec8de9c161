package manager

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// The registrar of this world confirms no records, so the node cannot store an end.
func TestCancel_R9_saysIfTheEndIsNotStored(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		run := w.start("count", 100, runs.Forever)
		time.Sleep(5 * time.Second)
		got, err := runs.CancelRun.Call(w.as("bob"), w.Node.Service(run.Node, runs.Service), runs.Cancellation{ID: run.ID})
		if err != nil || got.State != journal.RunCanceled || !got.Unconfirmed {
			w.Errorf("the answer is %+v, %v", got, err)
		}
	})
}
