package apptools

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
)

// A recent is the version of a pool's tools that was served last. They can be called while the node of the pool
// restarts, and such calls wait.
type recent struct {
	version  *version
	seen     time.Time // when it was last served, or its pool was missing
	isAbsent bool      // whether the pool is expected back
}

// keepRecent covers the time between the start or end of a pool and that of its announcement.
const keepRecent = 2 * roundInterval

// updateRecent notes the pools that serve tools now, and asks which of the earlier ones are expected back. It forgets the
// others after keepRecent. Each round of the watcher calls it.
func (w *Watcher) updateRecent(ctx context.Context, n *cluster.Node) {
	now := time.Now()
	current := map[string]*recent{}
	for _, s := range w.sources {
		if s.isServed {
			current[s.version.pool] = &recent{version: s.version, seen: now}
		}
	}
	for pool, r := range w.recent {
		if current[pool] != nil {
			continue
		}
		if running, _ := query(ctx, n, pool); len(running) == 0 {
			r.isAbsent, _ = n.Internal(door.Key{}).Expects(ctx, pool) // Without a registrar, no call would wait.
			if r.isAbsent {
				r.seen = now
			}
		}
		if now.Sub(r.seen) < keepRecent {
			current[pool] = r
		}
	}
	w.recent = current
}
