package queue

import (
	"github.com/tandem-actors/tandem/internal/base/work"
	"github.com/tandem-actors/tandem/journal"
)

// ClientOf returns the queue client that all users of the node n share, and creates it on first use. The values pass as
// any, because package journal cannot import this package.
func ClientOf(n *journal.Node) *Client {
	// work.Queue caches the value in n, and calls the function only to create it.
	c, _ := work.Queue(n, func(bus any, realm string) any {
		b, _ := bus.(journal.Bus)
		return &Client{Bus: b, Realm: realm}
	}).(*Client)
	return c
}
