package manager

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

func TestTakeCancels_R5_appliesEachOnce(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		cancels := []journal.KeptCancel{{ID: identity.New(), Owner: "alice"}}
		first := w.start("count", 100, runs.Forever)
		w.manager.TakeCancels(cancels)
		later := w.start("count", 1, runs.Forever)
		w.manager.TakeCancels(cancels)
		time.Sleep(5 * time.Second)
		w.is(first, "canceled by far: requested")
		w.is(later, "ok")
	})
}

func TestCancel_marksARunAsReplacedOnlyByItsFirstCancel(t *testing.T) {
	t.Parallel()
	for _, want := range []bool{true, false} {
		inWorld(t, Limits{}, func(w *world) {
			d := w.offer("count", 0)
			d.heard()
			w.notify(queue.Notice{Cancels: []journal.KeptCancel{{Run: d.run.ID, Replaces: want}, {Run: d.run.ID, Replaces: !want}}})
			if _, ends := d.heard(); len(ends) != 1 || ends[0].Run.Replaced != want {
				w.Errorf("the node reports %+v, want Replaced %t", ends, want)
			}
		})
	}
}
