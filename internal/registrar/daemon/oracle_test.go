package daemon

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type noSubscribers struct{}

func (noSubscribers) Holds(context.Context, string) (holds, known bool) { return false, true }

func TestLimitedOracle_asksLessInLargerClusters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := &limitedOracle{next: noSubscribers{}, nodes: new(atomic.Int64)}
		for _, step := range []struct {
			pause       time.Duration
			nodes, want int64
		}{{0, 100, 500}, {time.Hour, 1000, 10}, {2 * time.Second, 1000, 2}} {
			time.Sleep(step.pause)
			o.nodes.Store(step.nodes)
			var answers int64
			for range 500 {
				if _, known := o.Holds(t.Context(), "probe"); known {
					answers++
				}
			}
			if answers != step.want {
				t.Errorf("%d nodes, after %v: %d of 500 questions are answered, want %d", step.nodes, step.pause, answers, step.want)
			}
		}
	})
}
