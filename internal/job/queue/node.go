package queue

import "github.com/tandem-actors/tandem/internal/journal"

// ClientOf returns the queue client that all users of the node n share, and creates it on first use. The node keeps it as
// any, because package journal cannot import this package.
func ClientOf(n *journal.Node) *Client {
	create := func(bus journal.Bus, realm string) any { return &Client{Bus: bus, Realm: realm, Node: n.NodeID()} }
	return n.Queue(create).(*Client)
}
