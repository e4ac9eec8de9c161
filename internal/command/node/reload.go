package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/process"
	"github.com/tandem-actors/tandem/internal/command/appcode"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/settings"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/poolset"
)

const (
	usageWatch      = "reload pools and tools when the settings file changes"
	msgReloaded     = "settings reloaded"
	msgReloadFailed = "reload failed"
	msgCodeChanged  = "code changed"

	// watchInterval is how often --watch-config looks at the file. A changed file is read when it has stayed the same
	// for that long, because its writer may not be done.
	watchInterval = 500 * time.Millisecond
)

// notifyReloads returns a channel for the signals that ask for a reload. The caller must pass it to [signal.Stop].
func notifyReloads() chan os.Signal {
	signals := make(chan os.Signal, 8)
	if reloadSignal != nil {
		signal.Notify(signals, reloadSignal, replaceSignal)
	}
	return signals
}

// forwardSignals sends each of signals to the nodes that still run, until ctx is done.
func forwardSignals(ctx context.Context, signals <-chan os.Signal, nodes []*process.Reexec) {
	for {
		select {
		case <-ctx.Done():
			return
		case sig := <-signals:
			for _, n := range nodes {
				select {
				case <-n.Exited():
				default:
					if p, err := os.FindProcess(n.PID()); err == nil {
						_ = p.Signal(sig) // It fails only if the node has just ended.
						_ = p.Release()
					}
				}
			}
		}
	}
}

// A reloader applies the pools and tools of the settings file and the apps to a running node.
type reloader struct {
	runner  *runner // the settings with which the node has started
	cmd     *cobra.Command
	initial settings.List // the same settings, by key
	apps    imported      // from the import whose workers run now
	signals chan os.Signal
	tried   os.FileInfo // the file just before it was last read; nil if it was missing

	code      loadedCode      // what the workers run now
	watcher   appcode.Watcher // It watches nothing without --reload.
	snapshots appcode.Snapshots
}

// newReloader must be called before the settings are first read, so that no request or change is missed during the
// start. The caller must close the reloader.
func newReloader(r *runner, cmd *cobra.Command) *reloader {
	l := &reloader{runner: r, cmd: cmd, signals: notifyReloads()}
	l.tried = l.stat()
	return l
}

func (l *reloader) close() {
	signal.Stop(l.signals)
	_ = l.snapshots.Close() // They are temporary files.
}

// stat returns the state of the settings file, or nil. It follows symbolic links, which Kubernetes swaps to update a
// ConfigMap.
func (l *reloader) stat() os.FileInfo {
	info, _ := os.Stat(l.runner.file) // A reload reports the error.
	return info
}

// isSameVersion reports whether a and b, which may be nil, are the same file with the same content.
func isSameVersion(a, b os.FileInfo) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return os.SameFile(a, b) && a.Size() == b.Size() && a.Mode() == b.Mode() && a.ModTime().Equal(b.ModTime())
}

// run carries out reloads, one after the other, and describes the node, until ctx is done.
func (l *reloader) run(ctx context.Context, n *cluster.Node, pools *poolset.Set, f *httpServer, log *slog.Logger) {
	l.apps = l.runner.apps.imported
	defer l.watcher.End(nil, false)
	var ticks, codeTicks <-chan time.Time
	if l.runner.watchesCode {
		codeTicks = time.Tick(appcode.Interval)
	}
	if l.runner.watch {
		ticks = time.Tick(watchInterval)
	}
	l.describe(n)
	descriptionTicks := time.Tick(enroll.DescribeInterval)
	for seen := l.tried; ctx.Err() == nil; {
		replaceAll := false
		select {
		case <-ctx.Done():
			return
		case <-descriptionTicks:
			l.describe(n)
			continue
		case sig := <-l.signals:
			replaceAll = sig == replaceSignal
		case <-codeTicks:
			files := l.watcher.Due()
			if len(files) == 0 {
				continue
			}
			// Log: With `--reload`, the node loads the files in `reason`. Calls wait for that.
			log.Info(msgCodeChanged, slog.String("reason", fmt.Sprintf("%.500s", strings.Join(files, ", "))))
		case <-ticks:
			before := seen
			if seen = l.stat(); isSameVersion(seen, l.tried) || !isSameVersion(seen, before) {
				continue
			}
		}
		if applied, err := l.reload(ctx, n, pools, f, replaceAll, log); err != nil && ctx.Err() == nil && !errors.Is(err, appcode.ErrEdited) {
			outcome := "the old settings hold"
			if l.runner.watchesCode {
				outcome = "the old code stays"
			}
			if applied {
				outcome = "the other changes apply; reload again"
			}
			if e, ok := errors.AsType[*cli.Error](err); ok && e.Hint != "" && !l.runner.watchesCode {
				err = fmt.Errorf("%w; %s", err, cli.Named(e.Hint))
			}
			// Log: The old settings still apply, unless `reason` says otherwise. Correct what `error` names, and reload
			// again.
			log.Error(msgReloadFailed, slog.String("reason", outcome), slog.String("error", err.Error()))
		}
	}
}

// reload reads and applies the settings. With replaceAll, as after SIGUSR2, it also imports the apps again, and replaces
// the workers of unchanged pools. If applied is false, nothing has changed.
func (l *reloader) reload(ctx context.Context, n *cluster.Node, pools *poolset.Set, f *httpServer, replaceAll bool, log *slog.Logger) (applied bool, err error) {
	var found loadedCode
	reading, stop := ctx, func() {}
	if l.runner.watchesCode {
		reading, stop = l.watcher.Begin(ctx)
		defer func() { l.watcher.End(found.all, err != nil) }()
	}
	isFresh := replaceAll || l.runner.watchesCode
	next, all, err := l.read(reading, isFresh)
	if err == nil {
		found = l.findCode(next, isFresh)
	} else if next != nil {
		found.all = next.apps.codes
	}
	if err == nil && l.runner.watchesCode {
		err = l.prepareCode(reading, next, found, pools)
	}
	stop()
	if err != nil {
		return false, err
	}
	changes, applied, err := pools.Update(ctx, next.pools, found.outdated(l.code, replaceAll)...)
	if !applied {
		return false, err
	}
	if err == nil { // Otherwise a pool may still run its old code.
		l.code = found
	}
	l.describe(n)
	l.apps = next.apps.imported
	f.setTools(next.servedTools())
	err = errors.Join(err, l.runner.announcer.Set(ctx, n, next.apps.announcements))
	next.warnOfTools(log)
	next.pools.WarnOfNames(l.runner.actors, log)
	next.pools.WarnOfKeys(l.runner.keys, l.runner.credentials, log)
	if changed := l.initial.Changed(all); len(changed) > 0 {
		// Log: A reload applies only pools and tools. `reason` lists the other settings that differ.
		log.Warn("changed settings need a restart", slog.String("reason", strings.Join(changed, ", ")))
	}
	if err == nil {
		// Log: The pools and tools of the settings file apply. `reason` lists the pools that were started, changed or
		// removed.
		log.Info(msgReloaded, slog.String("reason", cmp.Or(strings.Join(changes, ", "), "no pool has changed")), slog.Int("tools", len(next.tools)+len(next.apps.tools)))
	}
	return true, err
}

// read returns the settings that the node would have if it started now with the same flags. It imports the apps
// again only if isFresh is set, because the tools of new code may not fit the workers that run the old.
func (l *reloader) read(ctx context.Context, isFresh bool) (*runner, settings.List, error) {
	path := l.runner.file
	if path == "" && l.runner.given == nil && len(l.runner.apps.names) == 0 {
		return nil, nil, errors.New("the node was started without --config")
	}
	if l.tried = l.stat(); l.tried != nil && !l.tried.Mode().IsRegular() { // Opening a pipe may block forever.
		return nil, nil, fmt.Errorf("%s is not a regular file, so it cannot be read again", path)
	}
	cmd := new(cobra.Command)
	next := addRunner(cmd)
	next.given = l.runner.given
	if !isFresh {
		next.apps.imported = l.apps
	}
	if err := settings.CopyFlags(cmd.Flags(), l.cmd.Flags()); err != nil {
		return nil, nil, err
	}
	var output strings.Builder // That of an app that fails. It must not get between the lines of the log.
	cmd.SetErr(&output)
	cmd.SetContext(ctx)
	all, err := next.load(cmd)
	if err != nil && output.Len() > 0 {
		err = fmt.Errorf("%w:\n%s", err, strings.TrimSpace(output.String()))
	}
	if err == nil && path != "" && next.isEmpty { // It is probably being written.
		err = fmt.Errorf("%s is empty; to remove all pools and tools, write pools: {}", path)
	}
	return next, all, err
}
