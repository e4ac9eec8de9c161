package node

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// SettingsHelp is the help about the settings and signals of a node.
const SettingsHelp = `Settings not given as flags come from the environment (such as $TANDEM_HTTP), then
from the file that --config names. "tandem config" lists all settings, with their names
in the file and where each value comes from.

SIGUSR1 reloads the pools and tools from that file, and so does --watch-config when the
file changes. New workers start, and old ones finish their jobs. SIGUSR2 also replaces
the workers of unchanged pools, except for entities whose code is known to be the same.
The log says "settings reloaded" or "reload failed".

SIGTERM drains the node: /readyz fails, new work goes to other nodes, requests that
wait for a worker are refused, and running work may finish within --drain-grace. Then
the node cancels what still runs, tells the callers why, and leaves the cluster. Queued
runs start again elsewhere. If the stop has ended a run for good, or has lost the end of
one, the node names that run and exits with 1.
SIGINT (Ctrl-C), SIGHUP or a second signal skips the drain. One more signal ends the
process at once. "tandem drain NAME" drains a node from another machine.`

func runCommand() *cobra.Command {
	var l *Launcher
	cmd := &cobra.Command{
		Use:     "run",
		Aliases: []string{"start"},
		Short:   "Run a node until Ctrl-C",
		Long: `Run a node and join it to a cluster. The node runs the actors that --actor names
and the pools of --pool, --app and the settings file. With --http it also serves an HTTP
API, for programs in any language:

  curl http://127.0.0.1:8080/v1/actors/echo/echo -d '"hello"'

/openapi.json describes that API. /livez and /readyz are health checks, /metrics is
for Prometheus. /mcp offers the tools in the settings file to agents.

` + SettingsHelp,
		Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error { return l.Run(cmd.Context(), cmd.ErrOrStderr(), runner.Run) },
	}
	l = newLauncher(cmd.Flags(), runner.Defaults())
	return cmd
}

// localNodeCommand returns the hidden command that local runs as a node.
func localNodeCommand() *cobra.Command {
	cmd := runCommand()
	cmd.Use = localNodeName
	cmd.Aliases = nil
	cmd.Hidden = true
	return cmd
}

// childReady is what a node reports to node local when it is ready.
type childReady struct {
	Name string `json:"name"`
	PID  int    `json:"pid"`
	URL  string `json:"url,omitempty"` // URL of its HTTP API, if any
}

// becomeChild makes the node one of tandem local. It ends with its parent, and tells the parent when it is ready.
func (o *options) becomeChild() error {
	answer, err := joinParent()
	if err != nil {
		return cli.Errorf(cli.Usage, "leave out --child", "--child: %w", err)
	}
	report := answerWith[childReady](answer)
	o.Ready = func(n runner.ReadyNode) error {
		return report(childReady{Name: n.Cluster().ID().Name, PID: os.Getpid(), URL: n.GatewayURL()})
	}
	o.ShouldDrain = nil // The parent sends SIGTERM after Ctrl-C, which must be quick.
	o.PoolGrace = poolGrace
	o.Notes = sharedNotes(o.sharedDir)
	o.HasLocalOwners = len(o.apps.names) > 0
	return nil
}
