package node

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/command/appcode"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/settings"
	"github.com/tandem-actors/tandem/internal/gateway/apptools"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job/secrets"
	"github.com/tandem-actors/tandem/internal/node/poolset"
)

const (
	usageApp    = "run a Python app as a pool, given as `MODULE:APP`; it may be repeated"
	usagePython = "Python `program` for apps (default: that of the environment in which this command is installed, else that of $VIRTUAL_ENV, else python3)"

	hintRename = "rename one of them, or leave it out"
)

// apps holds the flags for Python apps, and their pools and tools.
type apps struct {
	names                []string
	python               string
	workers, concurrency int              // If zero, the app decides.
	secrets              *secrets.Machine // They are hidden from the import. It may be nil.

	imported
}

// imported is what the apps have said of themselves.
type imported struct {
	pools         poolset.Configs // nil before the import
	settings      settings.List
	tools         []string // their names
	announcements []value.JSON
	codes         []*appcode.Code
	codeOf        map[string]*appcode.Code // by pool
}

// overrides are the flags that only start shows, because other commands have pools to which they do not apply.
var overrides = []string{"workers", "concurrency"}

func (a *apps) addFlags(flags *pflag.FlagSet) {
	flags.StringArrayVar(&a.names, "app", nil, usageApp)
	flags.StringVar(&a.python, "python", "", usagePython)
	flags.IntVar(&a.workers, "workers", 0, "how many worker processes each app has (default: what the app says)")
	flags.IntVar(&a.concurrency, "concurrency", 0, "how many jobs each worker runs at once (default: what the app says)")
	for _, flag := range overrides {
		_ = flags.MarkHidden(flag) // It fails only if there is no such flag.
	}
}

// checkOverrides returns a usage error if there are apps, and --workers or --concurrency is out of range.
func (a *apps) checkOverrides(flags *pflag.FlagSet) error {
	if len(a.names) == 0 {
		return nil
	}
	for flag, n := range map[string]int{"workers": a.workers, "concurrency": a.concurrency} {
		if flags.Changed(flag) && n < 1 {
			return cli.Errorf(cli.Usage, "give at least 1, or leave it out", "--%s %d: out of range", flag, n)
		}
	}
	return nil
}

// load returns pools with those of the apps added. It imports the apps, unless a has their pools already.
func (a *apps) load(ctx context.Context, pools poolset.Configs, stderr io.Writer) (poolset.Configs, settings.List, error) {
	if len(a.names) == 0 {
		return pools, nil, nil
	}
	if a.pools == nil {
		if err := a.importAll(ctx, pools, stderr); err != nil {
			return nil, nil, err
		}
	}
	all := maps.Clone(a.pools)
	for name, cfg := range pools {
		if _, isTaken := all[name]; isTaken {
			return nil, nil, cli.Errorf(cli.Usage, hintRename, "pools.%s: an app has a pool of that name", name)
		}
		all[name] = cfg
	}
	return all, a.settings, nil
}

// importAll asks the apps for their settings. The output of an app that fails goes to stderr.
func (a *apps) importAll(ctx context.Context, others poolset.Configs, stderr io.Writer) error {
	python, err := choosePython(a.python)
	if err != nil {
		return err
	}
	a.pools = poolset.Configs{}
	a.codeOf = map[string]*appcode.Code{}
	for _, name := range a.names {
		list, err := a.add(ctx, python, name, others, stderr)
		if err != nil {
			return err
		}
		a.settings = append(a.settings, list...)
	}
	return nil
}

// add adds the pools and tools of the named app to a. others has the pools that belong to no app.
func (a *apps) add(ctx context.Context, python python, name string, others poolset.Configs, stderr io.Writer) (settings.List, error) {
	hiding := a.secrets.HidingFor(secrets.Named{})
	text, code, err := python.askSettings(ctx, name, hiding, stderr)
	if code != nil {
		a.codes = append(a.codes, code)
	}
	if err != nil {
		return nil, err
	}
	var pools poolset.Configs
	var tools mcptool.Set
	file, err := settings.DecodeJSON("app "+name, text, nil, map[string]any{"pools": &pools, "tools": &tools})
	if err != nil {
		return nil, cli.Errorf(cli.Failed, "is the Python package of the same release as this command?", "%v", err)
	}
	if len(pools) == 0 {
		return nil, cli.Errorf(cli.Failed, "is the Python package of the same release as this command?", "app %s: its settings have no pool", name)
	}
	for pool, cfg := range pools {
		_, isOfApp := a.pools[pool]
		if _, isOther := others[pool]; isOther || isOfApp {
			return nil, cli.Errorf(cli.Usage, hintRename, "app %s: there is another pool called %s", name, pool)
		}
		if a.workers > 0 && !cfg.PerKey {
			cfg.Workers = a.workers
		}
		if a.concurrency > 0 && !cfg.PerKey {
			cfg.Concurrency = a.concurrency
		}
		cfg.Env = withServiceName(cfg.Env, pool)
		pools[pool] = cfg
		a.pools[pool] = cfg
		a.codeOf[pool] = code
	}
	if err = pools.Check(); err == nil {
		err = a.addTools(tools, pools)
	}
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "correct the app, or the flags that override it", "app %s: %v", name, err)
	}
	return settings.Apply(nil, nil, file)
}

// addTools makes the announcements for the tools of one app.
func (a *apps) addTools(tools mcptool.Set, pools poolset.Configs) error {
	byPool := map[string]mcptool.Set{}
	for _, name := range slices.Sorted(maps.Keys(tools)) {
		pool := tools[name].ActorOf(name)
		if _, isOwn := pools[pool]; !isOwn {
			return fmt.Errorf("tools.%s: the app has no pool %q", name, pool)
		}
		if slices.Contains(a.tools, name) {
			return fmt.Errorf("tools.%s: another app has a tool of that name", name)
		}
		if byPool[pool] == nil {
			byPool[pool] = mcptool.Set{}
		}
		byPool[pool][name] = tools[name].ForApp()
		a.tools = append(a.tools, name)
	}
	for pool, own := range byPool {
		text, err := apptools.Encode(pool, pools[pool].Allow, own)
		if err != nil {
			return err
		}
		a.announcements = append(a.announcements, text)
	}
	return nil
}
