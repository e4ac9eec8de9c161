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
	"github.com/tandem-actors/tandem/internal/node/runner"
)

const usageReload = "while you edit: reload apps and the scripts of workers when their code changes, which ends their entities"

// loadedCode is the code that a start or a reload has found.
type loadedCode struct {
	pools  poolset.Configs          // without their snapshots
	byPool map[string]*appcode.Code // nil for a pool whose code is unknown
	all    []*appcode.Code          // in the order of reading, also that of an app that has failed
}

// hash identifies the code of the named pool, or is empty if that is unknown.
func (c loadedCode) hash(name string) string { return c.byPool[name].Hash() }

// tracksScriptOf reports whether reloads must know if the script of a pool has changed: to load it with --reload, or to
// spare entities whose code is the same. A program for each job reads its script anew anyway, and the settings of a
// supervised cluster never change.
func (o *options) tracksScriptOf(cfg pool.Config) bool {
	if o.given != nil || cfg.Protocol == pool.Lines {
		return false
	}
	return cfg.PerKey || o.watchesCode
}

// findCode returns the code of the pools of o. Unless isFresh is set, pools with the same settings have their old code.
func (l *reloader) findCode(o *options, isFresh bool) loadedCode {
	found := loadedCode{pools: maps.Clone(o.Pools), byPool: map[string]*appcode.Code{}, all: slices.Clone(o.apps.codes)}
	for name, cfg := range o.Pools {
		switch code, isOfApp := o.apps.codeOf[name]; {
		case isOfApp:
			found.byPool[name] = code
		case !isFresh && reflect.DeepEqual(cfg, l.code.pools[name]):
			found.byPool[name] = l.code.byPool[name]
		case o.tracksScriptOf(cfg):
			if script := appcode.OfCommand(cfg.Command, cfg.Dir); script != nil {
				found.byPool[name] = script
				found.all = append(found.all, script)
			}
		}
	}
	return found
}

// watchCode begins to watch the code with which the node starts, and makes jobs wait while changed code loads.
func (l *reloader) watchCode(o *options) error {
	if len(l.code.all) == 0 {
		return cli.Errorf(cli.Usage, "add --app, or a pool with a command like [node, worker.mjs]", "--reload: there is no code to watch")
	}
	l.watcher.End(l.code.all, false)
	o.Hold = l.watcher.Wait
	return l.pin(o, l.code)
}

// pin makes the workers of o run the code that was found, whatever happens to its files.
func (l *reloader) pin(o *options, found loadedCode) (err error) {
	l.snapshots.KeepOnly(l.code.byPool)
	for name, code := range found.byPool {
		if code == nil {
			continue
		}
		if o.Pools[name], err = l.snapshots.Pin(o.Pools[name], code); err != nil {
			return cli.Errorf(cli.Failed, "set $TMPDIR to a directory with free space", "pools.%s: save its code: %w", name, err)
		}
	}
	return nil
}

// prepareCode pins the pools of next, and looks for the errors in their code that a change of pools would not show.
func (l *reloader) prepareCode(ctx context.Context, next *options, found loadedCode, n runner.ReadyNode) error {
	if err := l.pin(next, found); err != nil {
		return err
	}
	for name, code := range found.byPool {
		old, cfg := l.code.byPool[name], next.Pools[name]
		err := code.CheckSince(old)
		_, isOfApp := next.apps.codeOf[name] // Its import was its trial.
		if cfg.PerKey && !isOfApp && code.Version() != old.Version() {
			err = cmp.Or(err, n.TryKey(ctx, name, cfg))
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
