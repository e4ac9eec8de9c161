// Package tunneling lets the direct connection between a machine and the node of a server take a tunnel.
//
// Only our commands have tunnels, so they pass their [Ends] through the doors of packages cluster and transport.
package tunneling

import (
	"context"
	"net"

	"github.com/tandem-actors/tandem/identity"
)

// Ends are the ends of tunnels that a node has. Either may be nil. A tunnel need neither encrypt nor authenticate, but
// its deadlines must work, and its Close must not wait.
type Ends struct {
	// Dial opens a tunnel to a node that has Listen.
	Dial func(ctx context.Context, node identity.UUID) (net.Conn, error)
	// Listen is called when the node self has started. admit takes over a tunnel to that node, and does not block.
	Listen func(self identity.UUID, admit func(net.Conn))
}
