package manager

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

func (w *world) submit(endpoint string) error {
	request := runs.StartRequest{ID: identity.New(), Actor: w.actor.ID(), Spec: job.Spec{Endpoint: endpoint, Arg: []byte("1"), IsCall: true}}
	_, err := runs.QueueRun.Call(w.as("alice"), w.service(), request)
	return err
}

func TestSubmit_queuesOnlyWhatTheActorServes(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		w.manager.Declare(queue.Pool{Name: "math", Allow: []string{"alice"}})
		if err := w.submit("none"); !errors.Is(err, cluster.ErrNoEndpoint) {
			w.Errorf("a missing endpoint gets %v", err)
		}
		w.must(w.submit("count"))
		adds := requestsOf[*queue.Add](d)
		if len(adds) != 1 || adds[0].Pool == nil || adds[0].GoActor != w.actor.ID().UUID {
			w.Errorf("the queue gets %+v, want one run with its pool and its actor", adds)
		}
	})
}

func TestProbe_learnsAllEndpointsOfALargePoolWhileItLives(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		const size = 500
		serve := func(context.Context, int) (int, error) { return 0, nil }
		all := []cluster.Endpoint{cluster.Func[int, int](spread.BacklogEndpoint).Serve(serve)}
		for i := range size {
			all = append(all, cluster.Func[int, int](fmt.Sprintf("%0200d", i)).Serve(serve))
		}
		w.spawn(w.far, all...)
		if names, ok := runs.Probe(w.Context(), w.Node.Portal(w.actor.ID())); !ok || len(names) != size {
			w.Errorf("got %d names, %v; want %d", len(names), ok, size)
		}
		gone := w.actor.ID()
		gone.UUID = identity.New()
		if names, ok := runs.Probe(w.Context(), w.Node.Portal(gone)); ok {
			w.Errorf("an actor that is not there has the endpoints %q", names)
		}
	})
}

func TestSubmit_waitsOnlyOnceForASilentActor(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		other := w.cluster.Node("other")
		w.spawn(other, endpoints...)
		w.cluster.Stall(other)
		defer w.cluster.Release(other)
		ctx, stop := context.WithTimeout(w.Context(), time.Second)
		defer stop()
		w.must(w.manager.actors.endpoints.check(ctx, w.far.Portal(w.actor.ID()), "count"))
		asked := time.Now()
		if w.manager.actors.isGoEndpoint(w.Context(), w.actor.ID(), "count") || time.Since(asked) > 0 {
			w.Errorf("the node has waited for another %v, or vouches for the actor", time.Since(asked))
		}
	})
}
