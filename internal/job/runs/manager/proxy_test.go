package manager

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func TestProxy_takesRunsOnlyForANodeWithoutAManager(t *testing.T) {
	t.Parallel()
	for manager, want := range map[string]int{"missing": 1, "running": 0, "silent": 0} {
		inWorld(t, Limits{}, func(w *world) {
			b := w.offerBacklog(&backlog{waiting: map[string][]int{"alice": naps(1, 1)}})
			other := w.cluster.Node("other")
			switch manager {
			case "running":
				m, err := New(other, Limits{}, slog.New(slog.DiscardHandler), WithVirtualTime())
				if err != nil {
					w.Fatal(err)
				}
				defer m.Stop(errors.New("the test is over"))
			case "silent":
				hang := func(ctx context.Context, _ identity.UUID) (bool, error) {
					<-ctx.Done()
					return false, ctx.Err()
				}
				if err := other.Internal(door.Key{}).Offer(runs.Service, runs.HasRun.Serve(hang)); err != nil {
					w.Fatal(err)
				}
			}
			actor, err := other.Spawn(w.Context(), "math", cluster.Func[int, int]("nap").Serve(func(context.Context, int) (int, error) { return 0, nil }))
			if err != nil {
				w.Fatal(err)
			}
			b.mu.Lock()
			b.waiting["bob"] = naps(1, 1)
			b.mu.Unlock()
			offer := queue.Offer{Subqueue: queue.Subqueue{Actor: "math", Owner: "bob"}, Runs: 1, Endpoints: []string{"nap"}, Actor: actor.ID()}
			w.notify(queue.Notice{Offers: []queue.Offer{offer}})
			time.Sleep(offerLasts / 2) // The dispatcher repeats an offer before it expires.
			w.notify(queue.Notice{Offers: []queue.Offer{offer}})
			if got, _ := b.after(5 * time.Second); got.assigned-1 != want {
				w.Errorf("the other node's manager is %s; this one takes %d of its runs, want %d", manager, got.assigned-1, want)
			}
		}, WithVirtualTime())
	}
}
