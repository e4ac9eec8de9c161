package clustertest_test

import (
	"context"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
)

func TestOnBehalfOf_aHandlerCancelsForTheOwnerOfItsRun(t *testing.T) {
	inShop(t, func(s *shop) {
		victim, err := s.back.Spawn(s.Context(), "victim")
		s.must(err)
		s.spawn(s.back, grind.Serve(func(ctx context.Context, _ int) (int, error) {
			return 0, victim.Cancel(cluster.OnBehalfOf(ctx, "vera"), nil)
		}))
		bob := s.Start(cluster.Config{Name: "other", Owner: "bob"})
		_, err = grind.Queue(cluster.OnBehalfOf(s.Context(), "omar"), bob.Named("shop"), 0, cluster.RunOptions{})
		s.must(err)
		if c, ok := errors.AsType[*cluster.Canceled](victim.Wait(s.Context())); !ok || c.Canceller.Name != "bob/vera" {
			s.Errorf("the actor was %v, want the canceller bob/vera", c)
		}
	})
}

func TestOnBehalfOf_aSharedResourceQueuesForTheUserOfItsRun(t *testing.T) {
	inShop(t, func(s *shop) {
		const inner = cluster.Func[int, int]("inner")
		by := make(chan string, 1)
		shared := cluster.Shared[int, int]{Open: func(ctx context.Context, _ int, use func(context.Context, int) error) error {
			_, err := inner.Queue(ctx, s.back.Named("shop"), 0, cluster.RunOptions{})
			return errors.Join(err, use(ctx, 0))
		}}
		tell := inner.Serve(func(ctx context.Context, _ int) (int, error) {
			state, _ := cluster.Current(ctx)
			by <- state.Peer.Name
			return 0, nil
		})
		s.spawn(s.back, tell, grind.Serve(func(ctx context.Context, _ int) (int, error) {
			return 0, shared.Use(ctx, 0, func(context.Context, int, bool) error { return nil })
		}))
		run, err := grind.Queue(cluster.OnBehalfOf(s.Context(), "omar"), s.front.Named("shop"), 0, cluster.RunOptions{})
		s.must(err)
		s.wantResult(0, run)
		if got := <-by; got != "go/omar" {
			s.Errorf("the run was queued by %q, want go/omar", got)
		}
	})
}
