package poolset

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
)

func TestLaunch_namesEachOwnerToTheServers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, clustertest.Options{}).Node("a")
		s, q := New(n, slog.New(slog.DiscardHandler)), queue.ClientOf(n.Internal(door.Key{}).Journal())
		for _, owner := range []string{"former", "shop"} {
			if err := s.launch("pool", pool.Config{Owner: owner}, func(pool.Config, *slog.Logger) error { return nil }); err != nil {
				t.Fatal(err)
			}
		}
		for owner, want := range map[string]bool{"former": true, "shop": true, "pool": false} {
			if got, err := owners.IsClaimed(t.Context(), q.Bus, q.Realm, n.ID().Node.UUID, owner); got != want || err != nil {
				t.Errorf("the node works for %s: %v, %v; want %v", owner, got, err, want)
			}
		}
	})
}
