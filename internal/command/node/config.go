package node

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/settings"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// keys are the settings of node run, by their names in the settings file.
var keys = []settings.Key{
	{Name: "cluster", Flag: "nats"},
	{Name: "join_timeout", Flag: "join-timeout"},
	{Name: "realm", Flag: "realm"},
	{Name: "name", Flag: "name"},
	{Name: "http", Flag: "http"},
	{Name: "allow_origins", Flag: "allow-origin"},
	{Name: "ring", Flag: "ring"},
	{Name: "direct", Flag: "direct"},
	{Name: "keys", Flag: "keys"},
	{Name: "nats_creds", Flag: "nats-creds"},
	{Name: "insecure", Flag: "insecure"},
	{Name: "state_dir", Flag: "state-dir"},
	{Name: "run_log_dir", Flag: "run-log-dir"},
	{Name: "lost_after", Flag: "lost-after"},
	{Name: "log_level", Flag: "log-level"},
	{Name: "watch_config", Flag: "watch-config"},
	{Name: "actors", Flag: "actor"},
	{Name: "limits.max_tasks", Flag: "max-tasks"},
	{Name: "limits.buffer", Flag: "buffer"},
	{Name: "limits.max_message", Flag: "max-message"},
	{Name: "limits.http_memory", Flag: "http-memory"},
	{Name: "limits.max_runs", Flag: "max-runs"},
	{Name: "limits.max_queued", Flag: "max-queued"},
	{Name: "limits.run_output", Flag: "run-output"},
	{Name: "limits.run_memory", Flag: "run-memory"},
	{Name: "limits.run_log_size", Flag: "run-log-size"},
	{Name: "limits.owner_requests", Flag: "owner-requests"},
	{Name: "limits.owner_runs", Flag: "owner-runs"},
	{Name: "limits.owner_memory", Flag: "owner-memory"},
	{Name: "limits.cancel_grace", Flag: "cancel-grace"},
	{Name: "limits.drain_grace", Flag: "drain-grace"},
	{Name: "limits.link_timeout", Flag: "link-timeout"},
}

// Keys returns the settings of node run.
func Keys() []settings.Key { return slices.Clone(keys) }

// localKeys returns the settings that the nodes of node local take from a file or the environment.
func localKeys() []settings.Key {
	return slices.DeleteFunc(slices.Clone(keys), func(k settings.Key) bool {
		return !strings.HasPrefix(k.Name, "limits.") && k.Flag != "allow-origin" && k.Flag != "lost-after"
	})
}

// read reads the given settings, or the settings file at path, if path is not empty, and the pools and tools in them.
// The directories of pools are relative to that of the file.
func (o *options) read(path string) (*settings.File, error) {
	sections := map[string]any{"pools": &o.Pools, "tools": &o.offered.Tools}
	if o.given != nil {
		file, err := settings.DecodeJSON("standard input", o.given, localKeys(), sections)
		for name, t := range o.offered.Tools {
			if cfg, ok := o.Pools[t.ActorOf(name)]; ok && t.IsFunction() && cmp.Or(cfg.Protocol, pool.Worker) == pool.Worker {
				o.offered.Tools[name] = t.ForApp()
			}
		}
		return file, err
	}
	if path == "" {
		return nil, nil
	}
	file, err := settings.Read(path, keys, sections)
	for name, cfg := range o.Pools {
		if cfg.Dir != "" && !filepath.IsAbs(cfg.Dir) {
			cfg.Dir = filepath.Join(filepath.Dir(path), cfg.Dir)
			o.Pools[name] = cfg
		}
	}
	return file, err
}

// load completes the options from the environment, the settings file and the apps, checks them, and returns them with
// their origins. The output of an app that fails goes to stderr.
func (l *Launcher) load(ctx context.Context, stderr io.Writer) (settings.List, error) {
	file, err := l.read(l.file)
	if err != nil {
		return nil, err
	}
	l.isEmpty = file.IsEmpty()
	if l.Pools, err = l.Pools.With(l.poolFlags); err != nil {
		return nil, err
	}
	all, err := settings.Apply(l.flags, l.openKeys(), file)
	if err != nil {
		return nil, err
	}
	if flag, err := l.Check(); err != nil {
		if flag == "nats" { // The program node has a second name for it.
			err = runner.CheckURL("--"+cli.TypedAs(l.flags, flag), l.URL)
		}
		return all, all.WithOrigin(flag, err)
	}
	if err := l.offered.CheckTools(); err != nil {
		return all, err
	}
	if l.Actors, err = builtInActors(l.actorNames); err != nil {
		return all, all.WithOrigin("actor", err)
	}
	if err := l.apps.checkOverrides(l.flags); err != nil {
		return all, err
	}
	l.NoteSecrets() // The import of an app must not see them either.
	var ofApps settings.List
	l.Pools, ofApps, err = l.apps.load(ctx, l.Pools, stderr)
	l.offered.AppTools = l.apps.announcements
	return append(all, ofApps...), err
}

// openKeys returns the settings that the environment and the file may change. A child of tandem local gets most of its
// settings from its parent.
func (l *Launcher) openKeys() []settings.Key {
	known := Keys()
	if l.child {
		known = localKeys()
	}
	return slices.DeleteFunc(known, func(k settings.Key) bool { return slices.Contains(l.fixed, k.Flag) })
}

func configCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Print the settings of a node and where each comes from",
		Long: `Print the settings that "tandem start" would use with the same flags, and where each
comes from: a flag, an environment variable, a line of the settings file, or the
default. Nothing is started. Settings that "tandem start" would refuse are errors.
Tools whose calls would fail get a warning on standard error.

KEY is the name of a setting in the file. The variable for limits.buffer is
$TANDEM_LIMITS_BUFFER, and so on.`,
		Example: `  tandem config --config node.yaml
  tandem config --config node.yaml -o json`,
		Args: cli.Args(),
	}
	l := newLauncher(cmd.Flags(), runner.Defaults())
	out := cli.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		all, err := l.load(cmd.Context(), cmd.ErrOrStderr())
		if err != nil {
			return err
		}
		for i := range all {
			if all[i].Key == "cluster" { // It may hold a password. Other settings may contain an @ for other reasons.
				all[i].Value = address.Hide(all[i].Value)
			}
		}
		for _, warning := range l.offered.Tools.Warnings(l.Pools) {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: tools.%s\n", warning)
		}
		return out.Print(cmd.OutOrStdout(), all)
	}
	return cmd
}
