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

func TestSpread_givesNothingToAvoidedActors(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		count := &tally{served: make(map[string]int), last: make(map[string]time.Time)}
		a := c.Node("a")
		count.spawn(t, a)
		count.spawn(t, c.Node("b"))
		call := func(avoid ...string) error {
			return a.Spread(context.WithValue(t.Context(), spread.AvoidKey{}, avoid), "shop", func(p *cluster.Portal) error {
				_, err := serve.Call(t.Context(), p, 0)
				return err
			})
		}
		for range 10 {
			if err := call("shop@a"); err != nil {
				t.Fatal(err)
			}
		}
		if err := call("shop@a", "shop@b"); !errors.Is(err, spread.ErrAvoided) || count.served["a"] != 0 || count.served["b"] != 10 {
			t.Errorf("Spread = %v after %v, want ErrAvoided after 10 calls at b", err, count.served)
		}
	})
}
