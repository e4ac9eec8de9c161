package pool

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

const (
	// Limit (pools): Keys of a pool with `per_key` on a node: {}. The longest idle key ends. If all are busy, the new
	// key goes to another node, or waits. Setting: `workers`.
	defaultKeys = 100 // On one node.
	// Limit (pools): Idle time of a key with `per_key`: {}. Its worker ends, and its state is gone. Setting:
	// `idle_timeout`.
	defaultKeyIdle = 10 * time.Minute
	// Limit (pools): Longest `start_timeout` with `per_key`: {}. The settings are refused.
	maxKeyStart = 5 * time.Minute // No entity may take longer to start.
	downAfter   = 3               // After so many failed starts in a row, a Keyed without workers counts as down.
)

// A Keyed is a pool with [Config].PerKey: a kind whose entities have one worker each. An entity keeps its name until
// all processes of its worker have ended. A Keyed is safe for concurrent use.
type Keyed struct {
	cfg     *settings
	log     *slog.Logger
	group   *process.Group
	meter   *meter
	byActor *sync.Map
	life    context.Context // Done when Close is called. It belongs to the pool, and so does killCtx.
	end     context.CancelCauseFunc
	killCtx context.Context // Done when all processes must be killed at once.
	killAll context.CancelFunc
	wg      sync.WaitGroup // Counts the keys.
	parents sync.WaitGroup // Counts the processes from which workers are forked.

	host atomic.Pointer[identity.ActorID] // nil before ReportAs.

	mu                sync.Mutex // Guards what follows, and additions to wg. It is locked before the mutex of a Pool.
	keys              map[*keyWorker]bool
	count             Stats  // The counters of the keys that have ended.
	failedStarts      int    // How many starts in a row have failed.
	removeFromJournal func() // Removes the pool from the journal.
}

// NewKeyed returns a pool that starts a separate actor and worker for each key that callers name. It has none yet. The
// caller adds its [Keyed.Kind] to a node, and must close it. log may be nil. While such an actor runs, byActor maps its
// UUID to its [*Pool].
func NewKeyed(cfg Config, log *slog.Logger, byActor *sync.Map) (*Keyed, error) {
	s, err := newSettings(cfg)
	if err != nil {
		return nil, err
	}
	// removeFromJournal stops the reports of the pool's state, so it has nothing to do until these begin.
	k := &Keyed{cfg: s, log: cmp.Or(log, slog.New(slog.DiscardHandler)), byActor: byActor, keys: map[*keyWorker]bool{}, removeFromJournal: func() {}}
	if k.meter, err = newMeter(s.MeterProvider, s.Name, k.Stats); err != nil {
		return nil, fmt.Errorf("pool: %w", err)
	}
	// Jobs call other actors through a local HTTP gateway. The process from which workers are forked needs its URL, so
	// the gateway must run before any worker does.
	if s.Fork {
		if s.gateway, s.release, err = s.holdGateway(); err != nil {
			k.meter.close()
			return nil, err
		}
	}
	k.group = process.NewGroup()
	// All keys share the processes from which workers are forked. Without s.Fork, this does nothing.
	s.startForker(k.group, k.log, &k.parents)
	// The end of life cancels the actors of all keys. The end of killCtx kills their processes at once.
	k.life, k.end = context.WithCancelCause(context.Background())
	k.killCtx, k.killAll = context.WithCancel(context.Background())
	return k, nil
}

// Kind describes the pool's actors to the cluster, which starts one on demand for each key that callers name. Each has
// its own worker. Any node may ask to start one (Allow), but each start and call is checked against the owners that the
// pool allows (Admit).
func (k *Keyed) Kind() cluster.Kind {
	return cluster.Kind{
		Name: k.cfg.Name, Idle: k.cfg.IdleTimeout, Max: k.cfg.Workers, PerOwner: !k.cfg.SharedKeys,
		Allow: func(identity.ActorID) bool { return true },
		Admit: func(caller identity.ActorID, _ string) error { return k.cfg.allows(ownerOf(caller)) },
		Serve: func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
			return cluster.Begin(ctx, own, func(ctx context.Context, started func([]cluster.Endpoint)) error {
				return k.runKey(ctx, own, started)
			})
		},
	}
}

// Close stops the workers, of which each key has one, with the cause why, and returns when their processes have ended.
// When ctx is done, they are killed at once. Close may be called twice; both calls wait.
func (k *Keyed) Close(ctx context.Context, why error) error {
	defer context.AfterFunc(ctx, k.killAll)()
	// Under the lock, no new key can join k.wg after the cancel.
	k.mu.Lock()
	k.end(why)
	removeFromJournal := k.removeFromJournal
	k.mu.Unlock()
	k.wg.Wait()
	// This ends the processes from which workers are forked, and releases the HTTP server through which jobs call other
	// actors.
	k.cfg.release()
	k.parents.Wait()
	// Stop reporting the pool's state and metrics.
	removeFromJournal()
	k.meter.close()
	// killAll cancels a context, which must be released even if nothing is left to kill.
	defer k.killAll()
	return k.group.Close(ctx)
}

// ReportAs adds the state of the pool to the journal of n until Close. actor is the actor on n that starts the pool's
// other actors, one for each key that callers name.
func (k *Keyed) ReportAs(actor identity.ActorID, n *cluster.Node) {
	k.host.Store(&actor)
	// The concurrency is 1, because the worker of a key runs one job at a time.
	removeFromJournal := n.Internal(door.Key{}).Journal().AddPool(actor.UUID, func() journal.Pool { return k.Stats().report(actor, 1) }, k.describeWork)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.removeFromJournal = removeFromJournal
}

// Stats returns the statistics of the whole pool. Each key that callers name has a worker and a queue of its own, so
// these are summed up.
func (k *Keyed) Stats() Stats {
	k.mu.Lock()
	defer k.mu.Unlock()
	// k.count has the counters of the keys that already ended.
	sum := k.count
	for w := range k.keys {
		s := w.pool.Stats()
		sum.addCounters(s)
		sum.Starting += s.Starting
		sum.Idle += s.Idle
		sum.Busy += s.Busy
		sum.Dying += s.Dying
		// Jobs first wait in the key's mailbox, which keeps their order. s.Queued does not include those.
		sum.Running, sum.Queued = sum.Running+s.Running, sum.Queued+s.Queued+w.mailbox.Waiting()
	}
	sum.Workers = k.cfg.Workers
	// Capacity is how many jobs may run at once, and the worker of a key runs one at a time.
	sum.Capacity = k.cfg.Workers
	// The pool is down if several starts in a row failed, and no worker is ready.
	sum.Down = k.failedStarts >= downAfter && sum.Idle+sum.Busy == 0
	return sum
}

// add registers the worker of a key, so that Close waits for it and its actor's id leads to its pool. It fails if k is
// closed. remove unregisters the worker, and keeps its counters in the totals.
func (k *Keyed) add(w *keyWorker) (remove func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.life.Err() != nil {
		return nil, fmt.Errorf("%w: the pool %q closes", cluster.ErrDraining, k.cfg.Name)
	}
	k.keys[w] = true
	k.byActor.Store(w.actor.UUID, w.pool)
	k.wg.Add(1)
	return func() {
		defer k.wg.Done()
		k.mu.Lock()
		defer k.mu.Unlock()
		k.byActor.Delete(w.actor.UUID)
		delete(k.keys, w)
		k.count.addCounters(w.pool.Stats())
	}, nil
}

// noteStart counts the starts of workers that failed in a row. A success, with a nil err, resets the count.
func (k *Keyed) noteStart(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.failedStarts++
	if err == nil {
		k.failedStarts = 0
	}
}

// checkPerKey reports the settings that contradict PerKey, or need it. With PerKey, each key that callers name gets its
// own actor and worker. The cluster gives such an actor at most maxKeyStart to start.
func (c Config) checkPerKey(wrong func(format string, args ...any)) {
	if !c.PerKey {
		if c.SharedKeys {
			wrong("shared_keys: applies only to a pool with a worker for each key; set per_key: true, or leave it out")
		}
		return
	}
	for _, rule := range []struct {
		isBroken bool
		text     string
	}{
		{c.Protocol == Lines, "protocol: with per_key, a process serves many jobs, but with lines it ends after one; use worker, http or mcp"},
		{c.Concurrency > 1, "concurrency: with per_key, each worker takes one job at a time; leave it out"},
		{len(c.Slots) > 0, "slots: with per_key, workers have keys and no slots; leave it out, and set workers to limit the keys of a node"},
		{c.Recycle != Recycle{}, "recycle: with per_key, it would end a key and its state between two jobs; leave it out, and use limits.memory or idle_timeout"},
		{c.Fair || c.PerOwner != PerOwner{}, "fair, per_owner: with per_key, each key has its own worker and queue; leave them out"},
		{c.StartTimeout > maxKeyStart, fmt.Sprintf("start_timeout: with per_key, it can be at most %v", maxKeyStart)},
	} {
		if rule.isBroken {
			wrong("%s", rule.text)
		}
	}
	for _, name := range []string{worker.EnvKey, worker.EnvKeyOwner, worker.EnvFence} {
		if _, ok := c.Env[name]; ok {
			wrong("env: with per_key, the pool sets %s; leave it out", name)
		}
	}
}
