package node

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/secrets"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/process/memlimit"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/internal/user/nodeenv"
)

// A Launcher fills the [runner.Config] of a command's node from flags, variables and the settings file. It also gives the
// node what belongs to the process: the log, telemetry, signals and reloads.
//
// A command may write to Config before it calls Run. Such a value is a default, which a variable or the settings file
// replaces, unless the command calls [Launcher.Fix].
type Launcher struct {
	options
	Role         Role
	flags        *pflag.FlagSet   // They write to options. A command may offer only some of them.
	fixed        []string         // flags whose variables and keys in the file are ignored
	hidden       *secrets.Machine // what Run hides from jobs
	hasTelemetry bool             // whether the command has set up telemetry
}

// newLauncher adds all flags of a node to flags.
func newLauncher(flags *pflag.FlagSet, defaults runner.Config) *Launcher {
	l := &Launcher{options: options{Config: defaults}, flags: flags, hidden: newSecrets()}
	l.addFlags(flags)
	return l
}

// accessFlags say how to use a cluster that has no server.
var accessFlags = []string{"keys", "realm", "nats-creds", "insecure", cli.OtherUsersFlag}

// AddFlags gives cmd the flags for a node in the cluster of a server, except for those that cmd has itself, and those in
// without.
func AddFlags(cmd *cobra.Command, defaults runner.Config, without ...string) *Launcher {
	l := newLauncher(new(pflag.FlagSet), defaults)
	without = slices.Concat(without, accessFlags, []string{"nats", "state-dir", "child", "shared-dir"})
	l.flags.VisitAll(func(f *pflag.Flag) {
		if cmd.Flags().Lookup(f.Name) == nil && !slices.Contains(without, f.Name) {
			cmd.Flags().AddFlag(f)
		}
	})
	return l
}

// AddStartFlags gives cmd the flags for a node that runs apps, in a cluster with or without a server.
func AddStartFlags(cmd *cobra.Command) *Launcher {
	defaults := runner.Defaults()
	defaults.DrainGrace = runner.MachineDrainGrace
	l := AddFlags(cmd, defaults)
	for _, flag := range accessFlags {
		cmd.Flags().AddFlag(l.flags.Lookup(flag))
	}
	for _, flag := range overrides {
		cmd.Flags().Lookup(flag).Hidden = false
	}
	return l
}

// Fix keeps variables and the settings file from changing the settings that have these flags.
func (l *Launcher) Fix(flags ...string) { l.fixed = append(l.fixed, flags...) }

// FixCluster keeps variables and the settings file from changing the cluster, keys and state directory that the command
// has chosen.
func (l *Launcher) FixCluster() {
	l.Fix("nats", "state-dir")
	l.Fix(accessFlags...)
}

// AddApps makes the node run these Python apps besides those of --app.
func (l *Launcher) AddApps(names []string) { l.apps.names = append(l.apps.names, names...) }

// Apps returns the names of all Python apps.
func (l *Launcher) Apps() []string { return l.apps.names }

// HasAccessFlags reports whether the user has given a flag that applies only to a cluster without a server.
func (l *Launcher) HasAccessFlags() bool { return slices.ContainsFunc(accessFlags, l.flags.Changed) }

// NamesCluster reports whether a variable or the settings file names the cluster. A file counts as doing so if it has a
// mistake, or if it is a pipe, which can be read only once.
func (l *Launcher) NamesCluster() bool {
	if isSet := usertext.Env(clusterVar) != ""; isSet || l.file == "" {
		return isSet
	}
	if info, err := os.Stat(l.file); err != nil || !info.Mode().IsRegular() {
		return true
	}
	file, err := new(options).read(l.file)
	return err != nil || file.Has("cluster")
}

// Run completes the Config, and calls run with it, which runs the node until ctx is done. The log goes to stderr.
func (l *Launcher) Run(ctx context.Context, stderr io.Writer, run func(context.Context, runner.Config) error) error {
	defer l.hidden.Close()
	if err := l.beginHiding(); err != nil {
		return err
	}
	reloads := newReloader(l)
	defer reloads.close()
	l.ShouldDrain = cli.IsTerminated
	l.Abort = cli.Abort(ctx)
	// Apps must not inherit what systemd or a parent has passed to this process, so take that before they are imported.
	l.Systemd = drain.TakeSystemd()
	if err := nodeenv.WithholdSecret(); err != nil { // It may be there for a login.
		return err
	}
	if l.child {
		if err := l.becomeChild(); err != nil {
			return err
		}
	}
	cfg, err := reloads.start(ctx, stderr)
	if err != nil {
		return err
	}
	if cfg.HTTP != "" && cfg.Keys == "" && !cfg.Insecure {
		if cfg.IsOwnUserOnly, err = cli.IsOwnUserOnly(l.flags, stderr); err != nil {
			return err
		}
	}
	log := cmp.Or(cfg.Logger, logging.New(stderr, l.level))
	if l.watchesCode && !l.child {
		out := newPrinter(stderr)
		defer out.close()
		log = slog.New(editingLog{Handler: log.Handler(), out: out})
	}
	if !l.hasTelemetry {
		// With --http there are metrics for /metrics, even if no exporter is configured.
		page, shutdown, err := otelsetup.StartPaged(ctx, cli.IfTandem(l.serviceName(), "node"), log, cfg.HTTP != "")
		if err != nil {
			return cli.Errorf(cli.Usage, "check the OTEL_ environment variables, which configure telemetry", "%w", err)
		}
		defer shutdown(ctx)
		cfg.Metrics = page
		otelsetup.ReportStart(nil)
	}
	cfg.Logger = otelsetup.Logger(log)
	reloads.tools.Replace(l.offered, cfg.Pools, cfg.Logger)
	cfg.Toolset = &reloads.tools
	memlimit.Apply()
	memlimit.AllowHeadroom()
	err = fitToProgram(run(ctx, cfg))
	if len(l.apps.names) > 0 && !l.child { // The parent of a child has printed the output of its workers.
		return explainExit(err, func(_, output string) { fmt.Fprintln(stderr, output) })
	}
	return err
}
