//go:build linux

package server_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/server"
)

// terms checks that the terms of one name follow each other with rising numbers.
type terms struct {
	t       *testing.T
	running atomic.Int32
	fence   atomic.Uint64
}

// run lasts as long as the term of ctx.
func (s *terms) run(ctx context.Context) error {
	defer s.running.Add(-1)
	fence, _ := cluster.Fence(ctx)
	if running, last := s.running.Add(1), s.fence.Swap(fence); running > 1 || fence <= last {
		s.t.Errorf("%d terms run, and the number goes from %d to %d", running, last, fence)
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

func TestStart_noEntityWaitsForLeasesWhileAllCopiesAreReplaced(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	c := newCopies(t)
	c.cfg.Node = cluster.Config{Kinds: []cluster.Kind{room}, Lease: time.Hour} // A wait for such a lease would outlast the test.
	clock := &terms{t: t}
	launch := func() (s *server.Server, stop func()) {
		s = start(t, c.cfg)
		ended := make(chan error, 1)
		go func() { ended <- s.Node().Singleton(t.Context(), "clock", clock.run) }()
		return s, func() {
			noError(t, s.Node().Drain(testkit.Soon(t)))
			noError(t, s.Close())
			_ = testkit.Receive(t, "the end of the singleton", ended) // It says that the node has closed.
		}
	}
	var highest, lobby uint64
	visit := func(s *server.Server, key string) {
		t.Helper()
		fence, err := fenceOf.Call(testkit.Soon(t), s.Node().Entity("room", key), 0)
		if err != nil || fence <= highest {
			t.Fatalf("the new room %s has the number %d after %d, and the error %v", key, fence, highest, err)
		}
		highest = fence
		if fence, err = fenceOf.Call(testkit.Soon(t), s.Node().Entity("room", "lobby"), 0); err != nil || fence < lobby {
			t.Fatalf("the lobby has the number %d after %d, and the error %v", fence, lobby, err)
		}
		lobby = fence
		if c.token == "" {
			c.watch(s)
		}
		api := c.api(s.URL())
		testkit.Eventually(t, "the singleton runs, and the copy lists its term", func() bool {
			list, err := api.Leases(t.Context(), httpapi.LeaseQuery{Name: "clock"})
			isListed := err == nil && len(list.Leases) == 1 && list.Leases[0].Fence == clock.fence.Load()
			return isListed && clock.running.Load() == 1
		})
	}

	var stops []func() // Of the copies that run, the oldest first.
	for i := range 4 {
		s, stop := launch()
		if stops = append(stops, stop); len(stops) > 2 {
			stops[0]()
			stops = stops[1:]
		}
		visit(s, fmt.Sprint(i))
	}
	for _, stop := range stops {
		stop()
	}
	s, stop := launch()
	visit(s, "after all have stopped")
	stop()
}
