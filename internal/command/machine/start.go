package machine

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/node"
	"github.com/tandem-actors/tandem/internal/command/saved"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/enroll/membership"
	"github.com/tandem-actors/tandem/internal/node/joiner"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/user/logins"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

const hintNoCluster = "start one on this machine with: tandem local; or add --join SERVER --token TOKEN, which a server prints with: tandem token join"

// A starter holds the flags of start.
type starter struct {
	joinFlags
	join, nats string
	token      string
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
  2. that of "tandem local", while that command runs; if several run,
     $TANDEM_GATEWAY or $REGISTRAR_ADDR chooses one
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
	s.ephemeral.add(cmd, "this machine")
	cmd.Flags().StringVar(&s.join, "join", "", "`SERVER` of the cluster, with a token the first time")
	cmd.Flags().StringVar(&s.nats, "nats", "", "`URL` of NATS, for a cluster without a server; also $TANDEM_CLUSTER")
	s.node = node.AddStartFlags(cmd)
	s.node.Role = node.Machine
	cli.GroupFlags(cmd,
		cli.FlagGroup{Title: "Flags", Flags: []string{"reload", "workers", "concurrency", "python", "pool", "config", "join", "token", "token-file", "name", "state-dir"}},
		cli.FlagGroup{Title: "A cluster without a server", Flags: []string{"nats", "keys", "nats-creds", "realm", "insecure", cli.OtherUsersFlag}})
	cmd.RunE = s.run
	return cmd
}

// run runs the node in the cluster that a flag, a variable or the settings file names, or else in one that it finds.
func (s *starter) run(cmd *cobra.Command, args []string) (err error) {
	s.apps = args
	if s.token, err = s.flags.read(cmd); err != nil {
		return err
	}
	s.node.AddApps(args)
	if !cmd.Flags().Changed("name") {
		s.node.Name = generatedName()
	}
	isURL := strings.Contains(s.join, "://") && !strings.HasPrefix(s.join, "https://")
	switch {
	case cmd.Flags().Changed("nats") && (s.join != "" || s.token != ""):
		return cli.Errorf(cli.Usage, "for the cluster of a server, leave out --nats", "--nats takes neither --join nor a token")
	case cmd.Flags().Changed("nats"):
		return s.runPlain(cmd)
	case cmd.Flags().Changed("join") && s.join == "":
		return cli.Errorf(cli.Usage, "give the address of a server, or leave it out", "--join: empty")
	case isURL:
		return cli.Errorf(cli.Usage, "give the address of a server, like a.example; or give the URL of NATS to --nats", "--join: not the address of a server")
	case s.join != "" || s.token != "":
		return s.runJoining(cmd)
	case s.node.NamesCluster():
		if local, ok := saved.NamedLocal(); ok && usertext.Env("TANDEM_CLUSTER") != "" {
			return s.runLocal(cmd, local)
		}
		return s.runPlain(cmd)
	}
	return s.runFound(cmd)
}

// generatedName returns the default name of the node. It has the process id, because a machine may run several nodes.
func generatedName() string {
	return strings.TrimPrefix(enroll.HostName()+"-"+strconv.Itoa(os.Getpid()), "-")
}

// runFound runs the node if nothing names a cluster. It looks for one on this machine, in the order that the help gives.
func (s *starter) runFound(cmd *cobra.Command) error {
	if !s.namesMachine() {
		if local, ok := saved.NamedLocal(); ok {
			return s.runLocal(cmd, local)
		}
		local, ok, err := logins.RunningLocal()
		if err != nil {
			return err
		}
		if ok {
			if others := saved.AddressVars(); len(others) > 0 {
				const warning = "warning: this node joins the local cluster at %s, but other commands follow $%s; to join another cluster, give --join\n"
				fmt.Fprintf(cmd.ErrOrStderr(), warning, local.NATS, strings.Join(others, " and $"))
			}
			return s.runLocal(cmd, local)
		}
	}
	if s.node.HasAccessFlags() || s.node.Keys != "" || s.node.Credentials != "" { // These settings are for the default address.
		return s.runPlain(cmd)
	}
	dirs, err := s.stateDirs()
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		_, err := enroll.OpenMember(dir)
		if errors.Is(err, enroll.ErrNoState) {
			continue
		}
		switch {
		case err == nil:
			return s.runMember(cmd, joiner.Config{StateDir: dir})
		case enroll.IsServer(dir):
			return s.runAtServer(cmd, dir)
		default:
			return usererr.ExplainKeys(err)
		}
	}
	if len(s.apps) == 0 {
		switch err := s.runPlain(cmd); {
		case errors.As(err, new(*tls.CertificateVerificationError)):
			const hint = "add --join SERVER --token TOKEN, which a server prints with: tandem token join; or give --keys"
			return cli.Errorf(cli.Unreachable, hint, "the cluster on this machine needs keys: %w", err)
		case !errors.As(err, new(*runner.NoClusterError)), !errors.Is(err, context.DeadlineExceeded):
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
	if s.state.value == "" {
		return membership.DefaultDirs()
	}
	dir, err := s.state.path()
	return []string{dir}, err
}

// runLocal runs the node in the cluster of tandem local. Flags override what that cluster has announced.
func (s *starter) runLocal(cmd *cobra.Command, local logins.Local) error {
	s.node.URL, s.node.IsLocal = local.NATS, true
	if !cmd.Flags().Changed("realm") {
		s.node.Realm = local.Realm
	}
	if !cmd.Flags().Changed("keys") {
		s.node.Keys = cmp.Or(local.Keys, s.node.Keys)
	}
	return s.runPlain(cmd)
}

// runPlain runs the node in a cluster without a server.
func (s *starter) runPlain(cmd *cobra.Command) error {
	if err := s.ephemeral.refuse(); err != nil {
		return err
	}
	hideSecrets(cmd, s.node, "")
	if cmd.Flags().Changed("nats") {
		s.node.URL = s.nats
		s.node.Fix("nats")
	}
	if cmd.Flags().Changed("state-dir") {
		s.node.StateDir = s.state.value
		s.node.Fix("state-dir")
	}
	return s.node.Run(cmd.Context(), cmd.ErrOrStderr(), func(ctx context.Context, cfg runner.Config) error {
		cfg.Notes.IgnoresName = cfg.Name == generatedName()
		cfg.Ready = func(runner.ReadyNode) error {
			s.logServing(cfg, cfg.URL)
			return nil
		}
		return runner.Run(ctx, cfg)
	})
}

// runJoining runs the node in the cluster of the server in --join, or in that of the token.
func (s *starter) runJoining(cmd *cobra.Command) (err error) {
	if s.node.HasAccessFlags() {
		const hint = "a server gives this machine its keys; to use your own, give --nats a URL, like nats://a.example:4222"
		return cli.Errorf(cli.Usage, hint, "--keys, --realm, --nats-creds, --insecure and --allow-other-users do not apply to the cluster of a server")
	}
	machine := joiner.Config{Token: s.token, IsInHome: s.state.value == ""}
	if s.join != "" {
		if machine.Addrs, err = enroll.ParseServer(s.join); err != nil {
			return err
		}
	}
	if machine.StateDir, err = s.state.path(); err != nil {
		return err
	}
	return s.runMember(cmd, machine)
}

// runAtServer runs the node in the cluster of the server whose state directory is dir.
func (s *starter) runAtServer(cmd *cobra.Command, dir string) error {
	if err := s.ephemeral.refuse(); err != nil {
		return err
	}
	state, err := enroll.Open(dir)
	if err != nil {
		return usererr.ExplainKeys(err)
	}
	self, err := state.Self()
	if err != nil {
		return cli.Errorf(cli.Unreachable, "start it with: tandem server", "the server of this machine has not started yet: %w", err)
	}
	hideSecrets(cmd, s.node, dir)
	addr := self.At(self.NATS)
	s.useJoinDefaults(cmd)
	s.node.UseServerKeys(enroll.KeysIn(dir))
	s.node.FixCluster()
	return s.node.Run(cmd.Context(), cmd.ErrOrStderr(), func(ctx context.Context, cfg runner.Config) error {
		cfg.Ready = func(runner.ReadyNode) error {
			s.logServing(cfg, "tls://"+addr)
			return nil
		}
		return joiner.RunBesideServer(ctx, dir, addr, cfg)
	})
}

// runMember runs the node on a machine that has joined a server, or that joins one now.
func (s *starter) runMember(cmd *cobra.Command, machine joiner.Config) error {
	machine.Name = enroll.HostName()
	machine.UsageHint = "usage: tandem start MODULE:APP --join SERVER --token TOKEN"
	s.useJoinDefaults(cmd)
	return s.runMachine(cmd, machine, s.logServing)
}

// useJoinDefaults gives the node the defaults that it would have in the command join.
func (s *starter) useJoinDefaults(cmd *cobra.Command) {
	defaults := joiner.NodeDefaults()
	if !cmd.Flags().Changed("ring") {
		s.node.Ring = defaults.Ring
	}
	if !cmd.Flags().Changed("join-timeout") {
		s.node.JoinTimeout = defaults.JoinTimeout
	}
}

func (s *starter) logServing(cfg runner.Config, url string) {
	if len(s.node.Apps()) == 0 {
		return
	}
	// Log: The `apps` of `tandem start` take work from the cluster at `url`.
	cfg.Logger.Info("serving apps", slog.String("apps", strings.Join(s.node.Apps(), " ")), slog.String("url", address.Hide(url)))
}
