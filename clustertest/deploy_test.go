package clustertest_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/worker"
)

func TestDeploy_losesNoRunAndRepeatsNone(t *testing.T) {
	t.Parallel()
	type before struct{ Page int }
	type after struct{ Page, DPI int }
	const oldScan, scan = cluster.Func[before, int]("scan"), cluster.Func[after, int]("scan")
	const added = cluster.Func[after, int]("added")
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
		defer stop()
		var begun atomic.Int32
		old := c.Node("old")
		must.Get(old.Spawn(ctx, "scans", oldScan.Serve(func(context.Context, before) (int, error) {
			begun.Add(1)
			return 0, &cluster.BadMessage{What: "argument", Endpoint: "scan", Why: "it only looks like a refusal"}
		})))
		scans, arg := old.Named("scans"), after{1, 300}
		if _, err := must.Get(oldScan.Queue(ctx, scans, before{}, cluster.RunOptions{})).Wait(ctx); err == nil || begun.Load() != 1 {
			t.Errorf("a handler has begun %d times, and its run ends with %v", begun.Load(), err)
		}
		if _, err := must.Get(scan.Queue(ctx, scans, arg, cluster.RunOptions{DeployWait: -1})).Wait(ctx); err == nil || !strings.Contains(err.Error(), "DPI") {
			t.Errorf("without new code or a wait, got %v, want an error that names the field", err)
		}

		var waits []func(context.Context) (int, error)
		for _, f := range []cluster.Func[after, int]{scan, added} {
			waits = append(waits, must.Get(f.Queue(ctx, scans, arg, cluster.RunOptions{})).Wait)
		}
		time.Sleep(15 * time.Second)
		serve := func(ctx context.Context, _ after) (int, error) {
			return worker.JobOf(ctx).Attempt, sleep.For(ctx, time.Second)
		}
		must.Get(c.Node("new").Spawn(ctx, "scans", scan.Serve(serve).WithLimit(1), added.Serve(serve)))
		for range 20 {
			waits = append(waits, must.Get(scan.Queue(ctx, scans, arg, cluster.RunOptions{Retries: 1})).Wait)
		}
		for i, wait := range waits {
			if attempt, err := wait(ctx); attempt != 1 || err != nil {
				t.Errorf("run %d: got attempt %d, %v, want 1", i, attempt, err)
			}
		}
	})
}

func TestDeploy_runsWaitForAVersionThatIsAway(t *testing.T) {
	t.Parallel()
	type before struct{ Page int }
	type after struct{ Page, DPI int }
	const oldScan, scan = cluster.Func[before, int]("scan"), cluster.Func[after, int]("scan")
	const added = cluster.Func[after, int]("added")
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), 4*time.Minute)
		defer stop()
		serve := func(ctx context.Context, _ after) (int, error) { return worker.JobOf(ctx).Attempt, nil }
		old := c.Node("old")
		scans, arg := old.Named("scans"), after{1, 300}
		first := must.Get(c.Node("first").Spawn(ctx, "scans", scan.Serve(serve), added.Serve(serve)))
		must.Get(must.Get(added.Queue(ctx, scans, arg, cluster.RunOptions{})).Wait(ctx))
		must.Get(old.Spawn(ctx, "scans", oldScan.Serve(func(context.Context, before) (int, error) { return 0, nil })))
		if err := first.Cancel(ctx, context.Canceled); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)

		var waits []func(context.Context) (int, error)
		for _, f := range []cluster.Func[after, int]{scan, added} {
			waits = append(waits, must.Get(f.Queue(ctx, scans, arg, cluster.RunOptions{DeployWait: -1})).Wait)
		}
		time.Sleep(30 * time.Second)
		must.Get(c.Node("second").Spawn(ctx, "scans", scan.Serve(serve), added.Serve(serve)))
		for i, wait := range waits {
			if attempt, err := wait(ctx); attempt != 1 || err != nil {
				t.Errorf("run %d: got attempt %d, %v, want 1", i, attempt, err)
			}
		}
	})
}
