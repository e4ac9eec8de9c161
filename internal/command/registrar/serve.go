package registrar

import (
	"context"
	"errors"
	"io"
	"iter"
	"log/slog"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
	"github.com/tandem-actors/tandem/internal/process/memlimit"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/user/usererr"
	"github.com/tandem-actors/tandem/transport"
)

// A server holds the flags of serve.
type server struct {
	daemon.Config
	database  *DatabaseFlags
	insecure  bool
	readyFile readyFile
	level     slog.Level
	out       *cli.Output
}

func startCommand() *cobra.Command {
	s := new(server)
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Run a registrar until Ctrl-C",
		Long: `Run a registrar. It keeps track of the actors and nodes of a cluster, in memory,
and shares what it knows with the registrars that --peers names. It also runs a
NATS server, unless --nats names one.

It keeps a history of runs and cancels, which registrars copy from each other.
The history holds the queue, and outlasts a restart. Without --state-dir, it is
below ~/.local/state/tandem/registrars, where a registrar finds it again by its
host, name, realm, key directory and NATS address. With --database, all
registrars keep the history and the queue in PostgreSQL instead.

When the registrar is ready, it prints its addresses on standard output, with -o
json on one line. Its HTTP address shows a dashboard in a browser.

SIGINT, SIGTERM or SIGHUP stops the registrar in order; a second signal stops it
at once.`,
		Example: `  tandem registrar start
  tandem registrar start --http 127.0.0.1:8401 --gossip 127.0.0.1:7947 --nats nats://127.0.0.1:4222 --peers 127.0.0.1:7946`,
	}
	flags := cmd.Flags()
	flags.StringVar(&s.Name, "name", "", "name of this registrar (default: the host's name)")
	flags.StringVar(&s.Realm, "realm", identity.DefaultRealm, "name of the cluster; clusters with different names can share a NATS server")
	flags.StringVar(&s.HTTP, "http", "127.0.0.1:8400", "host:port of the HTTP API; port 0 picks a free port")
	flags.StringVar(&s.NATS, "nats", "", "URL of a NATS server to use instead of the built-in one")
	flags.StringVar(&s.NATSListen, "nats-listen", "127.0.0.1:4222", "host:port of the built-in NATS server")
	flags.IntVar(&s.NATSClusterPort, "nats-cluster-port", 0, "port where the built-in NATS server accepts those of other registrars (default: a free port)")
	flags.StringSliceVar(&s.NATSRoutes, "nats-routes", nil, "nats://host:port of other NATS servers to link to, which gossip does not find")
	flags.StringVar(&s.Gossip, "gossip", "127.0.0.1:7946", "host:port for gossip with other registrars, TCP and UDP")
	flags.StringVar(&s.Ring, "ring", "", "host:port for the membership of all processes, TCP and UDP (default: a free port on the host of --gossip)")
	flags.StringVar(&s.Advertise, "advertise", "", "host name or address where others reach this registrar (default: from --gossip)")
	flags.StringVar(&s.StateDir, "state-dir", "", "directory for this registrar alone, where it keeps the history and remembers the other registrars and dead nodes (default: only the history, below ~/.local/state/tandem/registrars)")
	AddHistoryFlags(cmd, &s.Config)
	s.database = AddDatabaseFlags(cmd)
	AddQueueFlag(cmd, &s.Config)
	flags.StringSliceVar(&s.Join, "peers", nil, "host:port of the gossip of other registrars")
	flags.IntVar(&s.Voters, "voters", 0, "how many registrars the cluster has; a majority of them grants the names of singletons and entities; also $TANDEM_VOTERS (default: 1 while this one is alone)")
	AddLeaseFlag(cmd, &s.Config)
	flags.BoolVar(&s.Actions, "dashboard-actions", false, "let users of the dashboard cancel and kill work, pause batches and run failures again; without keys, only from this host; for the API, only the scope of a token decides")
	AddLinkFlags(cmd, &s.Config)
	flags.BoolVar(&s.insecure, "insecure", false, "allow addresses other than loopback without keys; anyone who can connect can do everything")
	cli.AddOtherUsers(flags)
	cli.AddKeys(cmd.Flags(), &s.Keys)
	cli.AddCredentials(cmd.Flags(), &s.Credentials)
	flags.StringVar(&s.readyFile.path, "ready-file", "", "file where the registrar writes its addresses, as JSON, when it is ready, and which it removes when it stops")
	flags.TextVar(&s.level, "log-level", slog.LevelInfo, "debug, info, warn or error; the log goes to standard error")
	s.out = cli.AddOutput(cmd)
	cmd.RunE = s.run
	return cmd
}

func (s *server) run(cmd *cobra.Command, _ []string) error {
	s.Handover = usertext.Env(handoverVar)
	handoverAddr := usertext.Env(handoverServerVar)
	if handoverAddr != "" {
		s.HTTP = handoverAddr
		s.Keys = usertext.Env(handoverKeysVar)
	}
	if err := s.check(cmd); err != nil {
		return err
	}
	memlimit.Apply()
	ctx := cmd.Context()
	s.Logger = logging.New(cmd.ErrOrStderr(), s.level)
	shutdown, err := otelsetup.Start(ctx, "registrar", s.Logger)
	if err != nil {
		return cli.Errorf(cli.Usage, "the OTEL_ environment variables say where telemetry goes", "%w", err)
	}
	defer shutdown(ctx)
	s.Logger = otelsetup.Logger(s.Logger)
	s.Version = cli.ReadVersion().Version
	s.Abort = cli.Abort(ctx)
	if handoverAddr != "" {
		return daemon.Explain(daemon.ServeHandover(ctx, s.Config), s.Config)
	}
	if err := s.findUserKey(accountHome()); err != nil {
		return err
	}
	s.StateRoots = daemon.DefaultStateRoots()
	s.Meters = otelsetup.RegistrarMeters()
	s.Ready = func(r daemon.Ready) error { return s.announce(cmd.OutOrStdout(), r) }
	err = errors.Join(daemon.Explain(daemon.Registrar(ctx, s.Config), s.Config), s.readyFile.remove())
	if err == nil && ctx.Err() != nil {
		// Log: The registrar has shut down cleanly.
		s.Logger.Info("registrar stopped", slog.Any("cause", context.Cause(ctx)))
	}
	return err
}

// check returns an error for flags that cannot work, before anything starts.
func (s *server) check(cmd *cobra.Command) (err error) {
	if s.Database, err = s.database.Address(); err != nil {
		return err
	}
	if err := usererr.CheckNames("--name", s.Name, s.Realm); err != nil {
		return err
	}
	if err := CheckQueueFlag(&s.Config); err != nil {
		return err
	}
	if err := CheckDashboardFlag(&s.Config); err != nil {
		return err
	}
	if text := usertext.Env("TANDEM_VOTERS"); text != "" && !cmd.Flags().Changed("voters") {
		if cmd.Flags().Set("voters", text) != nil {
			return cli.Errorf(cli.Usage, "give the number of registrars in the cluster, like 3", "$TANDEM_VOTERS is %q: not a number", text)
		}
	}
	if s.Voters < 0 || s.Voters > lease.MaxVoters {
		return cli.Errorf(cli.Usage, "give the number of registrars in the cluster, like --voters 3", "--voters is %d: want 1 to %d", s.Voters, lease.MaxVoters)
	}
	if err := CheckLeaseFlag(&s.Config); err != nil {
		return err
	}
	binds := map[string]string{"http": s.HTTP, "gossip": s.Gossip, "nats-listen": s.NATSListen}
	if s.NATS != "" {
		for _, flag := range []string{"nats-listen", "nats-cluster-port", "nats-routes"} {
			if cmd.Flags().Changed(flag) {
				return cli.Errorf(cli.Usage, "this flag is for the built-in NATS server, which --nats replaces", "--nats excludes --%s", flag)
			}
		}
		if err := transport.CheckURL(s.NATS); err != nil {
			return cli.Errorf(cli.Usage, "give the URL of a NATS server, like --nats nats://127.0.0.1:4222, or leave out --nats to use the built-in one", "--nats: %w", err)
		}
		delete(binds, "nats-listen")
	}
	if s.Ring != "" {
		binds["ring"] = s.Ring
	}
	for _, flag := range []string{"http", "nats-listen", "gossip", "ring"} {
		if addr, ok := binds[flag]; ok {
			if err := usererr.CheckBind(flag, addr, s.Keys, s.insecure); err != nil {
				return err
			}
		}
	}
	if err := cli.CheckRoutes("nats-routes", s.NATSRoutes); err != nil {
		return err
	}
	if err := cli.CheckPeers(cli.TypedAs(cmd.Flags(), "peers"), s.Join); err != nil {
		return err
	}
	if s.Keys == "" && !s.insecure {
		if s.OwnUserOnly, err = cli.IsOwnUserOnly(cmd.Flags(), cmd.ErrOrStderr()); err != nil {
			return err
		}
	}
	return s.readyFile.check()
}

// announce prints the addresses of the registrar and writes the ready file.
func (s *server) announce(w io.Writer, r daemon.Ready) error {
	if err := s.out.Next(w, ready{cli.API, r}); err != nil {
		return err
	}
	return s.readyFile.write(r)
}

// ready is what serve prints when the registrar is ready.
type ready struct {
	API string `json:"api"`
	daemon.Ready
}

// Table lists the addresses, one per line.
func (r ready) Table() cli.Table {
	t := cli.Table{Rows: [][]string{
		{"registrar", r.Name + ", names in memory, pid " + strconv.Itoa(r.PID)},
		{"http", r.HTTPURL},
		{"nats", r.NATSURL},
		{"gossip", r.GossipAddr},
		{"membership", r.RingAddr},
	}}
	if r.NATSRoute != "" {
		t.Rows = append(t.Rows, []string{"nats route", r.NATSRoute})
	}
	return t
}

// Names returns the name of the registrar.
func (r ready) Names() iter.Seq[string] { return cli.One(r.Name) }

// AddLeaseFlag gives cmd the flag --max-lease. [CheckLeaseFlag] checks it.
func AddLeaseFlag(cmd *cobra.Command, cfg *daemon.Config) {
	cmd.Flags().DurationVar(&cfg.MaxLease, "max-lease", lease.Default, "longest lease on the name of a singleton or an entity; after its start, the registrar grants no new name for this long plus 3s")
}

// CheckLeaseFlag returns a usage error if the longest lease in cfg is out of range.
func CheckLeaseFlag(cfg *daemon.Config) error {
	if cfg.MaxLease < lease.Default || cfg.MaxLease > lease.Max {
		return cli.Errorf(cli.Usage, "nodes can ask for a shorter lease without this flag", "--max-lease is %v: want %v to %v", cfg.MaxLease, lease.Default, lease.Max)
	}
	return nil
}
