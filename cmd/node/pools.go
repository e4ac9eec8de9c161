package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/cli"
	keyfiles "github.com/tandem-actors/tandem/internal/keys"
	"github.com/tandem-actors/tandem/internal/memlimit"
	"github.com/tandem-actors/tandem/internal/node/pool"
	"github.com/tandem-actors/tandem/internal/process"
)

// poolConfigs are the pools of a settings file. Each is an actor of that name.
type poolConfigs map[string]pool.Config

// check returns a usage error if a pool cannot work as it is configured.
func (c poolConfigs) check() error {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if err := errors.Join(identity.CheckName(name), c[name].Check()); err != nil {
			return cli.Errorf(cli.Usage, "correct the settings file; node config checks it", "pools.%s: %s", name, strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		if command := c[name].Command; isMistaken(command) {
			return cli.Errorf(cli.Usage, "Node.js is also called nodejs; or give its path", "pools.%s: command: %s is this program, not Node.js", name, command[0])
		}
	}
	return nil
}

// isMistaken reports whether command gives a script for Node.js to this program, which is also
// called node.
func isMistaken(command []string) bool {
	if len(command) < 2 || !slices.Contains([]string{".js", ".mjs", ".cjs", ".ts", ".mts"}, filepath.Ext(command[1])) {
		return false
	}
	path, err := exec.LookPath(command[0])
	self, failure := os.Executable()
	if err != nil || failure != nil {
		return false
	}
	a, err := os.Stat(path)
	b, failure := os.Stat(self)
	return err == nil && failure == nil && os.SameFile(a, b)
}

// startTimeout returns how long all pools may take to start.
func (c poolConfigs) startTimeout() (longest time.Duration) {
	for _, cfg := range c {
		longest = max(longest, cfg.StartTime())
	}
	return longest
}

const hintRights = "docs/pools.md says what each setting needs, under \"Rights of jobs\""

// prepare returns an error if this process cannot enforce the settings of a pool. The nodes that it
// starts afterwards get the control groups that they need.
func (c poolConfigs) prepare() error {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if _, err := c[name].Prepare(); err != nil {
			return cli.Errorf(cli.Failed, hintRights, "pools.%s: %w", name, err)
		}
	}
	return nil
}

// removeOldTmps removes the temporary directories of jobs whose node was killed together with their shims.
func (c poolConfigs) removeOldTmps() {
	if slices.ContainsFunc(slices.Collect(maps.Values(c)), func(cfg pool.Config) bool { return cfg.Tmp }) {
		process.RemoveOldTmps()
	}
}

// warnOfKeys warns of each pool whose jobs could read a secret in the directory of keys, or the file of
// credentials for NATS. Both may be empty.
func (c poolConfigs) warnOfKeys(dir, credentials string, log *slog.Logger) {
	var secrets []string
	if dir != "" {
		for _, name := range []string{keyfiles.Node, keyfiles.Registrar, keyfiles.Tokens, "tls.key"} {
			secrets = append(secrets, filepath.Join(dir, name))
		}
	}
	if credentials != "" {
		secrets = append(secrets, credentials)
	}
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if i := slices.IndexFunc(secrets, c[name].JobsCanRead); i >= 0 {
			log.Warn("jobs can read the keys of this node", slog.String("pool", name),
				slog.String("reason", "they can read "+secrets[i]+"; give the pool a user that cannot, see docs/pools.md"))
		}
	}
}

// A pooled is a pool that runs as an actor.
type pooled struct {
	pool  *pool.Pool
	actor *cluster.Portal
	wg    sync.WaitGroup // For the goroutine that waits for the actor's end.
}

// spawn makes the pool an actor of that name. When the actor is canceled, the pool
// closes.
func (p *pooled) spawn(ctx context.Context, n *cluster.Node, name string) error {
	spawned := make(chan error, 1)
	p.wg.Go(func() { // Ends with the actor, which stop or the node cancels.
		_ = n.Nursery(context.WithoutCancel(ctx), func(_ context.Context, nursery *cluster.Nursery) (err error) {
			if p.actor, err = nursery.Spawn(ctx, name, p.pool.Endpoints()...); err == nil {
				p.pool.ReportAs(p.actor.ID(), n)
			}
			spawned <- err
			return err
		}) // The actor's callers get the error.
		_ = p.pool.Close(context.Background()) // stop returns the same error.
	})
	return <-spawned
}

// stop cancels the actor, because of why, and ends the pool's workers. If ctx is done,
// the actor ends only with its node, which must be closing.
func (p *pooled) stop(ctx context.Context, why error) error {
	defer p.wg.Wait()
	if p.actor != nil {
		_ = p.actor.Cancel(ctx, why) // It fails if somebody else has canceled it.
	}
	return p.pool.Close(ctx)
}

// slowStart is after how long a node says that it waits for the workers of a pool.
const slowStart = 2 * time.Second

// What a node says then. People who run node local read it, too.
const (
	msgLoading = "workers are loading"
	msgLoaded  = "workers are ready"
)

// start starts all pools at the same time. The caller stops those that it returns, also
// after an error.
func (c poolConfigs) start(ctx context.Context, n *cluster.Node, log *slog.Logger) (running []*pooled, err error) {
	var mu sync.Mutex // Guards running and err.
	var wg sync.WaitGroup
	for name, cfg := range c {
		wg.Go(func() {
			log := log.With(slog.String("pool", name))
			defer announce(ctx, n, name, cfg)()
			cfg.NodeMemory = memlimit.Get()
			begun := time.Now()
			late := time.AfterFunc(slowStart, func() { log.Info(msgLoading) })
			p, failure := pool.Start(ctx, cfg, log)
			if !late.Stop() && failure == nil {
				log.Info(msgLoaded, slog.String("reason", "it took "+time.Since(begun).Round(time.Second).String()))
			}
			if _, ok := errors.AsType[*pool.UnenforceableError](failure); ok {
				failure = cli.Errorf(cli.Failed, hintRights, "%w", failure)
			} else if failure != nil {
				failure = cli.Errorf(cli.Failed, "find out why with: node worker check "+cli.Quote(cfg.Command...), "%w", failure)
			}
			one := &pooled{pool: p}
			if failure == nil {
				failure = one.spawn(ctx, n, name)
			}
			mu.Lock()
			defer mu.Unlock()
			if p != nil {
				running = append(running, one)
			}
			if failure != nil {
				err = errors.Join(err, fmt.Errorf("pools.%s: %w", name, failure))
			}
		})
	}
	wg.Wait()
	return running, err
}

// announce tells the cluster that the workers of a pool are starting, until done is called.
func announce(ctx context.Context, n *cluster.Node, name string, cfg pool.Config) (done func()) {
	if cfg.Protocol != pool.Lines { // Such a pool is ready at once.
		done, _ = n.Starting(ctx, name) // If no registrar answers, registering the pool reports that.
	}
	if done == nil {
		return func() {}
	}
	return done
}

// An ending is why a node cancels its pools when it ends. Callers may get the same
// cancel from the node first, so both have the same text and match [cluster.ErrClosed].
type ending string

const (
	errStopping ending = "the node is stopping"
	errDrained  ending = "its node was drained"
)

// Error returns the reason.
func (e ending) Error() string { return string(e) }

// Unwrap returns [cluster.ErrClosed].
func (ending) Unwrap() error { return cluster.ErrClosed }

// stopPools stops all pools at the same time, because of why. When ctx is done, their
// workers are killed.
func stopPools(ctx context.Context, running []*pooled, why error) error {
	errs := make([]error, len(running))
	var wg sync.WaitGroup
	for i, p := range running {
		wg.Go(func() { errs[i] = p.stop(ctx, why) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
