package discovery

import "github.com/tandem-actors/tandem/internal/base/directory"

func init() { directory.Incarnation = incarnationOf }

// incarnationOf implements [directory.Incarnation].
func incarnationOf(client any) uint64 {
	c := client.(*Client)
	c.mu.Lock()
	defer c.mu.Unlock()
	return uint64(c.head.Inc)
}
