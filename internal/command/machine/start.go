package machine

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/usererr"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/node"
	"github.com/tandem-actors/tandem/internal/command/saved"
	"github.com/tandem-actors/tandem/internal/enroll"
)

// systemJoinState is the state directory of join under systemd.
const systemJoinState = "/var/lib/tandem/join"

const hintNoCluster = "start one on this machine with: tandem local; or add --join SERVER --token TOKEN, which a server prints with: tandem token join"

// A starter holds the flags of start.
type starter struct {
	joiner
	join, nats string
	apps       []string
}

func startCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "start [MODULE:APP...]",
		Short: "Run a node with Python apps or pools until Ctrl-C",
		Long: `Run a node with one pool for each Python app, and the pools of --pool and the settings
file. MODULE is a module or a file, and :APP may be left out. All gateways offer the tools
of the apps to agents. With --http, this node is a gateway, which /openapi.json describes.

It takes the first of these clusters:

  1. that of --join or --nats, of $TANDEM_CLUSTER, or of the settings file
  2. that of "tandem local", while that command runs
  3. the one at the default port of this machine, if --keys, --nats-creds, --realm,
     --insecure, $TANDEM_KEYS or $TANDEM_NATS_CREDS is given
  4. the one that this machine has joined, by "tandem join" or by this command
  5. that of "tandem server" on this machine
  6. without MODULE:APP, the one at the default port of this machine

With --reload, saving a file of an app loads the new code, and calls wait for that.
Otherwise only SIGUSR2 imports the apps again. If the new code has an error, the command
prints it, and the old code stays.

` + node.SettingsHelp,
		Example: `  tandem start images:app
  tandem start images.py --workers 4
  tandem start images:app --join a.example --token join~…
  tandem start --pool gzip=gzip`,
		Args: cobra.ArbitraryArgs,
	}
	s := new(starter)
	s.state = addState(cmd, "join")
	cmd.Flag("state-dir").Usage = "`directory` with this machine's keys and state; without a server, for this node alone, which notes its runs there; also $" + stateVar + " (default: below ~/.local/state/tandem)"
	s.flags = addToken(cmd, joinTokenVar)
	s.hide = addHide(cmd, s.flags)
	cmd.Flags().StringVar(&s.join, "join", "", "`SERVER` of the cluster, with a token the first time")
	cmd.Flags().StringVar(&s.nats, "nats", "", "`URL` of NATS, for a cluster without a server; also $TANDEM_CLUSTER")
	s.usageHint = "usage: tandem start MODULE:APP --join SERVER --token TOKEN"
	s.node = node.EmbedApps(cmd)
	cli.GroupFlags(cmd,
		cli.FlagGroup{Title: "Flags", Flags: []string{"reload", "workers", "concurrency", "python", "pool", "config", "join", "token", "token-file", "name", "state-dir"}},
		cli.FlagGroup{Title: "A cluster without a server", Flags: []string{"nats", "keys", "nats-creds", "realm", "insecure"}})
	cmd.RunE = s.run
	return cmd
}

// serveCommand returns the earlier form of start, which needs an app.
func serveCommand() *cobra.Command {
	cmd := startCommand()
	cmd.Use = "serve MODULE:APP..."
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cli.Errorf(cli.Usage, "run a Python app with: tandem start images:app; or the server of a cluster with: tandem server", "missing MODULE:APP")
		}
		return nil
	}
	return cmd
}

// run runs the node in the cluster that a flag, a variable or the settings file names, or else in one that it finds.
// --join also takes the URL of NATS, as it did before there was --nats.
func (s *starter) run(cmd *cobra.Command, args []string) (err error) {
	s.apps = args
	s.name = hostName()
	if s.token, err = s.flags.read(cmd); err != nil {
		return err
	}
	if err := errors.Join(s.node.SetApps(args), cli.SetDefault(cmd, "name", generatedName())); err != nil {
		return err
	}
	isURL := strings.Contains(s.join, "://") && !strings.HasPrefix(s.join, "https://")
	switch {
	case cmd.Flags().Changed("nats") && (s.join != "" || s.token != ""):
		return cli.Errorf(cli.Usage, "for the cluster of a server, leave out --nats", "--nats takes neither --join nor a token")
	case cmd.Flags().Changed("nats"):
		return s.runPlain(cmd, nil)
	case cmd.Flags().Changed("join") && s.join == "":
		return cli.Errorf(cli.Usage, "give the address of a server, or leave it out", "--join: empty")
	case isURL && s.token != "":
		return cli.Errorf(cli.Usage, "with a token, give the address of a server, like a.example", "--join is the URL of a NATS server, which takes no token")
	case isURL:
		return s.runPlain(cmd, nil)
	case s.join != "" || s.token != "":
		return s.runJoining(cmd)
	case s.node.NamesCluster():
		return s.runPlain(cmd, nil)
	}
	return s.runFound(cmd)
}

// generatedName returns the default name of the node. It has the process id, because a machine may run several nodes.
func generatedName() string { return strings.TrimPrefix(hostName()+"-"+strconv.Itoa(os.Getpid()), "-") }

// runFound runs the node if nothing names a cluster. It looks for one on this machine, in the order that the help gives.
func (s *starter) runFound(cmd *cobra.Command) error {
	if !s.namesMachine() {
		local, ok, err := saved.RunningLocal()
		if err != nil {
			return err
		}
		if ok {
			return s.runPlain(cmd, map[string]string{"join": local.NATS, "realm": local.Realm, "keys": cmp.Or(local.Keys, os.Getenv("TANDEM_KEYS"))})
		}
	}
	if s.node.HasAccess() { // These settings are for the default address.
		return s.runPlain(cmd, nil)
	}
	dirs, err := s.stateDirs()
	if err != nil {
		return err
	}
	for _, s.dir = range dirs {
		switch _, err := enroll.OpenMember(s.dir); {
		case errors.Is(err, enroll.ErrNoState):
		case err == nil:
			if err := s.hide.apply(wholeOf(s.dir)); err != nil {
				return err
			}
			return s.runMember(cmd.Context(), s.hosting(cmd))
		case enroll.IsServer(s.dir):
			return s.runAtServer(cmd)
		default:
			return usererr.ExplainKeys(err)
		}
	}
	if len(s.apps) == 0 {
		switch err := s.runPlain(cmd, nil); {
		case errors.As(err, new(*tls.CertificateVerificationError)):
			const hint = "add --join SERVER --token TOKEN, which a server prints with: tandem token join; or give --keys"
			return cli.Errorf(cli.Unreachable, hint, "the cluster on this machine needs keys: %w", err)
		case !errors.As(err, new(*node.NoClusterError)), !errors.Is(err, context.DeadlineExceeded):
			return err
		}
	}
	return cli.Errorf(cli.Unreachable, hintNoCluster, "no cluster is named, none runs on this machine, and this machine has joined none")
}

// namesMachine reports whether --state-dir chooses the cluster. For a node without apps, it does so only if the
// directory has keys. Otherwise it only says where the node notes its runs.
func (s *starter) namesMachine() bool {
	_, err := os.Stat(enroll.KeysIn(s.state.value))
	return s.state.value != "" && (len(s.apps) > 0 || err == nil)
}

// stateDirs returns the directories that may have the keys of a cluster, in the order of preference.
func (s *starter) stateDirs() ([]string, error) {
	joined, err := s.state.path()
	if err != nil || s.state.value != "" {
		return []string{joined}, err
	}
	server, err := (&stateFlag{role: "server"}).path()
	dirs := []string{findOwnDir(joined, hostName()), joined, server}
	for _, dir := range []string{systemJoinState, systemState} {
		if _, err := os.Stat(enroll.KeysIn(dir)); err == nil { // Other users cannot look into it.
			dirs = append(dirs, dir)
		}
	}
	return dirs, err
}

// runPlain runs the node as node run does, with these defaults for its flags.
func (s *starter) runPlain(cmd *cobra.Command, defaults map[string]string) error {
	if err := s.hide.refuse(); err != nil {
		return err
	}
	flags := map[string]string{}
	for _, flag := range []string{"join", "state-dir"} {
		if cmd.Flags().Changed(flag) {
			flags[flag] = cmd.Flags().Lookup(flag).Value.String()
		}
	}
	if cmd.Flags().Changed("nats") {
		flags["join"] = s.nats
	}
	return s.node.RunPlain(cmd.Context(), defaults, node.Hosting{
		Flags:         flags,
		GeneratedName: generatedName(),
		Connect: func(_ context.Context, log *slog.Logger) (string, error) {
			s.log = log
			return "", nil
		},
		Ready: func(string) error { return s.logServing(s.node.Cluster()) },
	})
}

// runJoining runs the node in the cluster of the server in --join, or in that of the token.
func (s *starter) runJoining(cmd *cobra.Command) (err error) {
	if s.node.HasAccessFlags() {
		const hint = "a server gives this machine its keys; to use your own, give --nats a URL, like nats://a.example:4222"
		return cli.Errorf(cli.Usage, hint, "--keys, --realm, --nats-creds and --insecure do not apply to the cluster of a server")
	}
	if s.join != "" {
		if s.addrs, err = parseServer(s.join); err != nil {
			return err
		}
	}
	if s.dir, err = s.state.path(); err != nil {
		return err
	}
	if err := s.hide.apply(s.dir); err != nil {
		return err
	}
	if s.state.value == "" {
		own, err := ownDir(s.dir, hostName())
		if err != nil {
			return err
		}
		s.preferOwnKeys(own)
	}
	return s.runMember(cmd.Context(), s.hosting(cmd))
}

// runAtServer runs the node in the cluster of the server whose state directory s has.
func (s *starter) runAtServer(cmd *cobra.Command) error {
	state, err := enroll.Open(s.dir)
	if err != nil {
		return usererr.ExplainKeys(err)
	}
	self, err := state.Self()
	if err != nil {
		return cli.Errorf(cli.Unreachable, "start it with: tandem server", "the server of this machine has not started yet: %w", err)
	}
	if err := s.hide.apply(s.dir); err != nil {
		return err
	}
	url := "tls://" + self.At(self.NATS)
	h := s.hosting(cmd)
	h.Keys = enroll.KeysIn(s.dir)
	h.Explain = explainNATS
	h.Ready = func(string) error { return s.logServing(url) }
	h.Connect = func(ctx context.Context, log *slog.Logger) (string, error) {
		s.log = log
		if err := enroll.CheckPort(ctx, self.At(self.NATS), "the server of this machine"); err != nil {
			log.Warn("waiting for a server", slog.String("url", url), slog.String("error", err.Error()))
		}
		return url, nil
	}
	return s.node.Run(cmd.Context(), h)
}

// hosting gives cmd the defaults of join, and returns what a node in the cluster of a server needs. It has no state
// directory, which is for one node alone, and notes its runs below that of the machine.
func (s *starter) hosting(cmd *cobra.Command) node.Hosting {
	_ = cli.SetDefault(cmd, "ring", "") // The values are valid.
	_ = cli.SetDefault(cmd, "join-timeout", serverTimeout)
	return node.Hosting{SharedDir: filepath.Join(wholeOf(s.dir), "serve"), Ready: func(string) error { return s.logServing(s.urls) }}
}

func (s *starter) logServing(url string) error {
	if len(s.node.Apps()) == 0 {
		return nil
	}
	// Log: The `apps` of `tandem start` take work from the cluster at `url`.
	s.log.Info("serving apps", slog.String("apps", strings.Join(s.node.Apps(), " ")), slog.String("url", address.Hide(url)))
	return nil
}
