package server

import (
	"net"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/tunnel"
	"github.com/tandem-actors/tandem/internal/link/tunneling"
)

// tunnelEnds lets the server's node accept direct connections at the port of the API, unless --one-port is off.
func (s *Server) tunnelEnds() tunneling.Ends {
	if !s.cfg.HasOnePort {
		return tunneling.Ends{}
	}
	return tunneling.Ends{Listen: func(self identity.UUID, admit func(net.Conn)) { s.sharedNode.Set(tunnel.ToNode(self, admit)) }}
}
