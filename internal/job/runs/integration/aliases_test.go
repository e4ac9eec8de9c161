package integration_test

import (
	"context"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
)

// earlierStart is a request as a manager of release 0.6.0 reads it, as far as the test fills it.
type earlierStart struct {
	ID    identity.UUID
	Actor identity.ActorID
	Spec  struct {
		Endpoint     string
		Arg          []byte
		Unattended   time.Duration
		Key, Request journal.Hash
	}
}

func TestStart_leavesOutAliasesForAnEarlierManager(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		n := f.cluster.Node("earlier")
		start := func(_ context.Context, r earlierStart) (runs.Started, error) {
			return runs.Started{Run: journal.Run{ID: r.ID, State: journal.RunRunning}}, nil
		}
		f.cluster.check(n.Internal(door.Key{}).Offer(runs.Service, cluster.Func[earlierStart, runs.Started](runs.StartOnce).Serve(start)))
		actor, err := n.Spawn(f.Context(), "farm")
		f.cluster.check(err)
		spec := jobSpec(1)
		spec.SetKey("alice", "k", queue.RequestHashes{{1}, {2}})
		if run, err := f.Starter().Start(f.as("alice"), f.actorOn(f.Node, &machine{node: n}), spec); err != nil || run.State != journal.RunRunning {
			f.Errorf("the run on %v is %q, %v", actor, run.State, err)
		}
	})
}
