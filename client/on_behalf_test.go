//go:build unix

package client_test

import (
	"context"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestOnBehalfOf_namesTheUserWhoStopsARunInAnyWay(t *testing.T) {
	t.Parallel()
	w, why := newWorld(t), cluster.Kill(errors.New("pressed Stop"))
	nodes := map[string]*cluster.Node{"go": w.Node(), "shop": w.machine(t, "shop")}
	for owner, n := range nodes {
		for _, way := range []string{"run", "chain", "id", "actor", "entity"} {
			t.Run(owner+" by "+way, func(t *testing.T) {
				t.Parallel()
				ctx, name := testkit.Soon(t), owner+"-"+way
				p := n.Entity("room", name)
				if way != "entity" {
					must(w.Node().Spawn(ctx, name, w.endpoints()...))(t)
					p = n.Named(name)
				}
				run := must(hang.Queue(ctx, p, name, options{Retries: 2}))(t)
				handler := testkit.Receive(t, "the run", w.hanging(name))
				vera := cluster.OnBehalfOf(ctx, "vera")
				switch way {
				case "run":
					wantIs(t, run.Cancel(vera, why), nil)
				case "chain":
					wantIs(t, run.CancelChain(vera, why), nil)
				case "id":
					must(n.StopID(vera, run.ID(), why))(t)
				default:
					wantIs(t, p.Cancel(vera, why), nil)
				}
				want := owner + "/vera"
				equal(t, wantAs[*cluster.Canceled](t, errOf(run.Wait(ctx)), "pressed Stop").Canceller.Name, want)
				equal(t, wantAs[*cluster.Canceled](t, context.Cause(handler), "pressed Stop").Origin().Canceller.Name, want)
				equal(t, must(run.Info(ctx))(t).Canceller.Name, want)
			})
		}
	}
}
