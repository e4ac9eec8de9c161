package remote

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/parent"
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
	job.Queue, job.Detach = true, true
	job.Unattended = runs.Forever
	return job
}

func TestGroup_endsWithACancelOfItsBatch(t *testing.T) {
	t.Parallel()
	ann, far := serveRuns(t, echo)
	ctx, c := testkit.Soon(t), Joined(ann)
	job := queuedJob()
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

// beginParent starts a job on n, and returns its name and the function that cancels it. It does not end before the test.
func beginParent(t *testing.T, ann, n *cluster.Node) (_ client.Parent, cancel func()) {
	t.Helper()
	jobs, ids := must.Get(parent.Provide(n)), make(chan identity.UUID, 1)
	endpoint := cluster.Func[int, int]("run")
	must.Get(n.Spawn(testkit.Soon(t), "parent", endpoint.Serve(func(ctx context.Context, _ int) (int, error) {
		state, _ := cluster.Current(ctx)
		jobs.Add(ctx, state.Context)
		defer jobs.Remove(state.Context, nil)
		ids <- state.Context
		<-t.Context().Done()
		return 0, nil
	})))
	ctx, stop := context.WithCancelCause(t.Context())
	p := must.Get(ann.Find(testkit.Soon(t), "parent"))
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() { _, _ = endpoint.Call(ctx, p, 0) })
	return client.Parent{Job: testkit.Receive(t, "the parent", ids).String() + "@far"}, func() { stop(errors.New("enough")) }
}

func TestGroup_endsWithTheJobOfItsCommand(t *testing.T) {
	t.Parallel()
	var calls atomic.Int32
	ann, far := serveRuns(t, func(context.Context, any) (any, error) { return calls.Add(1), nil })
	ctx, c := testkit.Soon(t), Joined(ann).(viaGateway)
	sender, cancel := beginParent(t, ann, far)
	c.gw.WorkFor(sender)
	group, release := c.Group(ctx, identity.New(), false)
	defer release()
	batch, releaseBatch := c.Group(ctx, identity.New(), true)
	defer releaseBatch()
	must.Get(Exec(group, c, workJob()))
	cancel()
	testkit.Receive(t, "the end of the group", group.Done())
	if cause := context.Cause(group); !strings.Contains(cause.Error(), "enough") {
		t.Errorf("the group has ended with %v", cause)
	}
	// This job has crossed the cancel. With a watch of its own, it would count as cleanup.
	if _, err := Exec(context.WithoutCancel(group), c, workJob()); err == nil || calls.Load() != 1 {
		t.Errorf("a late job gets %v, after %d calls", err, calls.Load())
	}
	if _, err := Exec(ctx, c, workJob()); err != nil {
		t.Errorf("the cleanup of the job gets %v", err)
	}
	if _, err := Exec(batch, c, queuedJob()); err != nil {
		t.Errorf("a detached run gets %v", err)
	}
}
