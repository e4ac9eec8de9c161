package poolset

import (
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/pool"
)

// A cordon keeps all pools of a node closed to new work, or all open.
type cordon struct {
	mu    sync.Mutex // Guards what follows.
	isOn  bool
	pools []*pool.Pool
}

// cover applies the cordon to p until forget is called. p is nil for a pool with per_key, whose new keys the node refuses.
func (c *cordon) cover(p *pool.Pool) (forget func()) {
	if p == nil {
		return func() {}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p.SetCordoned(c.isOn)
	c.pools = append(c.pools, p)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.pools = slices.DeleteFunc(c.pools, func(other *pool.Pool) bool { return other == p })
	}
}

// SetCordoned closes all pools to new work, also those that start later, or opens them again. It is safe for concurrent
// use.
func (s *Set) SetCordoned(isCordoned bool) {
	s.cordon.mu.Lock()
	defer s.cordon.mu.Unlock()
	s.cordon.isOn = isCordoned
	s.node.Internal(door.Key{}).SetCordoned(isCordoned)
	for _, p := range s.cordon.pools {
		p.SetCordoned(isCordoned)
	}
}
