package manager

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// withoutSlots makes the manager treat its actor like one on a node of release 0.5.0.
func (w *world) withoutSlots() { w.manager.actors.endpoints.addDescription(w.actor.ID().UUID, nil) }

func TestGoOptions_haveTheRangesOfTheQueue(t *testing.T) {
	t.Parallel()
	for beyond := range time.Duration(2) {
		for _, o := range []goworker.Options{
			{Retries: job.MaxRetries + int(beyond)},
			{RetryDelay: queue.MaxDelay + beyond},
			{LostAfter: job.MinLostAfter - beyond},
			{LostAfter: job.MaxLostAfter + beyond},
			{RetryOn: queue.OnAny.String() + strings.Repeat(",", int(beyond))},
		} {
			if err := o.Check(); (err != nil) != (beyond > 0) {
				t.Errorf("%+v: %v", o, err)
			}
		}
	}
}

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
		w.offerSpec(job.Spec{Endpoint: "count", Arg: []byte("1000"), Group: "g"}).heard()
		if run := w.manager.Runs()[0]; run.LostAfter != 0 || run.KilledAfter != 0 {
			w.Errorf("the run is %+v", run)
		}
	}, WithLostAfter(time.Minute))
}
