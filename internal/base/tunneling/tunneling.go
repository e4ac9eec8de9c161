// Package tunneling lets the direct connection between a machine and the node of a server take a tunnel.
//
// Only our commands have tunnels, so packages cluster and transport export nothing for them. A command adds its [Ends] to
// the ctx with which its node starts.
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

// Attach gives ends to a *transport.Port that has direct connections. Package transport sets it.
var Attach func(port any, ends Ends)

type endsKey struct{}

// With returns a ctx for the start of a node that has ends.
func With(ctx context.Context, ends Ends) context.Context {
	return context.WithValue(ctx, endsKey{}, ends)
}

// In returns the ends from [With], or none.
func In(ctx context.Context) Ends {
	ends, _ := ctx.Value(endsKey{}).(Ends)
	return ends
}
