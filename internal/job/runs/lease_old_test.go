package runs_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/journal"
)

func TestLease_isRefusedByAnEarlierManager(t *testing.T) {
	t.Parallel()
	type request struct {
		ID    identity.UUID
		Actor identity.ActorID
		Spec  struct {
			Endpoint   string
			Unattended time.Duration
		}
	}
	inFarm(t, manager.Limits{}, func(f *farm) {
		old := f.cluster.Node("old")
		start := func(context.Context, request) (journal.Run, error) {
			return journal.Run{State: journal.RunRunning}, nil
		}
		if err := old.Offer(runs.Service, cluster.Func[request, journal.Run](runs.StartRun).Serve(start)); err != nil {
			f.Fatal(err)
		}
		actor := f.Node.Service(old.ID().Node, "work")
		spec := job.Spec{Endpoint: "job", Unattended: runs.Forever}
		if _, err := f.Start(f.as("alice"), actor, spec); err != nil {
			f.Fatalf("without a lease: %v", err)
		}
		spec.Parent = identity.New()
		if _, err := f.Start(f.as("alice"), actor, spec); err != nil {
			f.Fatalf("with a parent: %v", err)
		}
		spec.LostAfter = time.Minute
		_, err := f.Start(f.as("alice"), actor, spec)
		if !job.IsRefusal(actor, &spec, err) || !strings.Contains(err.Error(), "node old is of an earlier release") {
			f.Errorf("with a lease: got %v, want a refusal that names the node", err)
		}
	})
}
