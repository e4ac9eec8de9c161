//go:build linux

package e2e_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/cluster"
	delay "github.com/tandem-actors/tandem/internal/base/sleep"
)

var historyPrefetch = flag.Bool("history.prefetch", false, "also queue bursts of short tasks, and require that nodes prefetch some")

const (
	shortTaskPool = "short-task"
	burstSize     = 120 // Nodes prefetch only from a backlog that leaves runs for all others.
	burstRequests = 12  // On a busy machine, one request at a time is too slow to build a backlog.
)

func (h *history) runPoolBurst(ctx context.Context, prefix string, random *rand.Rand) {
	h.runBurst(ctx, prefix, random, false /* for a pool */)
}

func (h *history) runGoBurst(ctx context.Context, prefix string, random *rand.Rand) {
	h.runBurst(ctx, prefix, random, true /* for Go */)
}

// runBurst queues short tasks that become due together, and cancels one as they begin. A few are long, so that
// prefetched runs wait behind them when faults come.
func (h *history) runBurst(ctx context.Context, prefix string, random *rand.Rand, isGo bool) {
	due, victim := time.Now().Add(6*time.Second), random.IntN(burstSize)
	var canceled *historyTask
	var requests errgroup.Group
	requests.SetLimit(burstRequests)
	for i := 0; i < burstSize && ctx.Err() == nil; i++ {
		task := h.newTask(fmt.Sprintf("%s%d.", prefix, i), "short")
		task.isGo, task.getsCancel = isGo, i == victim
		if i%20 == 19 {
			task.lines = 8
		}
		if task.getsCancel {
			canceled = task
		}
		requests.Go(func() error {
			wait := max(time.Until(due), time.Millisecond).Round(time.Millisecond)
			if isGo {
				h.queueGo(task, cluster.RunOptions{Delay: wait})
			} else {
				h.queueTask(task, shortTaskPool, "X-Tandem-Delay", wait.String())
			}
			return nil
		})
	}
	_ = requests.Wait() // The tasks record their errors.
	if delay.For(ctx, time.Until(due)) == nil && canceled != nil && len(canceled.accepted) > 0 {
		h.maybeCancel(ctx, canceled, random, canceled.accepted[0].run)
	}
}

// verifyPrefetch fails unless the logs show prefetched runs of a pool and of a Go service.
func (h *history) verifyPrefetch() {
	h.Helper()
	proof, needed := make(map[string]int), []string{"pools"}
	for kind, programs := range map[string][]*program{"pools": h.workers, "Go": h.goServices} {
		for _, p := range programs {
			proof[kind] += strings.Count(strings.Join(p.printed(), "\n"), `"prefetched":true`)
		}
	}
	if h.hasServers {
		needed = append(needed, "Go")
	}
	h.checkProof("prefetched runs", proof, needed...)
}
