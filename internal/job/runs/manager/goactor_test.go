package manager

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// withoutSlots makes the manager treat its actor like one that describes no endpoints.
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

func TestLease_cancelsAGoHandlerWhenItRunsOut(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerSpec(leased)
		d.heard()
		d.change(func() { d.isAway = true })
		time.Sleep(leased.LostAfter + 2*guardPoll)
		if run := w.manager.Runs()[0]; run.State != journal.RunLost {
			w.Errorf("the run is %s", run.Verdict())
		}
	}, WithVirtualTime())
}

// The next run of the group may begin then, and only the lease proves that the handler has stopped.
func TestLease_boundsTheWaitForTheSilentNodeOfAGoActor(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		other, spec := w.cluster.Node("other"), leased
		w.spawn(other, endpoints...)
		spec.Group = "deploy"
		d := w.offerSpec(spec)
		d.heard()
		w.cluster.Kill(other)
		time.Sleep(spec.LostAfter - 10*time.Second)
		if _, ended := d.heard(); len(ended) > 0 {
			w.Errorf("within the lease, the node ends %+v", ended)
		}
		time.Sleep(leaseMargin + goneTimeout)
		if _, ended := d.heard(); len(ended) != 1 || ended[0].Run.State != journal.RunLost {
			w.Errorf("after the lease, the ends are %+v", ended)
		}
	}, WithVirtualTime())
}

// The time in which a function may refuse its argument counts from the begin that its node reports.
func TestStart_isRefusedByAFunctionBehindASlowLink(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		other := w.cluster.Node("other")
		w.spawn(other, endpoints...)
		w.cluster.Fault(w.far, other, simcluster.Fault{Delay: 2 * refusalTimeout})
		request := runs.StartRequest{ID: identity.New(), Actor: w.actor.ID(), Spec: job.Spec{Endpoint: "sleep", Arg: []byte(`"one"`)}}
		if run, err := runs.StartRun.Call(w.as("alice"), w.service(), request); !errors.As(err, new(*cluster.BadMessage)) {
			w.Errorf("the start returns %q, %v; want a refusal", run.Verdict(), err)
		}
	})
}
