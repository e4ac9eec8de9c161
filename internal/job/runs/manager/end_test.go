package manager

import (
	"context"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// The end lets the next run of the group begin. The actor's node proves that the handler is gone, so no other must answer.
func TestEnd_ofAGroupWaitsForItsHandlerAfterALostLink(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		other, release := w.cluster.Node("other"), make(chan struct{})
		w.spawn(other, task("tidy", func(ctx context.Context, _ *counter, _ int) (int, error) {
			<-release
			return 0, context.Cause(ctx)
		}).WithCancelGrace(time.Minute))
		silent := identity.NodeID{Name: "silent", UUID: identity.New()}
		known := func(func(identity.ActorID) bool) ([]identity.NodeID, []identity.ActorID) {
			return []identity.NodeID{other.ID().Node, silent}, nil
		}
		stop, err := (&journal.Locator{Bus: queue.ClientOf(w.Node.Internal(door.Key{}).Journal()).Bus, Match: known}).Serve()
		w.must(err)
		defer stop()

		d := w.offerSpec(job.Spec{Endpoint: "tidy", Arg: []byte("0"), Options: runopt.Options{Group: "deploy"}})
		d.heard()
		w.cluster.Partition(other)
		time.Sleep(10 * time.Second)
		w.cluster.Heal()
		if _, ended := d.heard(); len(ended) > 0 {
			w.Errorf("while the handler works, the node ends %+v", ended)
		}
		close(release)
		if _, ended := d.heard(); len(ended) != 1 || ended[0].Run.State != journal.RunLost {
			w.Errorf("after it has returned, the ends are %+v", ended)
		}
	})
}
