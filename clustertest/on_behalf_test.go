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
