package machine

import (
	"context"
	"errors"
	"net"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll"
)

// A fleet holds the flags for servers that something else starts, all alike and without a token, as Kubernetes does.
type fleet struct {
	seed, peers string
	front       string // host:port, once it is checked
	names       []string
}

// addFlags adds the flags to cmd, and returns their group.
func (f *fleet) addFlags(cmd *cobra.Command) cli.FlagGroup {
	flags := cmd.Flags()
	flags.StringVar(&f.seed, "keys-from", "", "`directory` with the cluster's node, registrar, tokens, ca.crt and ca.key; the server follows changes of the first three")
	flags.StringVar(&f.peers, "peers", "", "`name` that resolves to all servers, which have the same ports; it needs --keys-from and --voters")
	flags.StringVar(&f.front, "front", "", "`SERVER` address of a load balancer before all servers; machines and people learn only that")
	flags.StringSliceVar(&f.names, "certificate-names", nil, "further `names` for the certificate of this server")
	return cli.FlagGroup{Title: "Flags for Kubernetes and load balancers", Flags: []string{"keys-from", "peers", "front", "certificate-names"}}
}

// checkFleet completes the flags of the fleet, and returns an error for those that cannot work.
func (s *server) checkFleet() error {
	f := &s.fleet
	switch {
	case f.seed != "" && (s.join != "" || s.token != ""):
		return cli.Errorf(cli.Usage, "give --peers to find the other servers", "with --keys-from, a server takes neither --join nor a token")
	case f.peers != "" && (f.seed == "" || s.Voters == 0):
		return cli.Errorf(cli.Usage, "give all servers the same keys, and their number", "--peers needs --keys-from and --voters")
	case f.peers != "" && !enroll.IsHost(f.peers):
		return cli.Errorf(cli.Usage, "give it without a port, like servers.example", "--peers %q: not a name", f.peers)
	case f.front != "" && !s.hasOnePort:
		return cli.Errorf(cli.Usage, "leave out --one-port=false", "--front needs the one port")
	}
	for _, name := range f.names {
		if !enroll.IsHost(name) {
			return cli.Errorf(cli.Usage, "give names without ports or wildcards, like a.example", "--certificate-names %q: not a name or an address", name)
		}
	}
	if f.front == "" {
		return nil
	}
	addrs, err := enroll.ParseAddresses(f.front)
	if err != nil {
		return cli.Errorf(cli.Usage, "give it like tandem.example:8400 or https://tandem.example", "--front: %w", err)
	}
	f.front = addrs[len(addrs)-1]            // A URL without a port means 443.
	host, _, _ := net.SplitHostPort(f.front) // It was parsed.
	f.names = append(f.names, host)
	s.service.Front = f.front
	if s.DashboardURL == "" {
		s.DashboardURL = "https://" + f.front
	}
	return nil
}

// openSeeded opens the state of a server whose keys come from --keys-from. It refuses a state directory of another
// cluster.
func (s *server) openSeeded() (*enroll.State, error) {
	state, err := enroll.OpenSeeded(s.dir, s.fleet.seed)
	if errors.Is(err, enroll.ErrOtherSeed) {
		const hint = "give --keys-from the files in that directory; or remove it, and join all machines again"
		return nil, cli.Errorf(cli.Failed, hint, "this server has the keys of another cluster than %s, in %s: %w", s.fleet.seed, s.Keys, err)
	}
	return state, err
}

// gossipSeeds returns where the registrar looks for the others.
func (s *server) gossipSeeds(ledger enroll.Ledger) (addrs []string) {
	switch {
	case s.fleet.peers == "":
		for _, other := range ledger.Others(s.Name) {
			addrs = append(addrs, other.At(other.Gossip))
		}
	case s.Voters > 1: // A registrar with seeds waits for another.
		addrs = []string{net.JoinHostPort(s.fleet.peers, strconv.Itoa(portOf(s.Gossip)))}
	}
	return addrs
}

// keepFleet starts the goroutines that follow changes of --keys-from and --peers, until ctx is done. s.wg waits for
// them.
func (s *server) keepFleet(ctx context.Context) {
	if s.fleet.seed != "" {
		s.wg.Go(func() { s.service.KeepSeed(ctx, s.fleet.seed) })
	}
	if s.fleet.peers != "" {
		s.wg.Go(func() { s.service.KeepPeers(ctx, enroll.Peers{Name: s.fleet.peers, Count: s.Voters}) })
	}
}
