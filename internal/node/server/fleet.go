package server

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
	"github.com/tandem-actors/tandem/internal/trust/secret"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// A Fleet has the settings for servers that something else starts, all alike and without a token, as Kubernetes does.
type Fleet struct {
	// KeysFrom is a directory with the keys of the cluster, whose changes the server follows.
	KeysFrom string
	// Peers is a name that resolves to all servers. It needs the number of voters, and KeysFrom or a secret. With a
	// secret, it may also be a list of their addresses.
	Peers string
	// Front is the address of a load balancer before all servers.
	Front string
	// Names are further names for the certificate of this server.
	Names []string
}

// isScaled reports whether something like Kubernetes gives the servers their keys, the same ports, and their number.
func (f Fleet) isScaled() bool { return f.Peers != "" && f.KeysFrom != "" }

// certificateNames returns Names, and the host of the load balancer if there is one.
func (f Fleet) certificateNames() []string {
	if f.Front == "" {
		return f.Names
	}
	host, _ := enroll.SplitAddress(f.Front)
	return append(slices.Clip(f.Names), host)
}

// completeFleet completes the settings of the fleet, and returns an error for those that cannot work.
func (c *Config) completeFleet() error {
	f := &c.Fleet
	switch {
	case c.foundsTogether():
		if err := c.completePeers(); err != nil {
			return err
		}
	case f.KeysFrom != "" && (c.Join != "" || c.Token != ""):
		return usererr.Errorf(usererr.Usage, "give --peers to find the other servers", "with --keys-from, a server takes neither --join nor a token")
	case c.lacksPeers():
		return usererr.Errorf(usererr.Usage, "give the addresses of all copies as --peers", "--voters is %d, but each copy would found a cluster of its own", c.Registrar.Voters)
	case f.Peers != "" && f.KeysFrom == "":
		return usererr.Errorf(usererr.Usage, "give all copies the same one in $TANDEM_SECRET; "+secret.Hint, "--peers needs a secret")
	case f.Peers != "" && c.Registrar.Voters == 0:
		return usererr.Errorf(usererr.Usage, "give all servers the same keys, and their number", "with --keys-from, --peers needs --voters")
	case f.Peers != "" && !issuer.IsHost(f.Peers):
		return usererr.Errorf(usererr.Usage, "give it without a port, like servers.example", "--peers %q: not a name", f.Peers)
	}
	if f.Front != "" && !c.HasOnePort {
		return usererr.Errorf(usererr.Usage, "leave out --one-port=false", "--front needs the one port")
	}
	for _, name := range f.Names {
		if !issuer.IsHost(name) {
			return usererr.Errorf(usererr.Usage, "give names without ports or wildcards, like a.example", "--certificate-names %q: not a name or an address", name)
		}
	}
	if f.Front == "" {
		return nil
	}
	front, err := enroll.ParseFront(f.Front)
	if err != nil {
		return usererr.Errorf(usererr.Usage, "give it like tandem.example:8400 or https://tandem.example", "--front: %w", err)
	}
	f.Front = front
	if c.Registrar.DashboardURL == "" {
		c.Registrar.DashboardURL = "https://" + f.Front
	}
	return nil
}

// openSeeded opens the state of a server whose keys come from --keys-from. It refuses a state directory of another
// cluster.
func (s *Server) openSeeded() (*enroll.State, error) {
	state, err := enroll.OpenSeeded(s.cfg.StateDir, s.cfg.Fleet.KeysFrom)
	if errors.Is(err, enroll.ErrOtherSeed) {
		const hint = "give --keys-from the files in that directory; or remove it, and join all machines again"
		return nil, usererr.Errorf(usererr.Failed, hint, "this server has the keys of another cluster than %s, in %s: %w", s.cfg.Fleet.KeysFrom, s.cfg.Registrar.Keys, err)
	}
	return state, err
}

// peerSeeds returns the gossip address of --peers, which takes the place of the addresses on the list of servers.
func (s *Server) peerSeeds() []string {
	if !s.cfg.Fleet.isScaled() || s.cfg.Registrar.Voters == 1 { // A registrar with seeds waits for another.
		return nil
	}
	return []string{net.JoinHostPort(s.cfg.Fleet.Peers, strconv.Itoa(portOf(s.cfg.Registrar.Gossip)))}
}

// keepFleet starts the goroutines that follow changes of --keys-from and --peers, and knock at the others, until ctx is done. s.wg waits for
// them.
func (s *Server) keepFleet(ctx context.Context) {
	if s.cfg.Fleet.KeysFrom != "" {
		s.wg.Go(func() { s.service.KeepSeed(ctx, s.cfg.Fleet.KeysFrom) })
	}
	if s.cfg.Fleet.KeysFrom == "" && s.cfg.Registrar.Database == nil { // Either tells a server which cluster it is of.
		s.wg.Go(func() { s.service.KeepKnocking(ctx) })
	}
	if s.cfg.foundsTogether() {
		s.meetPeers(ctx)
	}
	if s.cfg.Fleet.isScaled() {
		s.wg.Go(func() { s.service.KeepPeers(ctx, enroll.Peers{Name: s.cfg.Fleet.Peers, Count: s.cfg.Registrar.Voters}) })
	}
}
