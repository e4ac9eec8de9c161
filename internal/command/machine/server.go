package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lease"
	"github.com/tandem-actors/tandem/internal/base/usererr"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/node"
	"github.com/tandem-actors/tandem/internal/command/registrar"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/serve/tunnel"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A server holds the flags of server, and its parts.
type server struct {
	daemon.Config
	node          *node.Embedded
	state         *stateFlag
	flags         *tokenFlags
	hide          *hideFlag
	database      *registrar.DatabaseFlags
	certificate   certificateFlags
	gateway, join string
	forget        []string
	printsTokens  bool
	hasOnePort    bool
	fleet         fleet

	dir, token string
	service    enroll.Service
	ready      daemon.Ready
	// The port of the API has these, too.
	sharedGateway, sharedNATS web.Pending
	sharedNode                web.Pending
	wg                        sync.WaitGroup
}

func serverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run the server of a cluster until Ctrl-C",
		Long: `Run a registrar and a gateway in one process. At its first start, the server makes the
keys and certificates of a new cluster, and prints the commands with which machines
join it and people log in. All connections are authenticated and encrypted.

The port 8400 is enough for people and for machines, also behind a proxy.
With --join, this becomes a second or third server of a cluster. Run one, or three.

Signals and further settings are those of "tandem start", but --drain-grace is an hour.`,
		Example: `  tandem server
  tandem server --advertise a.example
  tandem server --join a.example --token server~…`,
		Args: cli.Args(),
	}
	s := &server{state: addState(cmd, "server"), flags: addToken(cmd, joinTokenVar)}
	s.hide = addHide(cmd, s.flags)
	flags := cmd.Flags()
	flags.StringVar(&s.join, "join", "", "`SERVER` of the cluster to join at the first start; it needs a token from \"tandem token server\"")
	flags.StringVar(&s.Name, "name", "", "name of this server (default: the one that it had, else the host's name)")
	flags.StringVar(&s.Advertise, "advertise", "", "name or `address` at which other machines reach this one (default: its first address)")
	flags.StringVar(&s.HTTP, "http", ":"+strconv.Itoa(enroll.DefaultPort), "host:port of the API and the dashboard")
	flags.StringVar(&s.gateway, "gateway", ":8080", "host:port of the gateway")
	flags.StringVar(&s.NATSListen, "nats-listen", ":4222", "host:port of the NATS server")
	flags.BoolVar(&s.hasOnePort, "one-port", true, "also serve the gateway and NATS at the port of --http")
	flags.IntVar(&s.NATSClusterPort, "nats-cluster-port", 6222, "port for the NATS of other servers")
	flags.StringVar(&s.Gossip, "gossip", ":7946", "host:port for gossip with other servers, TCP and UDP")
	flags.StringVar(&s.Ring, "ring", ":7947", "host:port for the gossip that detects dead servers, TCP and UDP")
	flags.IntVar(&s.Voters, "voters", 0, "how many servers the cluster has (default: 1, or 3 once a second one has joined)")
	flags.StringSliceVar(&s.forget, "forget", nil, "`names` of servers that have stopped for good, to remove them from the cluster")
	flags.BoolVar(&s.printsTokens, "print-tokens", true, "print tokens at the first start, unless the output goes to the journal")
	flags.BoolVar(&s.Actions, "dashboard-actions", false, "let users of the dashboard cancel and kill work, pause batches and run failures again, if their token allows it")
	s.certificate.add(cmd)
	registrar.AddLinkFlags(cmd, &s.Config)
	registrar.AddLeaseFlag(cmd, &s.Config)
	registrar.AddHistoryFlags(cmd, &s.Config)
	s.database = registrar.AddDatabaseFlags(cmd)
	registrar.AddQueueFlag(cmd, &s.Config)
	// The calls through its gateway end with a server, on whichever machine they run.
	s.node = node.Embed(cmd, map[string]string{"direct": ":7949", "drain-grace": "1h"})
	cli.GroupFlags(cmd,
		cli.FlagGroup{Title: "Flags", Flags: []string{"advertise", "name", "state-dir", "join", "token", "token-file", "print-tokens", "voters", "forget", "pool", "config"}},
		cli.FlagGroup{Title: "Ports", Flags: []string{"http", "one-port", "tls-cert", "tls-key", "gateway", "nats-listen", "direct", "nats-cluster-port", "gossip", "ring"}},
		s.fleet.addFlags(cmd))
	cmd.RunE = s.run
	return cmd
}

// run runs the gateway's node, which starts the registrar. The registrar stops last, so that the node can leave.
func (s *server) run(cmd *cobra.Command, _ []string) (err error) {
	if err := s.check(cmd); err != nil {
		return err
	}
	s.hide.given = []string{s.fleet.seed, s.certificate.key}
	if err := s.hide.apply(s.dir); err != nil {
		return err
	}
	lock, err := claim(s.dir)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // Nothing was written.
	ctx, stopNode := context.WithCancelCause(cmd.Context())
	defer stopNode(nil)
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()
	var failure error // That of the registrar. It is read after the wait.
	err = s.node.Run(s.acceptTunnels(ctx), node.Hosting{
		Keys: s.Keys, StateDir: filepath.Join(s.dir, "node"),
		// Its own name lets the machine join the cluster, too.
		Flags: map[string]string{"name": enroll.Server{Name: s.Name}.Node(), "http": s.gateway, "ring": ""},
		Connect: func(starting context.Context, log *slog.Logger) (string, error) {
			if err := s.prepare(starting, log); err != nil {
				return "", explain(err, enroll.JoinServer)
			}
			s.wg.Go(func() { s.service.KeepCertificate(serving, s.Advertise) })
			s.wg.Go(func() { s.watchBrought(serving) })
			isReady := make(chan struct{})
			s.Ready = func(r daemon.Ready) error {
				s.ready = r
				close(isReady)
				return nil
			}
			s.wg.Go(func() {
				failure = daemon.Explain(daemon.Registrar(serving, s.Config), s.Config)
				stopNode(errRegistrarEnded)
			})
			select {
			case <-isReady:
				_, addr, _ := strings.Cut(s.ready.NATSURL, "://")
				s.sharedNATS.Set(tunnel.To(addr))
				return s.ready.NATSURL, nil
			case <-starting.Done():
				return "", context.Cause(starting)
			}
		},
		Ready:    func(gateway string) error { return s.announce(serving, cmd, gateway) },
		HTTPFlag: "gateway",
		Shared:   &s.sharedGateway,
		Brought:  s.Brought,
		Open:     s.service.At(enroll.PortGateway), // People log in with the URL of the gateway, too.
	})
	stopServing()
	s.wg.Wait()
	if errors.As(failure, new(*daemon.ListenError)) {
		return cli.Errorf(cli.Failed, "is a server running already? for the flags that choose other ports, see: tandem server --help", "%w", failure)
	}
	if errors.Is(err, errRegistrarEnded) {
		return failure
	}
	return errors.Join(err, failure)
}

var errRegistrarEnded = errors.New("the registrar has ended")

// check completes the flags, and returns an error for those that cannot work.
func (s *server) check(cmd *cobra.Command) (err error) {
	if s.Database, err = s.database.Address(); err != nil {
		return err
	}
	if s.dir, err = s.state.path(); err != nil {
		return err
	}
	previous := s.previous()
	s.Name = cmp.Or(s.Name, previous.Name, hostName(), "server")
	if err := usererr.CheckNames("--name", s.Name, identity.DefaultRealm); err != nil {
		return err
	}
	if err := registrar.CheckQueueFlag(&s.Config); err != nil {
		return err
	}
	if err := registrar.CheckDashboardFlag(&s.Config); err != nil {
		return err
	}
	if err := registrar.CheckLeaseFlag(&s.Config); err != nil {
		return err
	}
	if s.Brought, err = s.certificate.open(); err != nil {
		return err
	}
	s.Keys = enroll.KeysIn(s.dir)
	s.StateDir = s.dir
	s.mount()
	s.Abort = cli.Abort(cmd.Context())
	for flag, addr := range map[string]string{"http": s.HTTP, "gateway": s.gateway, "nats-listen": s.NATSListen, "gossip": s.Gossip, "ring": s.Ring} {
		if err := usererr.CheckBind(flag, addr, s.Keys, false); err != nil {
			return err
		}
	}
	if host, _, _ := net.SplitHostPort(s.HTTP); s.Advertise == "" && enroll.IsHost(host) { // CheckBind has seen the port.
		s.Advertise = host
	}
	if s.Advertise = cmp.Or(s.Advertise, defaultHost(previous.Host, enroll.OwnAddresses())); !enroll.IsHost(s.Advertise) {
		return cli.Errorf(cli.Usage, "give it without a port, like a.example or 10.0.0.1", "--advertise %q: not the name or address of a machine", s.Advertise)
	}
	// A node must know the address at which it accepts direct connections.
	if direct := cmd.Flags().Lookup("direct").Value; strings.HasPrefix(direct.String(), ":") {
		own := enroll.OwnAddresses()
		host := defaultHost("", own)
		if slices.ContainsFunc(own, func(ip netip.Addr) bool { return ip.String() == s.Advertise }) {
			host = s.Advertise
		}
		addr := net.JoinHostPort(host, direct.String()[1:])
		if err := errors.Join(direct.Set(addr), cli.SetDefault(cmd, "direct", addr)); err != nil {
			return err
		}
	}
	if s.Voters < 0 || s.Voters > lease.MaxVoters {
		return cli.Errorf(cli.Usage, "give the number of servers in the cluster, like --voters 3", "--voters is %d: want 1 to %d", s.Voters, lease.MaxVoters)
	}
	if s.join != "" {
		addrs, err := parseServer(s.join)
		if err != nil {
			return err
		}
		s.join = addrs[0] // Servers reach each other without a proxy.
	}
	if s.token, err = s.flags.read(cmd); err != nil {
		return err
	}
	return s.checkFleet()
}

// mount gives the port of the API the routes for machines and, with --one-port, those of the other parts.
func (s *server) mount() {
	if !s.hasOnePort {
		s.Enrolling = s.service.At(enroll.PortAPI)
		return
	}
	s.Enrolling = s.service.At(enroll.PortAll)
	s.Beside = []web.Mount{
		web.Below(enroll.PathGateway, &s.sharedGateway),
		{Path: "/mcp", Handler: &s.sharedGateway},
		{Path: enroll.PathNATS, Handler: &s.sharedNATS},
		{Path: enroll.PathNode, Handler: &s.sharedNode},
	}
}

// announce makes the server known to machines, other servers and the user, when all of its parts run.
func (s *server) announce(ctx context.Context, cmd *cobra.Command, gateway string) error {
	self := enroll.Server{
		Name: s.Name, Host: s.Advertise, API: portOf(s.ready.HTTPURL), Gateway: portOf(gateway),
		NATS: portOf(s.ready.NATSURL), Route: portOf(s.ready.NATSRoute), Gossip: portOf(s.ready.GossipAddr), HasOnePort: s.hasOnePort,
	}
	if err := s.service.Announce(self); err != nil {
		return fmt.Errorf("announce the server: %w", err)
	}
	s.wg.Go(func() { s.service.Keep(ctx) })
	s.keepFleet(ctx)
	return s.printBanner(cmd.OutOrStdout(), self)
}

// portOf returns the port at the end of an address that a listener has reported.
func portOf(addr string) int {
	port, _ := strconv.Atoi(addr[strings.LastIndexByte(addr, ':')+1:])
	return port
}
