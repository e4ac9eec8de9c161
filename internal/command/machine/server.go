package machine

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/node"
	"github.com/tandem-actors/tandem/internal/command/registrar"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/node/server"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// serverFlags are the flags of server.
type serverFlags struct {
	server.Config
	node     *node.Launcher
	state    *stateFlag
	flags    *tokenFlags
	secret   *secretFlag
	database *registrar.DatabaseFlags
	origin   server.Origin
}

func serverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run the server of a cluster until Ctrl-C",
		Long: `Run a registrar and a gateway in one process. At its first start, the server makes the
keys and certificates of a new cluster. On a terminal, it prints the commands with which
machines join it and people log in. Into a log it prints no token: get one from
"tandem token". All connections are authenticated and encrypted.

The port 8400 is enough for people and for machines, also behind a proxy.
With --join, this becomes a second or third server of a cluster. Run one, or three.

Signals and further settings are those of "tandem start".`,
		Example: `  tandem server
  tandem server --advertise a.example
  tandem server --join a.example --token server~…`,
		Args: cli.Args(),
	}
	s := &serverFlags{Config: server.Defaults(), state: addState(cmd, "server"), flags: addToken(cmd, joinTokenVar)}
	s.secret = addSecret(cmd)
	r := &s.Registrar
	flags := cmd.Flags()
	flags.StringVar(&s.Join, "join", "", "`SERVER` of the cluster to join at the first start; it needs a token from \"tandem token server\"")
	flags.StringVar(&r.Name, "name", "", "name of this server (default: the one that it had, else the host's name)")
	flags.StringVar(&r.Advertise, "advertise", "", "name or `address` at which other machines reach this one (default: its first address)")
	flags.StringVar(&r.HTTP, "http", r.HTTP, "host:port of the API and the dashboard")
	flags.StringVar(&r.PlainHTTP, "plain-http", "", "host:port that serves the same as --http without TLS, for a proxy that ends TLS; let nobody else reach it")
	flags.StringVar(&s.Gateway, "gateway", s.Gateway, "host:port of the gateway")
	flags.StringVar(&r.NATSListen, "nats-listen", r.NATSListen, "host:port of the NATS server")
	flags.BoolVar(&s.HasOnePort, "one-port", s.HasOnePort, "also serve the gateway and NATS at the port of --http")
	flags.IntVar(&r.NATSClusterPort, "nats-cluster-port", r.NATSClusterPort, "port for the NATS of other servers")
	flags.StringVar(&r.Gossip, "gossip", r.Gossip, "host:port for gossip with other servers, TCP and UDP")
	flags.StringVar(&r.Ring, "ring", r.Ring, "host:port for the gossip that detects dead servers, TCP and UDP")
	flags.IntVar(&r.Voters, "voters", 0, "how many servers the cluster has; a new, lower number removes the stopped ones; with a secret, also $TANDEM_VOTERS (default: those that have joined)")
	flags.StringSliceVar(&s.Forget, "forget", nil, "`names` of servers that have stopped for good, to remove them from the cluster")
	flags.BoolVar(&r.Actions, "dashboard-actions", false, "let users of the dashboard cancel and kill work, pause batches and run failures again, if their token allows it")
	flags.StringVar(&s.TLSCert, "tls-cert", "", "`file` with your own certificate and its intermediates, for browsers and curl; it is read again when it changes")
	flags.StringVar(&s.TLSKey, "tls-key", "", "`file` with the key of --tls-cert")
	registrar.AddLinkFlags(cmd, r)
	registrar.AddLeaseFlag(cmd, r)
	registrar.AddHistoryFlags(cmd, r)
	s.database = registrar.AddDatabaseFlags(cmd)
	registrar.AddQueueFlag(cmd, r)
	s.node = node.AddFlags(cmd, server.NodeDefaults())
	s.node.Role = node.Server
	cli.GroupFlags(cmd,
		cli.FlagGroup{Title: "Flags", Flags: []string{"advertise", "name", "state-dir", "secret-file", "join", "token", "token-file", "voters", "forget", "pool", "config"}},
		cli.FlagGroup{Title: "Ports", Flags: []string{"http", "plain-http", "one-port", "tls-cert", "tls-key", "gateway", "nats-listen", "direct", "nats-cluster-port", "gossip", "ring"}},
		addFleetFlags(cmd, &s.Fleet))
	cmd.RunE = s.run
	return cmd
}

// addFleetFlags adds the flags for f to cmd, and returns their group.
func addFleetFlags(cmd *cobra.Command, f *server.Fleet) cli.FlagGroup {
	flags := cmd.Flags()
	flags.StringVar(&f.KeysFrom, "keys-from", "", "`directory` with the cluster's node, registrar, tokens, owners (optional), ca.crt and ca.key; the server follows changes of the first four")
	flags.StringVar(&f.Peers, "peers", "", "`addresses` of all copies with the secret, like a:8400,b:8400,c:8400; or one name for all, which needs --voters, and the secret or --keys-from; also $TANDEM_PEERS")
	flags.StringVar(&f.Front, "front", "", "`SERVER` address of a load balancer before all servers; machines and people learn only that")
	flags.StringSliceVar(&f.Names, "certificate-names", nil, "further `names` for the certificate of this server")
	return cli.FlagGroup{Title: "Flags for Kubernetes and load balancers", Flags: []string{"keys-from", "peers", "front", "certificate-names"}}
}

func (s *serverFlags) run(cmd *cobra.Command, _ []string) error {
	if err := s.check(cmd); err != nil {
		return err
	}
	_, err := enroll.Open(s.StateDir)
	makesKeys := errors.Is(err, enroll.ErrNoState) && s.Join+s.Fleet.KeysFrom == "" && len(s.Secret) == 0
	savesLogin := makesKeys && logging.MayShowSecrets(cmd.OutOrStdout())
	s.Ready = func(self enroll.Server, state *enroll.State) error {
		return s.printBanner(cmd.OutOrStdout(), self, state)
	}
	srv, err := server.Open(s.Config)
	if err != nil {
		return err
	}
	defer srv.Close()
	if s.origin, err = srv.Identify(cmd.Context()); err != nil {
		return err
	}
	hideSecrets(cmd, s.node, s.StateDir) // That of a copy without state may have the keys from before its move.
	srv.Configure(&s.node.Config)
	s.node.FixCluster()
	s.node.Fix("name", "http", "ring")
	return s.node.Run(cmd.Context(), cmd.ErrOrStderr(), func(ctx context.Context, cfg runner.Config) error {
		if savesLogin && len(cfg.Pools) > 0 {
			// Workers start before the login is saved, and only a file that exists is hidden by Landlock.
			_ = logins.Update(func(*logins.Saved) error { return nil }) // The banner reports the failure to save.
		}
		return srv.Run(ctx, cfg)
	})
}

// check completes the flags, and returns an error for those that cannot work.
func (s *serverFlags) check(cmd *cobra.Command) (err error) {
	if s.Registrar.Database, err = s.database.Address(); err != nil {
		return err
	}
	if s.Secret, err = s.secret.read(); err != nil {
		return err
	}
	if s.StateDir, err = s.state.path(); err != nil && !s.IsStateless() { // A container may have no home.
		return err
	}
	if err := registrar.CheckQueueFlag(&s.Registrar); err != nil {
		return err
	}
	if err := registrar.CheckDashboardFlag(&s.Registrar); err != nil {
		return err
	}
	if err := registrar.CheckLeaseFlag(&s.Registrar); err != nil {
		return err
	}
	if s.Token, err = s.flags.read(cmd); err != nil {
		return err
	}
	if err := s.readPeersEnv(); err != nil {
		return err
	}
	return s.Complete()
}

// readPeersEnv gives a copy with a secret the peers and their number from the environment, unless flags have them.
func (s *serverFlags) readPeersEnv() error {
	if len(s.Secret) == 0 {
		return nil
	}
	peers, voters, err := server.PeersFromEnv()
	s.Fleet.Peers, s.Registrar.Voters = cmp.Or(s.Fleet.Peers, peers), cmp.Or(s.Registrar.Voters, voters)
	return err
}
