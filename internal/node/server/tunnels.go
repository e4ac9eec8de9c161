package server

import (
	"context"
	"net"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/tunnel"
	"github.com/tandem-actors/tandem/internal/base/tunneling"
)

// acceptTunnels returns a ctx whose node accepts direct connections at the port of the API, unless --one-port is off.
func (s *Server) acceptTunnels(ctx context.Context) context.Context {
	if !s.cfg.HasOnePort {
		return ctx
	}
	listen := func(self identity.UUID, admit func(net.Conn)) { s.sharedNode.Set(tunnel.ToNode(self, admit)) }
	return tunneling.With(ctx, tunneling.Ends{Listen: listen})
}
