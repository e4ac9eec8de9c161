//go:build unix

package pool

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

func TestDescribeWork_marksSharedWorkersAndLeavesOutReservations(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1, Concurrency: 2}.as("worker"))
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(s.ctx())
	defer stop()
	call := func(p *cluster.Portal) error {
		_, err := cluster.Func[any, any]("linger").Call(ctx, p, nil)
		return err
	}
	for n := 1; n <= 2; n++ {
		wg.Go(func() { _ = call(s.to) })
		s.await("a running job", func() bool { return s.pool.Stats().Running == n })
		jobs := s.pool.describeWork(true).Jobs
		if len(jobs) != n || jobs[0].IsShared != (n == 2) || jobs[n-1].IsShared != (n == 2) {
			t.Errorf("%d jobs are described as %+v", n, jobs)
		}
	}
	wg.Go(func() { _, _ = s.pool.Reserve(ctx, "alice") })
	s.await("a reservation", func() bool { return s.pool.Stats().Queued == 1 })
	if w := s.pool.describeWork(false); w.Waiting != 0 || w.Waits != nil || w.Jobs != nil {
		t.Errorf("with a reservation: %+v, want nothing", w)
	}
	begun := time.Now()
	wg.Go(func() { _ = s.far.Spread(ctx, "pool", call) })
	s.await("a waiting job", func() bool { return s.pool.Stats().Queued == 2 })
	w := s.pool.describeWork(false)
	if w.Waiting != 1 || len(w.Waits) != 1 || w.Waits[0].Backlog == (identity.UUID{}) {
		t.Errorf("with a waiting job: %+v, want it with its backlog", w)
	}
	if got := work.LongestWait(w.Waits); got > time.Since(begun) {
		t.Errorf("it has waited for %v, which is longer than it exists", got)
	}
}

// counted waits until the node has counted so many jobs of an endpoint of the pool, and returns their counts.
func (s *fixture) counted(endpoint string, ended int64) (counts work.Counts) {
	s.Helper()
	s.await("the count of "+endpoint, func() bool {
		all := s.near.Internal(door.Key{}).Ends()["pool"].Ends
		if i := slices.IndexFunc(all, func(e work.Ends) bool { return e.Endpoint == endpoint }); i >= 0 {
			counts = all[i].Counts
		}
		return counts.Ended == ended
	})
	return counts
}

func TestPool_hasItsJobsCountedByItsNode(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1}.as("worker"))
	_, _ = cluster.Func[int, int]("double").Call(s.ctx(), s.to, 1)
	_, _ = cluster.Func[string, int]("fail").Call(s.ctx(), s.to, "no")
	ctx, stop := context.WithCancel(s.ctx())
	var wg sync.WaitGroup
	wg.Go(func() { _, _ = cluster.Func[any, any]("linger").Call(ctx, s.to, nil) })
	s.await("a running job", func() bool { return s.pool.Stats().Running == 1 })
	stop()
	wg.Wait()
	for endpoint, failed := range map[string]int64{"double": 0, "fail": 1, "linger": 0} {
		if got := s.counted(endpoint, 1); got.Failed != failed || got.Timed != 1 {
			t.Errorf("%s counts as %+v, want %d failed, and its time", endpoint, got, failed)
		}
	}
}
