//go:build linux || darwin

package server_test

import (
	"context"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/server"
)

const fenceOf = cluster.Func[int, uint64]("fence")

var room = cluster.Kind{Name: "room", Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
	return []cluster.Endpoint{fenceOf.Serve(func(ctx context.Context, _ int) (uint64, error) {
		fence, _ := cluster.Fence(ctx)
		return fence, nil
	})}, nil
}}

func TestStart_theOnlyServerWaitsForNoLeaseAfterAnOrderlyStop(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"embedded", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			// A wait for such a lease would outlast the test.
			cfg := server.Config{Dir: t.TempDir(), Listen: anyPort, Node: cluster.Config{Kinds: []cluster.Kind{room}, Lease: time.Hour}}
			if store == "postgres" {
				testkit.SkipIfShort(t)
				cfg.Database = pgtest.URL(t)
			}
			var last uint64
			for _, drains := range []bool{true, false, false} {
				s := start(t, cfg)
				fence, err := fenceOf.Call(testkit.Soon(t), s.Node().Entity("room", "lobby"), 0)
				if err != nil || fence <= last {
					t.Fatalf("got %d after %d, %v", fence, last, err)
				}
				last = fence
				begun, ended := make(chan bool, 1), make(chan error)
				go func() {
					ended <- s.Node().Singleton(t.Context(), "clock", func(ctx context.Context) error {
						begun <- true
						<-ctx.Done()
						return context.Cause(ctx)
					})
				}()
				testkit.Receive(t, "the singleton", begun)
				if drains {
					noError(t, s.Node().Drain(testkit.Soon(t)))
				}
				noError(t, s.Close())
				_ = testkit.Receive(t, "the end of the singleton", ended) // It says that the node has closed.
			}
		})
	}
}
