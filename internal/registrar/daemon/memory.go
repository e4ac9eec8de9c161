package daemon

import (
	"context"
	"runtime/debug"
	"time"
)

// idleFor is how long a registrar must be nearly idle before it returns memory.
const idleFor = time.Minute

// returnMemory returns spare memory to the system until ctx is done. After many actors and nodes have
// gone, the Go runtime would keep twice the memory that is still needed, in case they come back.
func returnMemory(ctx context.Context) {
	whenIdle(ctx, collections, debug.FreeOSMemory)
}

// whenIdle calls free after each minute with one garbage collection at most. A busier process would
// need the memory again at once.
func whenIdle(ctx context.Context, collections func() int64, free func()) {
	ticker := time.NewTicker(idleFor)
	defer ticker.Stop()
	for {
		before := collections()
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if collections()-before <= 1 {
			free()
		}
	}
}

// collections returns how often the garbage collector has run.
func collections() int64 {
	var stats debug.GCStats
	debug.ReadGCStats(&stats)
	return stats.NumGC
}
