// Package program runs a user's Go program as a node, for the packages service and server. It adds to package runner what
// the commands add for their nodes: signals, the log, telemetry, and settings from the environment. It also stops the
// program's own sources of work before the node drains.
package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/process/stopsignal"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/internal/user/nodeenv"
)

// abortTimeout is how long the process may live after a second signal.
const abortTimeout = 5 * time.Second

// A Program is what [Program.Main] runs.
type Program struct {
	Node  cluster.Config
	Setup func(context.Context, *cluster.Node) error
	// RunNode runs the node until ctx is done. It is [RunMember], or it embeds a server.
	RunNode func(ctx context.Context, cfg runner.Config) error
	// IsServer says that the node has a gateway, which serves metrics.
	IsServer bool

	registries *otelsetup.Registries // nil if the program has a MeterProvider of its own
}

// Main runs p until a signal or an operator stops it, and ends the process.
func (p Program) Main() {
	if err := p.runProcess(); err != nil {
		exit(err)
	}
	os.Exit(0)
}

// exit ends the process after a failure. It does not use the log, which the program may discard.
func exit(err error) {
	fmt.Fprintln(os.Stderr, "error:", err)
	os.Exit(1)
}

// runProcess sets up all that belongs to the process, and runs p.
func (p Program) runProcess() error {
	env, err := readEnv(usertext.Env, p.IsServer)
	if err != nil {
		return err
	}
	log := cmp.Or(p.Node.Logger, logging.New(os.Stderr, env.level))
	if p.Node.MeterProvider == nil {
		p.registries = otelsetup.NewRegistries(log)
	}
	page, flush, err := otelsetup.StartProgram(context.Background(), log, otelsetup.Program{
		Name: filepath.Base(os.Args[0]), Version: version(), IsPaged: env.probes != "" || p.IsServer, Registries: p.registries,
		HasTraces: p.Node.TracerProvider != nil, HasMetrics: p.Node.MeterProvider != nil, HasLogs: p.Node.Logger != nil,
	})
	if err != nil {
		return err
	}
	defer flush(context.Background())
	if p.Node.Logger == nil {
		p.Node.Logger = otelsetup.Logger(log)
		slog.SetDefault(p.Node.Logger)
	}
	cluster.RunChild(p.Node) // A child handles signals by itself, and must not take the port of the probes.
	otelsetup.ReportStart(p.Node.MeterProvider)
	WarnOfIgnored(p.Node.Logger, usertext.Env, p.IsServer)
	// The Config has these secrets, and the program's child processes must not inherit them.
	if err := errors.Join(os.Unsetenv("TANDEM_JOIN_TOKEN"), os.Unsetenv("TANDEM_DATABASE"), nodeenv.WithholdSecret()); err != nil {
		return err
	}

	ctx, stop := stopsignal.Notify(context.Background(), func(os.Signal) { exit(errAborted) })
	defer stop()
	cfg := Configure(env.node, p.Node)
	cfg.Metrics = page
	cfg.Abort = stopsignal.Abort(ctx)
	cfg.Systemd = drain.TakeSystemd()
	defer whenClosed(cfg.Abort, func() { time.AfterFunc(abortTimeout, func() { exit(errAborted) }) })()
	return p.run(ctx, cfg, env.probes)
}

var errAborted = errors.New("a second signal has aborted the stop")

// version returns the version of the program's module, or "".
func version() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.Main.Version
	}
	return ""
}
