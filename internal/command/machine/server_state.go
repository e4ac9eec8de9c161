package machine

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll"
)

// previous returns the address with which the server has last started, or the zero Server.
func (s *server) previous() (self enroll.Server) {
	if state, err := enroll.Open(s.dir); err == nil { // The start reports the error.
		self, _ = state.Self()
	}
	return self
}

// defaultHost returns the default of --advertise for a machine with the addresses own. The previous one stays, unless it
// is an address that the machine no longer has. A machine without any may be starting before its network.
func defaultHost(previous string, own []netip.Addr) string {
	ip, err := netip.ParseAddr(previous)
	switch {
	case previous != "" && (err != nil || len(own) == 0 || slices.Contains(own, ip)):
		return previous
	case len(own) > 0:
		return own[0].String()
	}
	return "127.0.0.1"
}

// updateServers removes the servers of --forget, and this one's previous name. With --join, it asks that server for the
// present addresses.
func (s *server) updateServers(ctx context.Context, state *enroll.State) (enroll.Ledger, error) {
	if name := s.previous().Name; name != "" && name != s.Name {
		_ = state.Forget(name) // A crash may have kept it out of the ledger.
	}
	for _, name := range s.forget {
		if err := state.Forget(name); err != nil {
			return enroll.Ledger{}, cli.Errorf(cli.Usage, "give the name of a server that has stopped for good", "--forget: %w", err)
		}
	}
	ledger, err := state.Ledger()
	if err != nil || s.join == "" {
		return ledger, err
	}
	host, _, _ := net.SplitHostPort(s.join)                                       // The flag was checked.
	state.Share(ctx, &ledger, []enroll.Server{{Host: host, API: portOf(s.join)}}) // If it is down, the known addresses must do.
	return state.Ledger()
}

// prepare opens or makes the keys, and completes the settings of the registrar.
func (s *server) prepare(ctx context.Context, log *slog.Logger) error {
	state, err := s.openState(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(state.AddNames(s.fleet.names), state.SaveFront(s.fleet.front)); err != nil {
		return err
	}
	if _, err := state.Renew(s.Advertise, time.Now()); err != nil {
		return err
	}
	ledger, err := s.updateServers(ctx, state)
	if err != nil {
		return err
	}
	s.Join = s.gossipSeeds(ledger)
	if s.Voters == 0 {
		s.Voters = votersFor(len(s.Join) + 1)
		s.MoreVoters = func() int { return votersFor(s.service.Servers()) }
	}
	s.service.State = state
	s.service.Log = log
	s.Server = &s.service
	s.Logger = log
	s.Version = cli.ReadVersion().Version
	return nil
}

// votersFor returns the default of --voters. It stays at three, because the ledger also has servers that were replaced.
func votersFor(servers int) int {
	if servers > 1 {
		return 3
	}
	return 0
}

// openState returns the keys of the server. At the first start, it makes them, or gets them from another server.
func (s *server) openState(ctx context.Context) (*enroll.State, error) {
	if s.fleet.seed != "" {
		return s.openSeeded()
	}
	state, err := enroll.Open(s.dir)
	pin, hasPin := enroll.PinIn(s.token)
	switch {
	case err == nil && s.token != "" && (!hasPin || pin != state.Pin()):
		return nil, s.otherCluster()
	case err == nil && s.join != "" && s.token == "":
		if _, err := (enroll.Client{Addr: s.join, Pin: state.Pin()}).Info(ctx); errors.Is(err, enroll.ErrFalseServer) {
			return nil, s.otherCluster()
		}
		return state, nil
	case !errors.Is(err, enroll.ErrNoState):
		return state, err
	case s.join == "" && s.token == "":
		return enroll.Create(s.dir, nil)
	case s.join == "" || s.token == "":
		const hint = "on a server, this prints the command for this machine: tandem token server"
		return nil, cli.Errorf(cli.Usage, hint, "a further server needs both --join and a token")
	}
	if _, err := pinIn(s.token, enroll.JoinServer); err != nil {
		return nil, err
	}
	grant, err := enroll.Client{Addr: s.join, Pin: pin}.Enroll(ctx, enroll.JoinServer, s.token)
	if err != nil {
		return nil, err
	}
	if err := s.checkServers(ctx, pin, grant); err != nil {
		return nil, err
	}
	return enroll.Create(s.dir, grant)
}

func (s *server) otherCluster() error {
	const hint = "to give up that cluster, remove the directory; or give another --state-dir"
	return cli.Errorf(cli.Failed, hint, "this machine is a server of another cluster, whose keys are in %s", s.dir)
}

// checkServers returns an error if a new server cannot work with those of grant. Once it has met them, it counts as a
// voter, and it would then hold up their majority.
func (s *server) checkServers(ctx context.Context, pin enroll.Pin, grant *enroll.Grant) error {
	for _, other := range grant.Ledger.Others("") {
		_, err := enroll.Client{Addr: other.At(other.API), Pin: pin}.Info(ctx)
		switch {
		case err != nil && other.Name == grant.Servers[0].Name:
			const hint = "start that server with --advertise and an address at which the others reach it"
			return cli.Errorf(cli.Unreachable, hint, "%v", err)
		case err != nil: // This one may be its replacement.
		case other.Name == s.Name:
			return cli.Errorf(cli.Usage, "give this one another --name", "a server called %s runs already", s.Name)
		default:
			err := errors.Join(enroll.CheckPort(ctx, other.At(other.Gossip), "the gossip of "+other.Name),
				enroll.CheckPort(ctx, other.At(other.Route), "the NATS of "+other.Name))
			if err != nil {
				return err
			}
		}
	}
	return nil
}
