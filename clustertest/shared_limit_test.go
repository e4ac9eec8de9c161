package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

const sand = cluster.Func[int, int]("sand")

// queueLater queues a run whose id is greater than those before.
func (s *shop) queueLater(f cluster.Func[int, int], seconds, priority int) *cluster.Run[int] {
	s.Helper()
	time.Sleep(time.Millisecond)
	return s.queue(f, seconds, cluster.RunOptions{Priority: priority})
}

func (s *shop) wantOrder(want ...int) {
	s.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.begun, want) {
		s.Errorf("the runs have begun in the order %v, want %v", s.begun, want)
	}
}

func TestShareLimit_holdsForItsEndpointsTogether(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, append(cluster.ShareLimit(3, grind.Serve(s.work), polish.Serve(s.work)), sand.Serve(s.work))...)
		var runs []*cluster.Run[int]
		for range 4 {
			runs = append(runs, s.queueLater(grind, 20, 0), s.queueLater(polish, 20, 0))
		}
		time.Sleep(5 * time.Second)
		s.wantWork(3, 3)
		// Neither another endpoint nor a call waits.
		s.wantResult(1, s.queueLater(sand, 1, 0))
		_, err := polish.Call(s.Context(), s.front.Named("shop"), 1)
		s.must(err)
		s.wantWork(5, 4)
		s.wantResult(1, runs...)
		s.wantWork(10, 4)
	})
}

func TestShareLimit_ordersRunsByPriorityAndThenByAge(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, cluster.ShareLimit(1, grind.Serve(s.work), polish.Serve(s.work), sand.Serve(s.work))...)
		runs := []*cluster.Run[int]{s.queueLater(grind, 10, 0), s.queueLater(grind, 3, 0)}
		time.Sleep(5 * time.Second) // The node now waits for a slot, and has heard only of grind.
		runs = append(runs, s.queueLater(sand, 4, 0), s.queueLater(grind, 5, 0), s.queueLater(polish, 6, 0))
		runs = append(runs, s.queueLater(sand, 2, 1), s.queueLater(polish, 1, 2))
		s.wantResult(1, runs...)
		s.wantOrder(10, 1, 2, 3, 4, 5, 6)
	})
}

func TestShareLimit_worksWithHundredsOfEndpointsAndSeveralOwners(t *testing.T) {
	inShop(t, func(s *shop) {
		// The names fill more than the text of an error.
		kind := func(i int) cluster.Func[int, int] { return cluster.Func[int, int](fmt.Sprintf("%0200d", i)) }
		var endpoints []cluster.Endpoint
		for i := range 500 {
			endpoints = append(endpoints, kind(i).Serve(s.work).WithRetries(1))
		}
		s.spawn(s.back, cluster.ShareLimit(8, endpoints...)...)
		var runs []*cluster.Run[int]
		due := cluster.RunOptions{At: time.Now().Add(20 * time.Second)}
		for owner := range 5 {
			s.front = s.Start(cluster.Config{Name: fmt.Sprint("web", owner), Owner: fmt.Sprint("owner", owner)})
			for i := range 3 {
				runs = append(runs, s.queue(kind(200*i+owner), 5, due))
			}
		}
		s.wantResult(1, runs...)
		s.wantWork(len(runs), 8)
		if _, err := grind.Queue(s.Context(), s.front.Named("shop"), 0, cluster.RunOptions{DeployWait: -1}); !errors.Is(err, cluster.ErrNoEndpoint) {
			s.Errorf("an endpoint that the actor lacks gets %.200v", err)
		}
	})
}

func TestShareLimit_prefetchesOnlyForEndpointsThatAsk(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, cluster.ShareLimit(1, grind.Serve(s.work).WithPrefetch(true), polish.Serve(s.work))...)
		var runs []*cluster.Run[int]
		for _, seconds := range backlogSeconds[:len(backlogSeconds)-1] {
			runs = append(runs, s.queueLater(grind, seconds, 0))
		}
		runs = append(runs, s.queueLater(polish, 0, 0))
		if got := len(s.prefetched()); got != 1 {
			s.Errorf("%d of the last two runs are prefetched, want 1", got)
		}
		s.wantResult(1, runs...)
		s.wantWork(len(runs), 1)
	})
}

func TestShareLimit_refusesAWaitThatHoldsTheWholeLimit(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, cluster.ShareLimit(1, grind.Serve(s.work), polish.Serve(s.nest(s.back, grind)))...)
		run := s.queueLater(polish, 1, 0)
		s.wantResult(refusedWait, run)
		s.must(run.WaitTree(s.Context()))
	})
}

func TestShareLimit_isRefusedWhereItCannotHold(t *testing.T) {
	inShop(t, func(s *shop) {
		e := grind.Serve(s.work)
		shared := cluster.ShareLimit(1, e, polish.Serve(s.work))
		first := s.spawn(s.back, shared[0])
		for want, bad := range map[string][]cluster.Endpoint{
			"not 0":             cluster.ShareLimit(0, e),
			"two shared limits": cluster.ShareLimit(1, cluster.ShareLimit(2, e)...),
			"both WithLimit":    cluster.ShareLimit(2, e.WithLimit(1)),
			"only one of them":  {cluster.ShareLimit(2, e)[0].WithLimit(1)},
			"its mailbox":       cluster.ShareLimit(2, new(cluster.Mailbox).Serve(e)...),
			"to one run":        new(cluster.Mailbox).Serve(cluster.ShareLimit(2, e)...),
			`the actor "shop"`:  shared[1:],
		} {
			if _, err := s.back.Spawn(s.Context(), "other", bad...); !errors.Is(err, cluster.ErrMisuse) || !strings.Contains(err.Error(), want) {
				s.Errorf("%s: %v", want, err)
			}
		}
		// Another node and a successor may have the same endpoints.
		s.spawn(s.front, shared...)
		s.must(first.Cancel(s.Context(), nil))
		s.spawn(s.back, shared...)
	})
}

func TestShareLimit_isRefusedForAnEntity(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		s.kind.Serve = func(ctx context.Context, n *cluster.Nursery) ([]cluster.Endpoint, error) {
			endpoints, err := s.serve(ctx, n)
			return cluster.ShareLimit(2, endpoints...), err
		}
		s.host("a")
		if _, err := expireCart.Call(s.ctx, s.web.Entity("cart", "ann"), 0); err == nil || !strings.Contains(err.Error(), "leave out ShareLimit") {
			s.Errorf("got %v, want a refusal", err)
		}
	})
}
