package machine

import (
	"context"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/node"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/enroll/membership"
	"github.com/tandem-actors/tandem/internal/node/joiner"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// joinFlags are the flags of join, which start has, too.
type joinFlags struct {
	node  *node.Launcher
	state *stateFlag
	flags *tokenFlags

	ephemeral ephemeralFlags
}

func joinCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "join [SERVER]",
		Short: "Add this machine to a cluster, and run work on it until Ctrl-C",
		Long: `Run a node in the cluster of SERVER, which is HOST, HOST:PORT or https://HOST. The first
time, this needs a token from "tandem token join". The machine then remembers its cluster,
and needs neither SERVER nor the token again. It only dials out, so it may be behind NAT
or $HTTPS_PROXY. If the port 4222 of SERVER is closed, it uses only the port of SERVER.

--pool, --app and the file of --config say what the machine runs. Signals and further
settings are those of "tandem start".`,
		Example: `  tandem join a.example --token join~… --pool gzip=gzip
  tandem join --config pools.yaml`,
		Args: cli.OptionalArg("SERVER"),
	}
	j := &joinFlags{state: addState(cmd, "join"), flags: addToken(cmd, joinTokenVar)}
	j.ephemeral.add(cmd, "this machine")
	j.node = node.AddFlags(cmd, joiner.NodeDefaults(), "http", "allow-origin", "http-memory", "owner-requests")
	j.node.Role = node.Machine
	cli.GroupFlags(cmd, cli.FlagGroup{Title: "Flags", Flags: []string{"token", "token-file", "pool", "app", "config", "name", "state-dir", "ephemeral", "remove-after"}})
	cmd.RunE = j.run
	return cmd
}

func (j *joinFlags) run(cmd *cobra.Command, args []string) (err error) {
	cfg := joiner.Config{IsExclusive: true, IsInHome: j.state.value == "", UsageHint: "usage: tandem join SERVER --token TOKEN"}
	if len(args) > 0 {
		if cfg.Addrs, err = enroll.ParseServer(args[0]); err != nil {
			return err
		}
	}
	if cfg.Token, err = j.flags.read(cmd); err != nil {
		return err
	}
	if cfg.StateDir, err = j.state.path(); err != nil {
		return err
	}
	j.node.Fix("http")
	return j.runMachine(cmd, cfg, logJoined)
}

// runMachine runs the node in the cluster of a server. It calls ready when the node takes work.
func (j *joinFlags) runMachine(cmd *cobra.Command, machine joiner.Config, ready func(cfg runner.Config, urls string)) (err error) {
	if machine.RemoveAfter, err = j.ephemeral.removeAfter(cmd); err != nil {
		return err
	}
	m, err := joiner.Open(machine)
	if err != nil {
		return err
	}
	defer m.Close()
	hideSecrets(cmd, j.node, membership.SharedDir(machine.StateDir))
	m.Configure(&j.node.Config)
	j.node.FixCluster()
	return j.node.Run(cmd.Context(), cmd.ErrOrStderr(), func(ctx context.Context, cfg runner.Config) error {
		m.ExpectsServer = cmd.Flags().Changed("join-timeout") || cfg.JoinTimeout != joiner.NodeDefaults().JoinTimeout
		cfg.Ready = func(runner.ReadyNode) error {
			ready(cfg, m.URLs())
			return nil
		}
		return m.Run(ctx, cfg)
	})
}

func logJoined(cfg runner.Config, urls string) {
	if len(cfg.Pools)+len(cfg.Actors) == 0 {
		// Log: A machine remembers its cluster, but not its pools. Start it again with `--pool`, `--app` or `--config`.
		cfg.Logger.Warn("this machine offers no pools", slog.String("reason", "it was started without --pool, --app, or a --config that has pools"))
	}
	// Log: The machine takes work.
	cfg.Logger.Info("joined the cluster", slog.String("url", urls))
}
