package remote

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/registrar/registrartest"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// serveRuns is serveJob for a cluster with a registrar. It also returns the node of the actor.
func serveRuns(t *testing.T, handler func(context.Context, any) (any, error)) (ann, far *cluster.Node) {
	t.Helper()
	url := registrartest.StartWithKeys(t, "")
	join := func(name string) *cluster.Node {
		n := must.Get(cluster.Start(testkit.Soon(t), cluster.Config{Name: name, Join: url, LinkTimeout: testkit.Timeout}))
		t.Cleanup(func() { _ = n.Close() })
		return n
	}
	ann, far = join("ann"), join("far")
	m := must.Get(manager.New(far, manager.Limits{}, slog.New(slog.DiscardHandler)))
	t.Cleanup(func() { m.Stop(cluster.ErrClosed); m.Wait() })
	must.Get(far.Spawn(testkit.Soon(t), "work", cluster.Func[any, any]("run").Serve(handler)))
	return ann, far
}

func echo(_ context.Context, arg any) (any, error) { return arg, nil }

func queuedJob() Job {
	job := workJob()
	job.Queue, job.Detach, job.Unattended = true, true, runs.Forever
	return job
}

func TestGroup_endsWithACancelOfItsBatch(t *testing.T) {
	t.Parallel()
	ann, far := serveRuns(t, echo)
	ctx, c, job := testkit.Soon(t), Joined(ann), queuedJob()
	job.Batch = identity.New()
	group, release := c.Group(ctx, job.Batch, true)
	defer release()
	must.Get(Exec(group, c, job))
	defer context.AfterFunc(group, release)()
	if _, err := Joined(far).CancelID(ctx, job.Batch.String(), api.Why{Reason: "enough"}); err != nil {
		t.Fatal(err)
	}
	if cause := context.Cause(group); cause == nil || !strings.Contains(cause.Error(), "enough") {
		t.Errorf("after the cancel, the group has the cause %v", cause)
	}
}

func TestHold_doesNotTakeTheIDOfARun(t *testing.T) {
	t.Parallel()
	ann, _ := serveRuns(t, echo)
	ctx, c := testkit.Soon(t), Joined(ann).(viaGateway)
	run := must.Get(Exec(ctx, c, queuedJob())).ID
	s := must.Get(c.gw.Hold(ctx, run))
	defer s.Close()
	if s.ID == run.String() {
		t.Error("the context has the id of the run")
	}
}
