package queue

import (
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
)

// ClientOf returns the queue client that all users of the node n share, and creates it on first use. The node keeps it as
// any, because package journal cannot import this package.
func ClientOf(n *journal.Node) *Client {
	inside := n.Internal(door.Key{})
	create := func(bus journal.Bus, realm string) any { return &Client{Bus: bus, Realm: realm, Node: inside.NodeID()} }
	return inside.Queue(create).(*Client)
}
