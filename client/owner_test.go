//go:build unix

package client_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/nodebackend"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestOwner_aMachineNeedsPermissionToWorkForALogin(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	for _, owner := range []string{"alice", "go"} {
		// One asks a server to do it, and the other has a backend of its own.
		plain, service := w.machine(t, owner), w.machine(t, owner)
		wantIs(t, nodebackend.Attach(service), nil)
		want := func(want error) {
			t.Helper()
			for _, n := range []*cluster.Node{plain, service} {
				jobs := n.Named("jobs")
				for _, err := range []error{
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
		for _, n := range []*cluster.Node{plain, service} {
			if _, err := double.FindRun(ctx, n.Named("jobs"), run.ID()[len(run.ID())-8:]); err == nil {
				t.Error("a machine finds the run of a login by a part of its id")
			}
			equal(t, must(must(double.Queue(ctx, n.Named("jobs"), 2, options{}))(t).Wait(ctx))(t), 4) // Its own work goes on.
		}
		must(double.Runs(ctx, w.Node().Named("jobs"), cluster.RunFilter{}))(t) // The node of a server, whose owner is go, is no machine.

		wantIs(t, os.WriteFile(filepath.Join(w.dir, "keys", "owners"), []byte("*\nexcept-logins\n"+owner+"\n"), 0o600), nil)
		want(nil)
	}
}
