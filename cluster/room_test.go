package cluster_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// Callers wait for room on their link, which holds a bounded number of bytes. The wait ends when there is room,
// when their ctx is done, when the link is lost, or when their node closes.
func TestCall_waitsForRoom(t *testing.T) {
	testkit.SkipIfShort(t)
	const (
		measure = cluster.Func[[]byte, int]("measure")
		take    = cluster.Task[[]byte, int, int, int, int]("take")
	)
	type scene struct {
		*simcluster.Cluster
		a, b   *cluster.Node
		cancel context.CancelCauseFunc
	}
	for name, c := range map[string]struct {
		sizes []int
		then  func(s scene)
		is    func(error) bool
	}{
		"room":   {[]int{4000, 60_000, 64 << 10, 70_000, 2 << 20}, func(s scene) { s.Release(s.b) }, func(err error) bool { return err == nil }},
		"cancel": {[]int{60_000}, func(s scene) { s.cancel(errOwn); synctest.Wait(); s.Release(s.b) }, func(err error) bool { return errors.Is(err, errOwn) }},
		"loss":   {[]int{60_000}, func(scene) {}, func(err error) bool { return errors.As(err, new(*cluster.LinkLost)) }},
		"close":  {[]int{60_000}, func(s scene) { _ = s.a.Close() }, func(err error) bool { return errors.Is(err, cluster.ErrClosed) }},
	} {
		for _, size := range c.sizes {
			simcluster.Test(t, simcluster.Options{}, func(t *testing.T, in *simcluster.Cluster) {
				ctx, cancel := context.WithCancelCause(t.Context())
				defer cancel(nil)
				s := scene{in, in.Node("a"), in.Node("b"), cancel}
				local, err := s.b.Spawn(ctx, "actor",
					measure.Serve(func(_ context.Context, arg []byte) (int, error) { return len(arg), nil }),
					take.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], arg []byte) (int, error) {
						return len(arg), c.Started(ctx, 0)
					}))
				if err != nil {
					t.Fatal(err)
				}
				idle, _ := s.b.Spawn(ctx, "idle")
				p, arg := s.a.Portal(local.ID()), make([]byte, size)
				_, _ = measure.Call(ctx, p, nil)
				in.Stall(s.b)
				var calls sync.WaitGroup
				check := func(got int, err error) {
					if !c.is(err) || err == nil && got != size {
						t.Errorf("%s, %d bytes: got %d and %v", name, size, got, err)
					}
				}
				for range 7 << 20 / size { // In all, more than a link holds.
					calls.Go(func() { check(measure.Call(ctx, p, arg)) })
					calls.Go(func() {
						check(take.Open(ctx, p, arg, func(context.Context, *cluster.Parent[int, int, int], int) error { return nil }))
					})
				}
				<-time.After(100 * time.Millisecond)
				if held := s.a.PortStats(); held.WaitingBytes+held.KeptBytes > 9<<20 {
					t.Errorf("%s, %d bytes: the link holds %+v", name, size, held)
				}
				if name == "room" { // A cancel of an actor waits, too.
					calls.Go(func() { check(size, s.a.Portal(idle.ID()).Cancel(ctx, nil)) })
					synctest.Wait()
				}
				c.then(s)
				calls.Wait()
			})
		}
	}
}
