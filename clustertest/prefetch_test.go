package clustertest_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// backlogSeconds are the lengths of some runs. The others pile up behind the first, the short ones let the node prefetch,
// and the last two wait behind a long one.
var backlogSeconds = []int{2, 0, 0, 0, 0, 0, 0, 3, 0, 0}

// prefetched waits until the last long run of backlogSeconds works, and returns those behind it that a node has.
func (s *shop) prefetched() []journal.Run {
	s.Helper()
	hasBegun := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.begun) > 0 && s.begun[len(s.begun)-1] == 3
	}
	for end := time.Now().Add(time.Minute); !hasBegun(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			s.Fatal("the long run does not begin")
		}
	}
	time.Sleep(100 * time.Millisecond)
	list, err := runs.Client{Node: s.front}.List(s.Context(), journal.RunQuery{States: journal.RunQueued, Limit: 2}) // The newest.
	s.must(err)
	return slices.DeleteFunc(list.Runs, func(r journal.Run) bool { return runs.IsInQueue(&r) })
}

func TestWithPrefetch_decidesWhetherRunsWaitAtTheNode(t *testing.T) {
	inShop(t, func(s *shop) {
		serve := func(f cluster.Func[int, int]) cluster.Endpoint { return f.Serve(s.work).WithLimit(1) }
		s.spawn(s.back, serve("unset"), serve("on").WithPrefetch(true), serve("off").WithPrefetch(false))
		retried := cluster.RunOptions{Retries: 1, RetryOn: "lost"}
		for i, c := range []struct {
			f       cluster.Func[int, int]
			options cluster.RunOptions
			want    int
		}{
			{f: "unset"},
			{f: "unset", options: retried},
			{f: "on", want: 2},
			{f: "off", options: retried},
		} {
			var all []*cluster.Run[int]
			for _, seconds := range backlogSeconds {
				time.Sleep(time.Millisecond) // This orders their ids.
				all = append(all, s.queue(c.f, seconds, c.options))
			}
			if got := len(s.prefetched()); got != c.want {
				s.Errorf("%s, with %d retries: %d runs are prefetched, want %d", c.f, c.options.Retries, got, c.want)
			}
			// The prefetched runs return to the queue. Each must still work once, in its first attempt.
			s.wantResult(1, all...)
			s.wantWork((i+1)*len(all), 1)
		}
	})
}

// queueBacklog queues the runs of backlogSeconds as alice, for an endpoint that prefetches.
func (s *shop) queueBacklog(batch identity.UUID) runs.Client {
	s.spawn(s.back, grind.Serve(s.work).WithLimit(1).WithPrefetch(true))
	client := runs.Client{Node: s.front}
	for _, seconds := range backlogSeconds {
		time.Sleep(time.Millisecond) // This orders their ids.
		spec := job.Spec{Endpoint: string(grind), Arg: []byte(strconv.Itoa(seconds)), NoInput: true, Unattended: runs.Forever, Batch: batch}
		_, err := client.Starter().Queue(s.front.Internal(door.Key{}).As(s.Context(), "alice", identity.New()), "shop", spec)
		s.must(err)
	}
	return client
}

func TestWithPrefetch_cancelOfTheBatchStopsAndCountsTheRuns(t *testing.T) {
	inShop(t, func(s *shop) {
		batch := identity.New()
		client := s.queueBacklog(batch)
		waiting := s.prefetched()
		canceled, err := client.CancelBatch(s.Context(), batch, "", "enough")
		s.must(err)
		if canceled != 3 || len(waiting) != 2 {
			s.Errorf("the cancel counts %d runs, want one that works and 2 of %d that are prefetched", canceled, len(waiting))
		}
		time.Sleep(2 * time.Second)
		s.wantWork(len(backlogSeconds)-2, 1)
	})
}

func TestWithPrefetch_cancelOfTheOwnerStopsAndCountsTheRuns(t *testing.T) {
	inShop(t, func(s *shop) {
		client := s.queueBacklog(identity.UUID{})
		waiting := s.prefetched()
		stopped, err := client.StopOwner(s.Context(), "alice", "enough")
		s.must(err)
		counted := slices.DeleteFunc(stopped, func(t journal.Target) bool {
			return !slices.ContainsFunc(waiting, func(r journal.Run) bool { return r.ID == t.Opener.UUID })
		})
		if len(counted) != 2 {
			s.Errorf("the cancel counts %d of %d prefetched runs, want 2", len(counted), len(waiting))
		}
		time.Sleep(2 * time.Second)
		s.wantWork(len(backlogSeconds)-2, 1)
	})
}
