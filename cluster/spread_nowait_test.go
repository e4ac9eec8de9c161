package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// The pool invites every job, and is so far away that each is revoked before its refusal arrives.
func TestSpread_aJobThatMustNotWaitGetsTheRefusalOfAFarPool(t *testing.T) {
	t.Parallel()
	const backlog = cluster.Task[spread.Demand, spread.Status, spread.Demand, spread.Status, cluster.None](spread.BacklogEndpoint)
	invitesAll := backlog.Serve(func(ctx context.Context, c *cluster.Child[spread.Status, spread.Demand, spread.Status], _ spread.Demand) (cluster.None, error) {
		return cluster.None{}, c.Started(ctx, spread.Status{Invitations: 1})
	})
	for _, want := range []error{cluster.ErrNoEndpoint, cluster.ErrDraining, cluster.ErrBusy} {
		t.Run(want.Error(), func(t *testing.T) {
			simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
				near, far := c.Node("near"), c.Node("far")
				refuses := serve.Serve(func(context.Context, time.Duration) (string, error) { return "", want })
				if _, err := far.Spawn(t.Context(), "shop", invitesAll, refuses); err != nil {
					t.Fatal(err)
				}
				endpoint := serve
				if errors.Is(want, cluster.ErrNoEndpoint) {
					endpoint = "missing"
				}
				c.FaultAll(simcluster.Fault{Delay: 150 * time.Millisecond})
				ctx, stop := context.WithTimeout(context.WithValue(t.Context(), spread.NoWaitKey{}, true), time.Minute)
				defer stop()
				attempts := 0
				err := near.Spread(ctx, "shop", func(p *cluster.Portal) error {
					attempts++
					_, err := endpoint.Call(ctx, p, 0)
					return err
				})
				// A pool that drains is asked again for a while, because another may replace it.
				if !errors.Is(err, want) || attempts > 1 && !errors.Is(want, cluster.ErrDraining) {
					t.Errorf("Spread = %v after %d attempts, want %v", err, attempts, want)
				}
			})
		})
	}
}
