package cluster_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
)

// A stallingContext delays the goroutine that cancels one of its children, just after that child is done. A busy
// machine may do the same.
type stallingContext struct {
	context.Context
	isArmed atomic.Bool
}

// Done is called when a canceled child leaves its parent.
func (c *stallingContext) Done() <-chan struct{} {
	if c.isArmed.Swap(false) {
		time.Sleep(100 * time.Millisecond)
	}
	return c.Context.Done()
}

// A command closes its node as soon as its request is canceled.
func TestCancelID_isAnsweredByANodeThatClosesBecauseOfIt(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		// The broker's refusal of a ping to the closed node could overtake the answer.
		a, b := w.node("a"), w.with(cluster.Config{Name: "b", Heartbeat: testTimeout / 4, LinkTimeout: testTimeout})
		w.spawn(a, "idle") // Then the registrar knows the node.
		id, parent := identity.New(), &stallingContext{Context: w.ctx()}
		ctx, end, err := a.Internal(door.Key{}).BeginRequest(parent, "ann", id)
		if err != nil {
			w.Fatal(err)
		}
		parent.isArmed.Store(true)
		var closing sync.WaitGroup
		defer closing.Wait()
		defer end()
		closing.Go(func() {
			<-ctx.Done()
			if err := a.Close(); err != nil {
				w.Error(err)
			}
		})
		if canceled, err := b.CancelID(w.ctx(), id.String(), errOwn); err != nil || len(canceled) != 1 {
			w.Errorf("CancelID = %v, %v, but the request has ended with: %v", canceled, err, context.Cause(ctx))
		}
	})
}

// The node vanishes between the cancel and its answer. The canceller must not be told that nothing had the id.
func TestCancelID_saysThatAnUnansweredCancelMayHaveArrived(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "idle")
		id, parent := identity.New(), &stallingContext{Context: w.ctx()}
		ctx, end, err := a.Internal(door.Key{}).BeginRequest(parent, "ann", id)
		if err != nil {
			w.Fatal(err)
		}
		defer end()
		parent.isArmed.Store(true)
		failed := make(chan error)
		go func() {
			_, err := b.CancelID(w.ctx(), id.String(), errOwn)
			failed <- err
		}()
		<-ctx.Done()
		w.crash(a)
		if err = within(w, "the end of the cancel", failed); !errors.Is(err, cluster.ErrNotFound) {
			w.Fatalf("CancelID = %v, want ErrNotFound", err)
		}
		w.wantText(err, "this cancel may have ended it")
	})
}
