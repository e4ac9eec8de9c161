package server

import (
	"cmp"
	"context"
	"errors"
	"net"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// updateServers brings the list of servers up to date before the registrar starts. It asks the listed servers and that
// of --join, and then applies --forget and --voters. It fails if this server was removed.
func (s *Server) updateServers(ctx context.Context) error {
	if name := s.cfg.previous().Name; name != "" && name != s.cfg.Registrar.Name {
		_ = s.service.State.Forget(name) // A crash may have kept it out of the ledger.
	}
	further, _ := s.cfg.peers.Resolve(ctx) // Without them, the listed addresses must do for now.
	if host, _, err := net.SplitHostPort(s.cfg.Join); err == nil {
		further = append(further, enroll.Server{Host: host, API: portOf(s.cfg.Join)})
	}
	running, err := s.service.Exchange(ctx, further...)
	if err == nil && len(further) > 0 && len(running) < len(s.service.List().Names) {
		running, err = s.service.Exchange(ctx) // That server may have told of new addresses.
	}
	if err != nil {
		return err
	}
	if err := s.service.CheckRemoved(); err != nil {
		return err
	}
	err = s.service.ApplyFlags(s.cfg.Forget, running, s.cfg.Fleet.isScaled())
	if errors.Is(err, serverlist.ErrUnknown) {
		return usererr.Errorf(usererr.Usage, "give the name of a server that has stopped for good", "%w", err)
	}
	return err
}

// withLease gives the runs of a stateless copy the lease of an ephemeral machine, unless cfg has another. No successor
// reports what became of them.
func (s *Server) withLease(cfg runner.Config) runner.Config {
	if s.stateless != nil {
		cfg.LostAfter = cmp.Or(cfg.LostAfter, runopt.LostAfter(enroll.Policy{RemoveAfter: enroll.DefaultRemoveAfter}.Lease()))
	}
	return cfg
}
