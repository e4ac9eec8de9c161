//go:build unix

package client_test

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestOwner_aMachineNeedsPermissionToWorkForALogin(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	for _, owner := range []string{"alice", "go"} {
		nodes := w.machines(t, owner)
		want := func(want error) {
			t.Helper()
			for _, n := range nodes {
				jobs := n.Named("jobs")
				for _, err := range []error{
					errOf(double.Queue(ctx, jobs, 1, options{})),
					errOf(double.Queue(cluster.OnBehalfOf(ctx, "omar"), n.Entity("room", "1"), 1, options{Delay: time.Hour})),
					errOf(double.Runs(ctx, jobs, cluster.RunFilter{})),
					double.Schedule(ctx, jobs, "leap", 1, cluster.Schedule{Cron: "0 0 29 2 *"}),
					errOf(double.Schedules(ctx, jobs)),
					double.Unschedule(ctx, jobs, "leap"),
				} {
					wantIs(t, err, want)
					if err != nil && !strings.Contains(err.Error(), "add the line "+owner+" to the file keys/owners") {
						t.Errorf("the refusal does not say what to do: %v", err)
					}
				}
			}
		}
		want(nil) // The owner is the program's own.

		run := must(double.Queue(ctx, w.client(t, owner).Named("jobs"), 1, options{}))(t)
		want(cluster.ErrDenied)
		for _, n := range nodes {
			if _, err := double.FindRun(ctx, n.Named("jobs"), run.ID()[len(run.ID())-8:]); err == nil {
				t.Error("a machine finds the run of a login by a part of its id")
			}
		}
		must(double.Runs(ctx, w.Node().Named("jobs"), cluster.RunFilter{}))(t) // The node of a server, whose owner is go, is no machine.

		w.allowOwner(t, owner)
		want(nil)
	}
}
