package clustertest_test

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func TestQueue_needsANodeOnlyForTheFirstRunOfAnEndpoint(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work))
		s.queue(grind, 0, cluster.RunOptions{Delay: time.Hour})
		time.Sleep(time.Second)
		spec := job.Spec{Endpoint: string(grind), Arg: []byte("0"), Unattended: runs.Forever}
		// Add asks only the dispatcher.
		_, err := runs.Starter{Node: s.front}.Add(s.Context(), &runs.Addition{ID: identity.New(), By: "ann", Actor: "shop", Spec: spec})
		s.must(err)
		if _, err := polish.Queue(s.Context(), s.front.Named("shop"), 0, cluster.RunOptions{DeployWait: -1}); !errors.Is(err, cluster.ErrNoEndpoint) {
			s.Errorf("a run for a missing endpoint: %v", err)
		}
	})
}
