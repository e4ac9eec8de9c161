package discovery

import (
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// These interfaces keep memberlist's generic B-tree out of our types. Go would compile it again in each package that
// uses a node.

// A memberList is a [*memberlist.Memberlist].
type memberList interface {
	Join(addrs []string) (int, error)
	Leave(timeout time.Duration) error
	Shutdown() error
	LocalNode() *memberlist.Node
	Ping(name string, addr net.Addr) (time.Duration, error)
	SendReliable(to *memberlist.Node, message []byte) error
	GetHealthScore() int
}

// A broadcastQueue is a [*memberlist.TransmitLimitedQueue].
type broadcastQueue interface {
	QueueBroadcast(b memberlist.Broadcast)
	GetBroadcasts(overhead, limit int) [][]byte
	NumQueued() int
}
