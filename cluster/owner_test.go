package cluster_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
)

// The owner has more calls than fit into one answer of a registrar, and a request that waits. The work of other
// owners goes on, and so does that of an actor which has the owner's name.
func TestStopOwner_endsAllOfItsWork(t *testing.T) {
	eachFabric(t, func(w *world) {
		const calls = 300
		const hold, relay = cluster.Func[int, int]("hold"), cluster.Func[int, int]("relay")
		a := w.node("a")
		b := w.node("b")
		operator := w.node("operator")
		running, ends := make(chan struct{}, calls+2), make(chan error, calls+2)
		w.spawn(a, "worker", hold.Serve(func(ctx context.Context, _ int) (int, error) {
			running <- struct{}{}
			<-ctx.Done()
			ends <- context.Cause(ctx)
			return 0, ctx.Err()
		}))
		worker := w.find(b, "worker")
		w.spawn(b, "ann", relay.Serve(func(ctx context.Context, _ int) (int, error) { return hold.Call(ctx, worker, 0) }))
		ctx, stop := context.WithCancel(w.ctx())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer stop()
		start := func(name string, f cluster.Func[int, int], p *cluster.Portal) {
			wg.Go(func() { _, _ = f.Call(b.Internal(door.Key{}).As(ctx, name, identity.New()), p, 0) })
			within(w, "a call runs", running)
		}
		for i := range calls {
			start([]string{"ann", "ann/bob"}[i%2], hold, worker)
		}
		start("anne", hold, worker)
		start("bob/ann", relay, w.find(b, "ann"))
		waiting, end, err := b.Internal(door.Key{}).BeginRequest(ctx, "ann", identity.New())
		if err != nil {
			w.Fatal(err)
		}
		defer context.AfterFunc(waiting, end)()

		stopped, err := operator.Internal(door.Key{}).StopOwner(w.ctx(), "ann", errors.New("revoked"))
		if err != nil || len(stopped) != calls+1 || len(ends) != calls || waiting.Err() == nil {
			w.Fatalf("stopped %d, of which %d have ended; the request: %v; %v", len(stopped), len(ends), waiting.Err(), err)
		}
		for range calls {
			if err := <-ends; err.Error() != "canceled by operator: revoked" {
				w.Fatalf("a call reads %v", err)
			}
		}
		if stopped, err := operator.Internal(door.Key{}).StopOwner(w.ctx(), "ann", nil); len(stopped) > 0 || err != nil {
			w.Errorf("once more: %v, %v", stopped, err)
		}
		if _, err := operator.Internal(door.Key{}).StopOwner(w.ctx(), "", nil); !errors.Is(err, cluster.ErrMisuse) {
			w.Errorf("without an owner: %v", err)
		}
	})
}
