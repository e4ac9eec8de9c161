package manager

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestAssigned_endsWithoutASearchForWorkThatReturned(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) { // Its registrar cannot search.
		d := w.offerSpec(job.Spec{Endpoint: "count", Arg: []byte("3"), Options: runopt.Options{Group: "deploy"}})
		if _, ended := d.heard(); len(ended) != 1 || ended[0].Run.State != journal.RunOK {
			w.Errorf("the ends are %+v, want one success", ended)
		}
	})
}

func TestAssigned_failsIfItsArgumentCanNeverFit(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{OwnerArgs: 3}, func(w *world) {
		returned, ended := w.offer("count", 0).heard()
		if len(returned) > 0 || len(ended) != 1 {
			w.Fatalf("the node returns %v, and the ends are %+v", returned, ended)
		}
		if end := ended[0]; !end.NoRetry || !strings.Contains(end.Run.Reason, "limits.owner_memory") {
			w.Errorf("the end is %+v, want a final one that names the limit", end)
		}
	})
}

// This dispatcher answers the report of a missing endpoint with a run.
func TestAssigned_isNeitherBegunNorRenewedUnlessTheNodeHasAskedForIt(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.queueSpec(leased)
		queue.ClientOf(w.far.Internal(door.Key{}).Journal()).Bus = leasingDispatcher{d}
		w.offerRuns("alice", 1, "none")
		d.heard()
		w.notify(queue.Notice{Expected: d.unbegun()})
		if returned, _ := d.heard(); !d.isAssigned || !slices.Equal(returned, d.neverGot()) {
			w.Errorf("the run is assigned: %t; the node returns %v", d.isAssigned, returned)
		}
		if all := w.manager.Runs(); len(all) > 0 || d.renewals > 0 {
			w.Errorf("the node has %+v, and has renewed %d leases", all, d.renewals)
		}
	}, WithVirtualTime())
}

// A leasingDispatcher gives each run a lease, whatever the node has promised.
type leasingDispatcher struct{ *dispatcher }

func (d leasingDispatcher) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	answer, err := d.dispatcher.Request(ctx, subject, data)
	var a queue.Answer
	err = errors.Join(err, queue.Unmarshal(answer, &a))
	for i := range a.Assigned {
		a.Assigned[i].Run.LostAfter = leased.LostAfter
	}
	return queue.Marshal(a), err
}
