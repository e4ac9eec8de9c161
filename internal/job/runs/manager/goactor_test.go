package manager

import (
	"context"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// withoutSlots makes the manager treat its actor like one on a node of release 0.5.0.
func (w *world) withoutSlots() { w.manager.actors.endpoints.addDescription(w.actor.ID().UUID, nil) }

func TestSlot_isAwaitedByAStartWithoutTheQueue(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		nap := func(ctx context.Context, n int) (int, error) { return n, pause(ctx, time.Minute) }
		w.spawn(w.far, cluster.Func[int, int]("nap").Serve(nap).WithLimit(1).WithDefaults(cluster.RunOptions{Timeout: 61 * time.Second}))
		first := w.start("nap", 1, runs.Forever)
		second := w.start("nap", 2, runs.Forever)
		w.is(first, "ok")
		time.Sleep(2 * time.Minute)
		w.is(second, "ok")
	})
}

func TestLease_isNotGivenUnaskedToAGoActorOfAnotherNode(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.Node, endpoints...)
		w.offerSpec(job.Spec{Endpoint: "count", Arg: []byte("1000"), Options: runopt.Options{Group: "g"}}).heard()
		if run := w.manager.Runs()[0]; run.LostAfter != 0 || run.KilledAfter != 0 {
			w.Errorf("the run is %+v", run)
		}
	}, WithLostAfter(time.Minute))
}
