package cluster_test

import (
	"context"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
)

// Who does the work of others is seen under the name that it takes, in calls and
// in cancels (K-09), and is not the node.
func TestAs_isWhomOthersSee(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		const wait = cluster.Task[int, int, int, int, int]("wait")
		ended := make(chan error, 1)
		w.spawn(a, "waiter", wait.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], _ int) (int, error) {
			if c.Peer().Name != "gateway/1" || c.Peer().Node != b.ID().Node {
				t.Errorf("opened by %+v", c.Peer())
			}
			if err := c.Started(ctx, 1); err != nil {
				return 0, err
			}
			<-ctx.Done()
			ended <- context.Cause(ctx)
			return 0, ctx.Err()
		}))
		as := b.Internal(door.Key{}).As(w.ctx(), "gateway/1", identity.New())
		me, ok := cluster.Self(as)
		_, err := wait.Open(as, w.find(b, "waiter"), 1, func(context.Context, *cluster.Parent[int, int, int], int) error {
			return errors.New("client disconnected")
		})
		if err == nil || err.Error() != "client disconnected" {
			t.Errorf("Open returns %v", err)
		}
		c, isCanceled := errors.AsType[*cluster.Canceled](<-ended)
		if !isCanceled || !ok || !c.Canceller.Equal(me) || c.Error() != "canceled by gateway/1@b: client disconnected" {
			t.Errorf("the endpoint was %v, by %v, want %v", c, c.Canceller, me)
		}
	})
}
