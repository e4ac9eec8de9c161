package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/tandem-actors/tandem/internal/command/appcode"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/node/poolset"
)

const usageReload = "while you edit: reload apps and the scripts of workers when their code changes, which ends their entities"

// loadedCode is the code that a start or a reload has found.
type loadedCode struct {
	pools  poolset.Configs          // without their snapshots
	byPool map[string]*appcode.Code // nil for a pool whose code is unknown
	all    []*appcode.Code          // in the order of reading, also that of an app that has failed
}

// findCode returns the code of the pools of r. Unless isFresh is set, pools with the same settings have their old code.
func (l *reloader) findCode(r *runner, isFresh bool) loadedCode {
	found := loadedCode{pools: maps.Clone(r.pools), byPool: map[string]*appcode.Code{}, all: slices.Clone(r.apps.codes)}
	for name, cfg := range r.pools {
		switch code, isOfApp := r.apps.codeOf[name]; {
		case isOfApp:
			found.byPool[name] = code
		case !isFresh && reflect.DeepEqual(cfg, l.code.pools[name]):
			found.byPool[name] = l.code.byPool[name]
		case r.given == nil && cfg.Protocol != pool.Lines && (cfg.PerKey || r.watchesCode):
			if script := appcode.OfCommand(cfg.Command, cfg.Dir); script != nil {
				found.byPool[name] = script
				found.all = append(found.all, script)
			}
		}
	}
	return found
}

// start notes the code with which the node starts, and watches it if the node has --reload.
func (l *reloader) start() error {
	r := l.runner
	l.code = l.findCode(r, true)
	if !r.watchesCode {
		return nil
	}
	if len(r.apps.codes) < len(r.apps.names) {
		return cli.Errorf(cli.Usage, "update the package tandem-actors, or leave out --reload", "--reload: the Python package is too old to name the files of an app")
	}
	if len(l.code.all) == 0 {
		return cli.Errorf(cli.Usage, "add --app, or a pool with a command like [node, worker.mjs]", "--reload: there is no code to watch")
	}
	l.watcher.End(l.code.all, false)
	r.hold = l.watcher.Wait
	return l.pin(r, l.code)
}

// pin makes the workers of r run the code that was found, whatever happens to its files.
func (l *reloader) pin(r *runner, found loadedCode) (err error) {
	l.snapshots.KeepOnly(l.code.byPool)
	for name, code := range found.byPool {
		if code == nil {
			continue
		}
		if r.pools[name], err = l.snapshots.Pin(r.pools[name], code); err != nil {
			return cli.Errorf(cli.Failed, "set $TMPDIR to a directory with free space", "pools.%s: save its code: %w", name, err)
		}
	}
	return nil
}

// prepareCode pins the pools of next, and looks for the errors in their code that a change of pools would not show.
func (l *reloader) prepareCode(ctx context.Context, next *runner, found loadedCode, pools *poolset.Set) error {
	if err := l.pin(next, found); err != nil {
		return err
	}
	for name, code := range found.byPool {
		old, cfg := l.code.byPool[name], next.pools[name]
		err := code.CheckSince(old)
		_, isOfApp := next.apps.codeOf[name] // Its import was its trial.
		if cfg.PerKey && !isOfApp && code.Version() != old.Version() {
			err = cmp.Or(err, pools.TryKey(ctx, name, cfg))
		}
		if err != nil {
			return fmt.Errorf("pools.%s: %w", name, err)
		}
	}
	return nil
}

// outdated returns the pools that need new workers even with the same settings. Workers with keys have state, so
// replaceAll spares them if their code is known to be the same.
func (c loadedCode) outdated(old loadedCode, replaceAll bool) (names []string) {
	for name, cfg := range c.pools {
		code := c.byPool[name]
		isSpared := cfg.PerKey && code.IsComplete()
		if code.Version() != old.byPool[name].Version() || replaceAll && !isSpared {
			names = append(names, name)
		}
	}
	return names
}
