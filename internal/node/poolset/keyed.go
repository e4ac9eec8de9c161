package poolset

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/worker"
)

// A keyedPool is a pool with per_key, which the node offers as a kind.
type keyedPool struct {
	*pool.Keyed
	remove      func(context.Context) error // from the node's AddKind
	isWithdrawn atomic.Bool
}

// hostName returns the name of the actors that start the entities of a kind.
func hostName(kind string) string { return "kind:" + kind }

// addKind offers the pool as a kind. When the host of the kind is canceled, the keys finish their jobs and end, and then
// the pool closes.
func (p *poolActor) addKind(ctx context.Context, n *cluster.Node) (err error) {
	k := p.keys
	k.isWithdrawn.Store(false) // An earlier try may have failed.
	// The registry may still list the host from before a reload. Otherwise the query would only delay the start, because
	// a new registrar takes a second to say that there is no such actor.
	var earlier []*cluster.Portal
	if _, isAgain := p.set.offered.LoadOrStore(p.name, nil); isAgain {
		earlier, _ = n.QueryAll(ctx, hostName(p.name))
	}
	p.set.declare(actorname.HostedQueue(hostName(p.name)), p.cfg, nil) // The queue must know whether arguments are private.
	if k.remove, err = n.Internal(door.Key{}).AddKind(ctx, k.Kind()); err != nil {
		return err
	}
	host, err := awaitHost(ctx, n, hostName(p.name), earlier)
	if err != nil {
		k.withdraw()
		return err
	}
	k.ReportAs(host.ID(), n)
	p.actor = host
	p.wg.Go(func() { // The goroutine ends with the pool.
		_ = host.Wait(p.life)
		k.withdraw()
		_ = k.remove(p.life) // It fails only if the pool closes first.
		p.end(errRetired)
	})
	return nil
}

// awaitHost returns the actor of n that has that name, and is not among earlier.
func awaitHost(ctx context.Context, n *cluster.Node, name string, earlier []*cluster.Portal) (*cluster.Portal, error) {
	for {
		hosts, _ := n.QueryAll(ctx, name) // After an error, there are none.
		for _, h := range hosts {
			isSame := func(e *cluster.Portal) bool { return e.ID().Equal(h.ID()) }
			if h.ID().Node == n.ID().Node && !slices.ContainsFunc(earlier, isSame) {
				return h, nil
			}
		}
		if err := sleep.For(ctx, workerPoll); err != nil {
			return nil, fmt.Errorf("no registrar lists %q: %w", name, err)
		}
	}
}

// withdraw removes the kind from the node, and cancels its host. It does not wait for the keys.
func (k *keyedPool) withdraw() {
	k.isWithdrawn.Store(true)
	done, cancel := context.WithCancel(context.Background())
	cancel()
	_ = k.remove(done) // The error says that keys still run.
}

// holdWith returns hold, which may be nil, for the keys of k. If the reload has replaced k, the job goes to the next actor of its key.
func (k *keyedPool) holdWith(hold func(context.Context) error) func(context.Context) error {
	if hold == nil {
		return nil
	}
	return func(ctx context.Context) error {
		err := hold(ctx)
		if err == nil && k.isWithdrawn.Load() {
			return fmt.Errorf("%w: a reload has replaced its pool", cluster.ErrDraining)
		}
		return err
	}
}

// TryKey starts and ends one worker of a pool with per_key, for the key "reload-check". [Set.Update] starts none.
func (s *Set) TryKey(ctx context.Context, name string, cfg pool.Config) error {
	env := map[string]string{worker.EnvKey: "reload-check", worker.EnvKeyOwner: "", worker.EnvFence: "0"}
	maps.Copy(env, cfg.Env)
	cfg.Env = env
	cfg.PerKey = false
	cfg.SharedKeys = false
	cfg.Workers = 1
	return s.launch(name, cfg, func(full pool.Config, log *slog.Logger) error {
		p, err := pool.Start(ctx, full, log)
		if err != nil {
			return err
		}
		return p.Close(ctx)
	})
}
