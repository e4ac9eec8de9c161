package clustertest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// refusedWait is the result of [shop.nest] after a deadlock.
const refusedWait = -1

// nest returns a handler on n. For a depth above zero, it waits for a run of child with one less. Else it works a while.
func (s *shop) nest(n *cluster.Node, child cluster.Func[int, int]) func(context.Context, int) (int, error) {
	return func(ctx context.Context, depth int) (int, error) {
		if depth == 0 {
			return s.work(ctx, 5)
		}
		run, err := child.Queue(ctx, n.Named("shop"), depth-1, cluster.RunOptions{})
		if err != nil {
			return 0, err
		}
		result, err := run.Wait(ctx)
		if errors.Is(err, cluster.ErrMisuse) && strings.Contains(err.Error(), "deadlock") {
			return refusedWait, nil
		}
		return result, err
	}
}

func TestWait_isRefusedOnlyIfWaitsHoldTheWholeLimit(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.nest(s.back, grind)).WithLimit(2), polish.Serve(s.nest(s.back, grind)).WithLimit(1))
		none := cluster.RunOptions{}
		s.wantResult(1, s.queue(grind, 0, none), s.queue(grind, 1, none), s.queue(polish, 1, none))
		tooDeep := s.queue(grind, 2, none)
		s.wantResult(refusedWait, tooDeep)
		s.must(tooDeep.WaitTree(s.Context()))
		s.wantResult(1, s.queue(grind, 1, none))
	})
}

func TestWait_isRefusedForARunOfItsOwnMailbox(t *testing.T) {
	inShop(t, func(s *shop) {
		for limit := range 2 {
			p := s.spawn(s.back, new(cluster.Mailbox).Serve(grind.Serve(s.nest(s.back, polish)), polish.Serve(s.work).WithLimit(limit))...)
			run := s.queue(grind, 1, cluster.RunOptions{})
			s.wantResult(refusedWait, run)
			s.must(run.WaitTree(s.Context()))
			ctx, stop := context.WithTimeout(s.Context(), time.Minute)
			got, err := grind.Call(ctx, p, 1)
			stop()
			if got != refusedWait || err != nil {
				s.Errorf("with the limit %d, a call returns %d, %v", limit, got, err)
			}
			s.must(p.Cancel(s.Context(), nil))
		}
	})
}

func TestWait_goesOnIfAReplicaCanTakeTheRun(t *testing.T) {
	inShop(t, func(s *shop) {
		for _, n := range []*cluster.Node{s.front, s.back} {
			s.spawn(n, grind.Serve(s.nest(n, grind)).WithLimit(1))
		}
		s.wantResult(1, s.queue(grind, 0, cluster.RunOptions{}), s.queue(grind, 1, cluster.RunOptions{}))
	})
}

func TestWait_thatIsDetachedFromItsHandlerIsNoDeadlock(t *testing.T) {
	inShop(t, func(s *shop) {
		ended := make(chan error, 1)
		s.spawn(s.back, grind.Serve(func(ctx context.Context, depth int) (int, error) {
			if depth > 0 {
				run, err := grind.Queue(ctx, s.back.Named("shop"), 0, cluster.RunOptions{})
				if err != nil {
					return 0, err
				}
				go func() {
					_, err := run.Wait(context.WithoutCancel(ctx))
					ended <- err
				}()
			}
			return s.work(ctx, 5)
		}).WithLimit(1))
		s.wantResult(1, s.queue(grind, 1, cluster.RunOptions{}))
		s.must(<-ended)
	})
}
