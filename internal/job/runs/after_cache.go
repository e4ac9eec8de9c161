package runs

import (
	"sync"

	"github.com/tandem-actors/tandem/identity"
)

const (
	maxCachedIDs = 256 << 10
	entryIDs     = 16 // An entry itself takes about as much memory as so many ids.
)

// A MemberCache remembers the runs for which others have waited. A job that reads their results in pages or one by one
// would otherwise list all of them each time. The zero value is empty, and safe for concurrent use.
type MemberCache struct {
	mu   sync.Mutex
	all  map[memberKey][]identity.UUID
	size int
}

type memberKey struct {
	owner        string
	work, waiter identity.UUID
}

func (c *MemberCache) get(key memberKey) []identity.UUID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.all[key]
}

// put adds ids, which must no longer be changed. A full cache forgets all others.
func (c *MemberCache) put(key memberKey, ids []identity.UUID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil || c.size > maxCachedIDs {
		c.all, c.size = make(map[memberKey][]identity.UUID), 0
	}
	c.all[key] = ids
	c.size += entryIDs + len(ids)
}
