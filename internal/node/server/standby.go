package server

import (
	"context"
	"net/url"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
)

// standbyInterval is how often a server in trouble looks for one that can take its requests.
const standbyInterval = time.Second

// keepStandby chooses the server that gets this one's requests while it is in trouble, until ctx is done. It reads no file.
func (s *Server) keepStandby(ctx context.Context) {
	transport := enroll.PeerTransport(s.service.State.Pin())
	for sleep.For(ctx, standbyInterval) == nil {
		var gateways []*url.URL
		if s.cfg.Registrar.Fitness.Trouble() != nil {
			for _, other := range s.service.Recent().Others(s.cfg.Registrar.Name) {
				gateways = append(gateways, gatewayOf(other))
			}
		}
		s.standby.Choose(ctx, transport, gateways)
	}
}

// gatewayOf returns the URL of the gateway of s. It prefers the port of the API, which is open between servers.
func gatewayOf(s enroll.Server) *url.URL {
	if s.HasOnePort {
		return &url.URL{Scheme: "https", Host: s.At(s.API), Path: enroll.PathGateway}
	}
	return &url.URL{Scheme: "https", Host: s.At(s.Gateway)}
}
