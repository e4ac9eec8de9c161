package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/command/appcode"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/settings"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/node/toolset"
	"github.com/tandem-actors/tandem/internal/process"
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
	launcher *Launcher
	base     options       // before variables, the file and the apps were read; each reload begins with these
	initial  settings.List // the settings with which the node has started
	apps     imported      // from the import whose workers run now
	tools    toolset.Set
	signals  chan os.Signal
	tried    os.FileInfo // the file just before it was last read; nil if it was missing

	code      loadedCode      // what the workers run now
	watcher   appcode.Watcher // It watches nothing without --reload.
	snapshots appcode.Snapshots
}

// newReloader must be called before the settings are first read, so that no request or change is missed during the
// start. The caller must close the reloader.
func newReloader(launcher *Launcher) *reloader {
	l := &reloader{launcher: launcher, base: launcher.options, signals: notifyReloads()}
	l.tried = l.stat()
	return l
}

// start reads the settings for the first time, and returns those of a node that l reloads.
func (l *reloader) start(ctx context.Context, stderr io.Writer) (cfg runner.Config, err error) {
	if l.initial, err = l.launcher.load(ctx, stderr); err != nil {
		return cfg, err
	}
	first := &l.launcher.options
	l.apps = first.apps.imported
	l.code = l.findCode(first, true)
	if first.watchesCode {
		if err := l.watchCode(first); err != nil {
			return cfg, err
		}
	}
	first.CodeHash = l.code.hash
	first.Reload = l.run
	return first.Config, nil
}

func (l *reloader) close() {
	signal.Stop(l.signals)
	_ = l.snapshots.Close() // They are temporary files.
}

// stat returns the state of the settings file, or nil. It follows symbolic links, which Kubernetes swaps to update a
// ConfigMap.
func (l *reloader) stat() os.FileInfo {
	info, _ := os.Stat(l.base.file) // A reload reports the error.
	return info
}

// isSameVersion reports whether a and b, which may be nil, are the same file with the same content.
func isSameVersion(a, b os.FileInfo) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	hasSameContent := a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
	return os.SameFile(a, b) && hasSameContent && a.Mode() == b.Mode()
}

// run carries out reloads, one after the other, until ctx is done.
func (l *reloader) run(ctx context.Context, n runner.ReadyNode) {
	defer l.watcher.End(nil, false)
	var ticks, codeTicks <-chan time.Time
	if l.base.watchesCode {
		codeTicks = time.Tick(appcode.Interval)
	}
	if l.launcher.watch {
		ticks = time.Tick(watchInterval)
	}
	for seen := l.tried; ctx.Err() == nil; {
		replaceAll := false
		select {
		case <-ctx.Done():
			return
		case sig := <-l.signals:
			replaceAll = sig == replaceSignal
		case <-codeTicks:
			files := l.watcher.Due()
			if len(files) == 0 {
				continue
			}
			// Log: With `--reload`, the node loads the files in `reason`. Calls wait for that.
			n.Logger().Info(msgCodeChanged, slog.String("reason", fmt.Sprintf("%.500s", strings.Join(files, ", "))))
		case <-ticks:
			before := seen
			if seen = l.stat(); isSameVersion(seen, l.tried) || !isSameVersion(seen, before) {
				continue
			}
		}
		if applied, err := l.reload(ctx, n, replaceAll); err != nil && ctx.Err() == nil && !errors.Is(err, appcode.ErrEdited) {
			outcome := "the old settings hold"
			if l.base.watchesCode {
				outcome = "the old code stays"
			}
			if applied {
				outcome = "the other changes apply; reload again"
			}
			if e, ok := errors.AsType[*cli.Error](err); ok && e.Hint != "" && !l.base.watchesCode {
				err = fmt.Errorf("%w; %s", err, cli.Named(e.Hint))
			}
			// Log: The old settings still apply, unless `reason` says otherwise. Correct what `error` names, and reload
			// again.
			n.Logger().Error(msgReloadFailed, slog.String("reason", outcome), slog.String("error", err.Error()))
		}
	}
}

// reload reads and applies the settings. With replaceAll, as after SIGUSR2, it also imports the apps again, and replaces
// the workers of unchanged pools. If applied is false, nothing has changed.
func (l *reloader) reload(ctx context.Context, n runner.ReadyNode, replaceAll bool) (applied bool, err error) {
	var found loadedCode
	reading, stop := ctx, func() {}
	if l.base.watchesCode {
		reading, stop = l.watcher.Begin(ctx)
		defer func() { l.watcher.End(found.all, err != nil) }()
	}
	isFresh := replaceAll || l.base.watchesCode
	next, all, err := l.read(reading, isFresh)
	if err == nil {
		found = l.findCode(next, isFresh)
	} else if next != nil {
		found.all = next.apps.codes
	}
	if err == nil && l.base.watchesCode {
		err = l.prepareCode(reading, next, found, n)
	}
	stop()
	if err != nil {
		return false, err
	}
	next.CodeHash = found.hash
	changes, applied, err := n.UpdatePools(ctx, next.Workload, found.outdated(l.code, replaceAll)...)
	if !applied {
		return false, err
	}
	if err == nil { // Otherwise a pool may still run its old code.
		l.code = found
	}
	l.apps = next.apps.imported
	l.tools.Replace(next.offered, next.Pools, n.Logger()) // After the pools, so that no tool lacks its pool.
	err = errors.Join(err, l.tools.Announce(ctx, n.Cluster()))
	if changed := l.initial.Changed(all); len(changed) > 0 {
		// Log: A reload applies only pools and tools. `reason` lists the other settings that differ.
		n.Logger().Warn("changed settings need a restart", slog.String("reason", strings.Join(changed, ", ")))
	}
	if err == nil {
		// Log: The pools and tools of the settings file apply. `reason` lists the pools that were started, changed or
		// removed.
		n.Logger().Info(msgReloaded, slog.String("reason", cmp.Or(strings.Join(changes, ", "), "no pool has changed")), slog.Int("tools", len(next.offered.Tools)+len(next.apps.tools)))
	}
	return true, err
}

// read returns the settings that the node would have if it started now with the same flags. It imports the apps
// again only if isFresh is set, because the tools of new code may not fit the workers that run the old.
func (l *reloader) read(ctx context.Context, isFresh bool) (*options, settings.List, error) {
	path := l.base.file
	if path == "" && l.base.given == nil && len(l.base.apps.names) == 0 {
		return nil, nil, errors.New("the node was started without --config")
	}
	if l.tried = l.stat(); l.tried != nil && !l.tried.Mode().IsRegular() { // Opening a pipe may block forever.
		return nil, nil, fmt.Errorf("%s is not a regular file, so it cannot be read again", path)
	}
	l.launcher.options = l.base // The flags write there. The running node has a copy.
	next := &l.launcher.options
	if !isFresh {
		next.apps.imported = l.apps
	}
	var output strings.Builder // That of an app that fails. It must not get between the lines of the log.
	all, err := l.launcher.load(ctx, &output)
	if err != nil && output.Len() > 0 {
		err = fmt.Errorf("%w:\n%s", err, strings.TrimSpace(output.String()))
	}
	if err == nil && path != "" && next.isEmpty { // It is probably being written.
		err = fmt.Errorf("%s is empty; to remove all pools and tools, write pools: {}", path)
	}
	return next, all, err
}
