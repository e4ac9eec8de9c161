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

// poolConfigs holds the pools of a settings file by name. Each pool runs as an actor of that name.
type poolConfigs map[string]pool.Config

// check returns a usage error if a pool cannot work as it is configured.
func (c poolConfigs) check() error {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if err := errors.Join(identity.CheckName(name), c[name].Check()); err != nil {
			return cli.Errorf(cli.Usage, "correct the settings file; node config checks it", "pools.%s: %s", name, strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		if command := c[name].Command; confusesNodeJS(command) {
			return cli.Errorf(cli.Usage, "Node.js is also called nodejs; or give its path", "pools.%s: command: %s is this program, not Node.js", name, command[0])
		}
	}
	return nil
}

// confusesNodeJS reports whether command would pass a script for Node.js to this program, which is also called node.
func confusesNodeJS(command []string) bool {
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

// prepare returns an error if this process cannot enforce the settings of a pool. It also sets up the control groups
// for the nodes that this process starts afterwards.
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

// warnOfNames logs a warning for each pool that has the name of one of the built-in actors.
func (c poolConfigs) warnOfNames(builtIn []string, log *slog.Logger) {
	for _, name := range builtIn {
		if _, ok := c[name]; ok {
			log.Warn("a pool has the name of a built-in actor, so work may go to either: rename the pool, or do not run the actor", slog.String("name", name))
		}
	}
}

// warnOfKeys logs a warning for each pool whose jobs can read a secret in the key directory dir, or the NATS
// credentials file. Both paths may be empty.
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

// A poolActor is a pool that runs as an actor.
type poolActor struct {
	name string
	cfg  pool.Config // as in the settings file
	pool *pool.Pool
	// outdated is the entrance of actor if a reload has given the pool a new one, which has no actor yet.
	outdated *pool.Entrance

	life   context.Context // done when the pool must close; all its actors then end, too
	end    context.CancelCauseFunc
	closed chan struct{}  // closed when the pool's workers are gone
	wg     sync.WaitGroup // counts the goroutines that wait for the end of the pool or of an actor

	mu    sync.Mutex      // guards writes to actor, and reads by those goroutines
	actor *cluster.Portal // the latest actor
}

// newPoolActor returns a poolActor that has no actor yet. The caller must stop it.
func newPoolActor(name string, cfg pool.Config, running *pool.Pool) *poolActor {
	p := &poolActor{name: name, cfg: cfg, pool: running, closed: make(chan struct{})}
	p.life, p.end = context.WithCancelCause(context.Background())
	p.wg.Go(func() {
		defer close(p.closed)
		<-p.life.Done()
		_ = running.Close(context.Background()) // stop returns the same error.
	})
	return p
}

// spawn starts an actor that serves the pool's current endpoints. When the latest actor is canceled, the pool closes.
func (p *poolActor) spawn(ctx context.Context, n *cluster.Node) error {
	spawned := make(chan error, 1)
	p.wg.Go(func() { // The goroutine ends with the actor.
		var actor *cluster.Portal
		_ = n.Nursery(context.WithoutCancel(ctx), func(scope context.Context, nursery *cluster.Nursery) (err error) {
			if actor, err = nursery.Spawn(ctx, p.name, p.pool.Endpoints()...); err == nil {
				p.pool.ReportAs(actor.ID(), n)
				p.mu.Lock()
				p.actor = actor
				p.mu.Unlock()
				context.AfterFunc(p.life, func() { _ = actor.Cancel(scope, context.Cause(p.life)) })
			}
			spawned <- err
			return err
		}) // The actor's callers get the error.
		p.mu.Lock()
		defer p.mu.Unlock()
		if actor != nil && actor == p.actor {
			p.end(errRetired)
		}
	})
	return <-spawned
}

// errRetired is the cause with which an actor ends when it is no longer needed.
var errRetired = errors.New("its pool was changed, removed or canceled")

// lateCallers is how long an actor that has left the registry takes jobs from callers that had found it before.
const lateCallers = time.Second

// retire takes actor out of the registry, and cancels it when its running and waiting jobs have ended. It does not
// wait. drain is the Drain method of the actor's entrance.
func (p *poolActor) retire(n *cluster.Node, actor *cluster.Portal, drain func(context.Context) error) {
	p.wg.Go(func() {
		brief, cancel := context.WithTimeout(p.life, lateCallers)
		defer cancel()
		_ = n.DrainActor(brief, actor.ID()) // Jobs may run for longer.
		// drain returns before the last result is sent, so wait for the actor, too.
		if drain(p.life) == nil && n.DrainActor(p.life, actor.ID()) == nil {
			_ = actor.Cancel(p.life, errRetired) // It fails if the actor was already canceled.
		}
	})
}

// stop cancels the actors with the cause why, and ends the pool's workers. If ctx is already done, the cancel may not
// be sent; stop then waits until the node closes, so the caller must be closing it.
func (p *poolActor) stop(ctx context.Context, why error) error {
	defer p.wg.Wait()
	if p.actor != nil {
		_ = p.actor.Cancel(ctx, why) // It fails if the actor was already canceled.
	}
	p.end(why)
	return p.pool.Close(ctx)
}

// slowStart is how long a pool may take to start before the node logs that it is waiting.
const slowStart = 2 * time.Second

// A node logs these messages for a pool that starts slowly. node local prints them, too.
const (
	msgLoading = "workers are loading"
	msgLoaded  = "workers are ready"
)

// start starts all pools concurrently. The caller must stop the pools that it returns, also after an error.
func (c poolConfigs) start(ctx context.Context, n *cluster.Node, log *slog.Logger) (running []*poolActor, err error) {
	var mu sync.Mutex // guards running and err
	var wg sync.WaitGroup
	for name, cfg := range c {
		wg.Go(func() {
			defer announce(ctx, n, name, cfg)()
			var p *poolActor
			failure := launch(n, name, cfg, log, func(full pool.Config, log *slog.Logger) error {
				started, err := pool.Start(ctx, full, log)
				if err == nil {
					p = newPoolActor(name, cfg, started)
				}
				return err
			})
			if failure == nil {
				failure = p.spawn(ctx, n)
			}
			mu.Lock()
			defer mu.Unlock()
			if p != nil {
				running = append(running, p)
			}
			if failure != nil {
				err = errors.Join(err, fmt.Errorf("pools.%s: %w", name, failure))
			}
		})
	}
	wg.Wait()
	return running, err
}

// launch calls start, which starts workers, with the complete settings and the logger of a pool. It logs if that takes
// long, and adds a hint to an error.
func launch(n *cluster.Node, name string, cfg pool.Config, log *slog.Logger, start func(pool.Config, *slog.Logger) error) error {
	log = log.With(slog.String("pool", name))
	cfg.Name, cfg.NodeMemory, cfg.MaxMessage = name, memlimit.Get(), n.MaxMessage()
	begun := time.Now()
	late := time.AfterFunc(slowStart, func() { log.Info(msgLoading) })
	err := start(cfg, log)
	if !late.Stop() && err == nil {
		log.Info(msgLoaded, slog.String("reason", "it took "+time.Since(begun).Round(time.Second).String()))
	}
	switch _, isRights := errors.AsType[*pool.UnenforceableError](err); {
	case err == nil:
		return nil
	case isRights:
		return cli.Errorf(cli.Failed, hintRights, "%w", err)
	case cfg.Protocol == pool.HTTP:
		return cli.Errorf(cli.Failed, `docs/workers.md says what a server must do, under "HTTP servers"`, "%w", err)
	}
	return cli.Errorf(cli.Failed, "find out why with: node worker check "+cli.Quote(cfg.Command...), "%w", err)
}

// announce tells the cluster that the workers of a pool are starting, until done is called.
func announce(ctx context.Context, n *cluster.Node, name string, cfg pool.Config) (done func()) {
	if cfg.Protocol != pool.Lines { // A pool with the protocol lines is ready at once.
		done, _ = n.Starting(ctx, name) // If no registrar answers, registering the pool reports that.
	}
	if done == nil {
		return func() {}
	}
	return done
}

// A stopError is the cause with which a stopping node cancels its pools. The node's own cancel may reach a caller
// first, so both have the same text and match [cluster.ErrClosed].
type stopError string

const (
	errStopping stopError = "the node is stopping"
	errDrained  stopError = "its node was drained"
)

// Error returns the reason.
func (e stopError) Error() string { return string(e) }

// Unwrap returns [cluster.ErrClosed].
func (stopError) Unwrap() error { return cluster.ErrClosed }

// stopPools stops all pools concurrently, with the cause why. When ctx is done, their workers are killed.
func stopPools(ctx context.Context, running []*poolActor, why error) error {
	errs := make([]error, len(running))
	var wg sync.WaitGroup
	for i, p := range running {
		wg.Go(func() { errs[i] = p.stop(ctx, why) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
