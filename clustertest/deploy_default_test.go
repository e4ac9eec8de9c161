package clustertest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/worker"
)

type (
	oldPage struct{ Page int }
	newPage struct{ Page, DPI int }
)

// The endpoints of a later version: one has a further field, and one is new.
var laterEndpoints = []cluster.Func[newPage, int]{"print", "fax"}

func attemptNumber[T any](ctx context.Context, _ T) (int, error) {
	return worker.JobOf(ctx).Attempt, nil
}

func oldPrinter(defaults cluster.RunOptions) []cluster.Endpoint {
	return []cluster.Endpoint{cluster.Func[oldPage, int]("print").Serve(attemptNumber).WithDefaults(defaults)}
}

func newPrinter() []cluster.Endpoint {
	return []cluster.Endpoint{laterEndpoints[0].Serve(attemptNumber), laterEndpoints[1].Serve(attemptNumber)}
}

// startPrinter starts a node that has these endpoints in an actor and in a kind.
func startPrinter(t *testing.T, c *clustertest.Cluster, name string, endpoints []cluster.Endpoint) *cluster.Node {
	serve := func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) { return endpoints, nil }
	n := c.Start(cluster.Config{Name: name, Kinds: []cluster.Kind{{Name: "printer", Allow: cluster.AllowAll, Serve: serve}}})
	must.Get(n.Spawn(t.Context(), "printers", endpoints...))
	return n
}

func printersOf(n *cluster.Node) []*cluster.Portal {
	return []*cluster.Portal{n.Named("printers"), n.Entity("printer", "hall")}
}

// queueLaterWork queues a run for each later endpoint, at the actor and at an entity.
func queueLaterWork(t *testing.T, web *cluster.Node, o cluster.RunOptions) (all []*cluster.Run[int]) {
	for _, p := range printersOf(web) {
		for _, f := range laterEndpoints {
			all = append(all, must.Get(f.Queue(t.Context(), p, newPage{1, 300}, o)))
		}
	}
	return all
}

func TestDeploy_workWaitsForItsCodeWithoutAnOption(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
		defer stop()
		old, web := startPrinter(t, c, "old", oldPrinter(cluster.RunOptions{})), c.Node("web")
		all := append(queueLaterWork(t, web, cluster.RunOptions{}), queueLaterWork(t, web, cluster.RunOptions{Delay: time.Second})...)
		time.Sleep(30 * time.Second)
		for _, run := range all {
			if info := must.Get(run.Info(ctx)); info.State != journal.RunQueued {
				t.Errorf("before the deploy, a run is %+v", info)
			}
		}
		startPrinter(t, c, "new", newPrinter())
		if err := old.Drain(ctx); err != nil {
			t.Error(err)
		}
		for i, run := range all {
			if attempt, err := run.Wait(ctx); attempt != 1 || err != nil {
				t.Errorf("run %d: got attempt %d, %v, want 1", i, attempt, err)
			}
		}
	})
}

func TestDeploy_workThatAllCodeRejectsFailsAfterItsWait(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
		defer stop()
		old := startPrinter(t, c, "old", oldPrinter(cluster.RunOptions{}))
		for i, run := range queueLaterWork(t, old, cluster.RunOptions{DeployWait: 20 * time.Second}) {
			want := []string{"DPI", "fax"}[i%2]
			if _, err := run.Wait(ctx); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("run %d ends with %v, want an error that names %s", i, err, want)
			}
		}
	})
}

func TestDeploy_theWaitCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		never, page := cluster.RunOptions{DeployWait: -1}, newPage{1, 300}
		old := startPrinter(t, c, "old", oldPrinter(never))
		for _, p := range printersOf(old) {
			if _, err := must.Get(laterEndpoints[0].Queue(ctx, p, page, cluster.RunOptions{})).Wait(ctx); err == nil || !strings.Contains(err.Error(), "DPI") {
				t.Errorf("a run of %v ends with %v, want an error that names the field", p, err)
			}
			run, err := laterEndpoints[1].Queue(ctx, p, page, never)
			if err == nil {
				_, err = run.Wait(ctx)
			}
			if err == nil || !strings.Contains(err.Error(), "fax") {
				t.Errorf("a run of %v ends with %v, want an error that names the endpoint", p, err)
			}
		}
		if _, err := laterEndpoints[1].Queue(ctx, old.Named("plotters"), page, cluster.RunOptions{}); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("a name that has never existed: %v", err)
		}
	})
}
