package server

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// previous returns the address with which the server has last started, or the zero Server.
func (c *Config) previous() (self enroll.Server) {
	if c.IsStateless() {
		return self
	}
	if state, err := enroll.Open(c.StateDir); err == nil { // The start reports the error.
		self, _ = state.Self()
	}
	return self
}

// defaultHost returns the default of --advertise for a machine with the addresses own. The previous one stays, unless it
// is an address that the machine no longer has. A machine without any may be starting before its network.
func defaultHost(previous string, own []netip.Addr) string {
	ip, err := netip.ParseAddr(previous)
	isGone := err == nil && len(own) > 0 && !slices.Contains(own, ip)
	switch {
	case previous != "" && !isGone:
		return previous
	case len(own) > 0:
		return own[0].String()
	}
	return "127.0.0.1"
}

// prepare opens or makes the keys, and completes the settings of the registrar.
func (s *Server) prepare(ctx context.Context, log *slog.Logger) error {
	s.service.Log = log
	state, err := s.openKeys(ctx, log)
	if err != nil {
		return err
	}
	if err := errors.Join(state.AddNames(s.cfg.Fleet.certificateNames()), state.SaveFront(s.cfg.Fleet.Front)); err != nil {
		return err
	}
	if _, err := state.Renew(s.cfg.Registrar.Advertise, time.Now()); err != nil {
		return err
	}
	s.service.State = state
	s.service.Secret, s.service.HasDatabase = s.cfg.Secret, s.cfg.Registrar.Database != nil
	s.service.Name, s.service.Voters = s.cfg.Registrar.Name, s.cfg.Registrar.Voters
	s.cfg.Registrar.Join = s.peerSeeds()
	s.cfg.Registrar.Server = &s.service
	s.cfg.Registrar.Logger = log
	s.cfg.Registrar.Version = release.Version
	if s.stateless != nil {
		return nil
	}
	if err := s.awaitQuiet(ctx); err != nil {
		return err
	}
	if err := s.checkPeers(ctx); err != nil {
		return err
	}
	return s.updateServers(ctx)
}

// openKeys returns the keys of the server, unless its database will never accept them.
func (s *Server) openKeys(ctx context.Context, log *slog.Logger) (*enroll.State, error) {
	if s.stateless != nil {
		return s.stateless.open(ctx, log)
	}
	state, err := s.openState(ctx)
	if err != nil {
		return nil, err
	}
	return state, s.checkDatabase(ctx, state.Fingerprints())
}

// openState returns the keys of the server. At the first start, it makes them, or gets them from another server.
func (s *Server) openState(ctx context.Context) (*enroll.State, error) {
	if s.cfg.Fleet.KeysFrom != "" {
		return s.openSeeded()
	}
	state, err := enroll.Open(s.cfg.StateDir)
	pin, hasPin := enroll.PinIn(s.cfg.Token)
	isOwnToken := err == nil && hasPin && pin == state.Pin()
	switch {
	case err == nil && s.cfg.Token != "" && !isOwnToken:
		return nil, s.otherCluster()
	case err == nil && s.cfg.Join != "" && s.cfg.Token == "":
		if _, err := (enroll.Client{Addr: s.cfg.Join, Pin: state.Pin()}).Info(ctx); errors.Is(err, enroll.ErrFalseServer) {
			return nil, s.otherCluster()
		}
		return state, nil
	case !errors.Is(err, enroll.ErrNoState):
		return state, err
	case s.cfg.foundsTogether():
		return s.foundOrJoin(ctx)
	case s.cfg.Join == "" && s.cfg.Token == "":
		return s.foundAlone(ctx)
	case s.cfg.Join == "" || s.cfg.Token == "":
		const hint = "on a server, this prints the command for this machine: tandem token server"
		return nil, usererr.Errorf(usererr.Usage, hint, "a further server needs both --join and a token")
	}
	if _, err := enroll.RequirePin(s.cfg.Token, enroll.JoinServer); err != nil {
		return nil, err
	}
	if err := s.checkSameBackup(ctx, pin); err != nil {
		return nil, err
	}
	grant, err := enroll.Client{Addr: s.cfg.Join, Pin: pin}.Enroll(ctx, enroll.JoinServer, s.cfg.Token)
	if err != nil {
		return nil, err
	}
	if err := s.checkServers(ctx, pin, grant); err != nil {
		return nil, err
	}
	return enroll.Create(s.cfg.StateDir, grant)
}

func (s *Server) otherCluster() error {
	const hint = "to give up that cluster, remove the directory; or give another --state-dir"
	return usererr.Errorf(usererr.Failed, hint, "this machine is a server of another cluster, whose keys are in %s", s.cfg.StateDir)
}

// checkServers returns an error if a new server cannot work with those of grant. Once it has met them, it counts as a
// voter, and it would then hold up their majority.
func (s *Server) checkServers(ctx context.Context, pin enroll.Pin, grant *enroll.Grant) error {
	for _, other := range grant.Ledger.Others("") {
		_, err := enroll.Client{Addr: other.At(other.API), Pin: pin}.Info(ctx)
		if err != nil && other.Name == grant.Servers[0].Name {
			const hint = "start that server with --advertise and an address at which the others reach it"
			return usererr.Errorf(usererr.Unreachable, hint, "%v", err)
		}
		if err != nil {
			continue // The new server may be its replacement.
		}
		if other.Name == s.cfg.Registrar.Name {
			return usererr.Errorf(usererr.Usage, "give this one another --name", "a server called %s runs already", s.cfg.Registrar.Name)
		}
		err = errors.Join(enroll.CheckPort(ctx, other.At(other.Gossip), "the gossip of "+other.Name),
			enroll.CheckPort(ctx, other.At(other.Route), "the NATS of "+other.Name))
		if err != nil {
			return err
		}
	}
	return nil
}
