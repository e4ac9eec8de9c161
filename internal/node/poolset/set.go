package poolset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/large"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/secrets"
	"github.com/tandem-actors/tandem/internal/job/tied"
)

// slotTimeout is how long a reload waits for the jobs that occupy a slot which a new worker needs.
const slotTimeout = 10 * time.Minute

// registerTimeout is how long a reload waits for a registrar.
const registerTimeout = 15 * time.Second

// A Set holds the pools of a running node, and changes them. It is not safe for concurrent use.
type Set struct {
	// Grants gets the tokens of jobs. Pools with the setting calls need it before Start.
	Grants *grant.Table
	// Secrets are hidden from jobs. It may be nil.
	Secrets *secrets.Machine
	// Declare is called when a pool begins to load, and when it is ready or has changed. It may be nil.
	Declare func(queue.Pool)
	// Register calls try, which registers a pool at Start, and may repeat it. If it is nil, there is one try.
	Register func(try func(context.Context) error) error
	// Hold returns when a new job need not wait for a reload. It may be nil.
	Hold func(context.Context) error
	// TakeLent fetches the queued runs that jobs wait for; see [lend.Provide]. If it is nil at Start, jobs lend nothing.
	TakeLent func(lend.Loan, lend.Hold)
	// Values passes large arguments and results on while they arrive. It may be nil. Start adds it to the node.
	Values *large.Carrier

	node     *cluster.Node
	log      *slog.Logger
	jobs     *parent.Jobs // of all pools; nil before Start
	waits    *lend.Table  // likewise
	cordon   cordon
	current  []*poolActor
	leaving  []*poolActor // pools that finish their jobs, or whose workers are ending
	byActor  sync.Map     // from the uuid of each running actor to its *pool.Pool
	spawning sync.Map     // has the names whose newest actor byActor may lack
	offered  sync.Map     // has the name of each pool that has ever been offered as a kind
	claimed  sync.Map     // has the owner of each pool that has ever been started
	private  sync.Map     // has the name of each pool that has ever kept its jobs out of the history
}

// New returns a Set without pools.
func New(n *cluster.Node, log *slog.Logger) *Set {
	s := &Set{node: n, log: log}
	n.Internal(door.Key{}).Journal().AddPrivate(s.isPrivate)
	return s
}

// Find returns the pool that an actor serves, or nil. Unlike the other methods, it is safe for concurrent use.
func (s *Set) Find(actor identity.UUID) *pool.Pool {
	found, _ := s.byActor.Load(actor)
	p, _ := found.(*pool.Pool)
	return p
}

// notePrivate remembers a pool that keeps its jobs out of the history, for questions that come after its actor has ended.
func (s *Set) notePrivate(name string, cfg pool.Config) {
	if !cfg.KeepsHistory() {
		s.private.Store(name, nil)
	}
}

// isPrivate reports whether the history must not have the details of the jobs of an actor. It is safe for concurrent use.
func (s *Set) isPrivate(actor identity.ActorID) bool {
	if p := s.Find(actor.UUID); p != nil {
		return !p.KeepsHistory()
	}
	name := actor.Name
	if lease.IsEntity(name) {
		name = lease.KindOf(name)
	}
	_, is := s.private.Load(name)
	return is
}

// IsSpawning reports whether a registrar may know an actor with that name that Find does not know yet. It is safe for
// concurrent use, too.
func (s *Set) IsSpawning(name string) bool {
	_, is := s.spawning.Load(name)
	return is
}

// A StartError says why a pool has not started.
type StartError struct {
	Pool string
	Err  error
}

// Error names the pool and the cause.
func (e *StartError) Error() string { return "pools." + e.Pool + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *StartError) Unwrap() error { return e.Err }

// Start starts the pools in configs concurrently. The caller must stop s, also after an error.
func (s *Set) Start(ctx context.Context, configs Configs) (err error) {
	n := s.node
	if s.jobs, err = parent.Provide(n); err != nil {
		return err
	}
	if err := tied.Provide(n); err != nil {
		return err
	}
	if s.Values != nil {
		if err := s.Values.Provide(n, func(actor identity.UUID) int { return s.Find(actor).FetchLimit() }); err != nil {
			return err
		}
	}
	if s.TakeLent != nil {
		if s.waits, err = lend.Provide(n, s.TakeLent); err != nil {
			return err
		}
	}
	register := s.Register
	if register == nil {
		register = func(try func(context.Context) error) error { return try(ctx) }
	}
	var mu sync.Mutex // guards s.current and err
	var wg sync.WaitGroup
	for name, cfg := range configs {
		wg.Go(func() {
			defer s.announce(ctx, name, cfg)()
			p, failure := s.open(ctx, name, cfg)
			if failure == nil {
				failure = register(func(ctx context.Context) error { return p.spawn(ctx, n) })
			}
			mu.Lock()
			defer mu.Unlock()
			if p != nil {
				s.current = append(s.current, p)
			}
			if failure != nil {
				err = errors.Join(err, &StartError{name, failure})
			}
		})
	}
	wg.Wait()
	return err
}

// workerPoll is how often AwaitWorkers looks at a pool.
const workerPoll = 5 * time.Millisecond

// AwaitWorkers returns when no pool has a worker that is starting, or when ctx is done. It does not wait for a pool in
// which a worker has failed, because that may never end.
func (s *Set) AwaitWorkers(ctx context.Context) {
	for _, p := range s.current {
		if p.keys != nil { // Its workers start when they are called.
			continue
		}
		for now := p.pool.Stats(); now.Starting > 0 && now.Failed == 0; now = p.pool.Stats() {
			if sleep.For(ctx, workerPoll) != nil {
				return
			}
		}
	}
}

// Stop stops all pools concurrently, with the cause why. When ctx is done, their workers are killed.
func (s *Set) Stop(ctx context.Context, why error) error {
	all := slices.Concat(s.current, s.leaving)
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, p := range all {
		wg.Go(func() { errs[i] = p.stop(ctx, why) })
	}
	wg.Wait()
	if s.waits != nil {
		s.waits.Close()
	}
	return errors.Join(errs...)
}

// A change is what a reload does to one pool.
type change struct {
	name string
	cfg  pool.Config
	old  *poolActor // nil if the pool is added
	next *poolActor // old, or the pool that was started instead; nil until then
	err  error
}

// Update makes the node run the pools in configs, and describes the changes. Pools keep their workers if their settings
// are the same, unless replace names them.
//
// No pool changes before each changed one has a ready worker. If one has none, applied is false. After that, an error
// means that an actor could not be registered.
func (s *Set) Update(ctx context.Context, configs Configs, replace ...string) (described []string, applied bool, err error) {
	s.forgetEnded()
	changes, err := s.plan(configs, replace)
	if err != nil {
		return nil, false, err
	}
	applied, err = s.apply(ctx, changes, registerTimeout+configs.StartTimeout())
	for _, c := range changes {
		switch hasNewPool := c.next != nil && c.next != c.old; {
		case hasNewPool && c.err != nil:
			c.next.end(errRetired)
			s.leaving = append(s.leaving, c.next)
		case hasNewPool:
			s.remove(c.old)
			s.current = append(s.current, c.next)
		}
		if c.old == nil {
			described = append(described, "started "+c.name)
		} else {
			described = append(described, "changed "+c.name)
		}
	}
	if !applied {
		return nil, false, err
	}
	for _, p := range slices.Clone(s.current) {
		if _, stays := configs[p.name]; !stays {
			s.remove(p)
			described = append(described, "removed "+p.name)
		}
	}
	return described, true, err
}

// forgetEnded moves the pools whose actor was canceled to leaving, so that they start again, and drops closed pools.
func (s *Set) forgetEnded() {
	s.current = slices.DeleteFunc(s.current, func(p *poolActor) bool {
		if p.life.Err() == nil && (p.keys == nil || !p.keys.isWithdrawn.Load()) {
			return false
		}
		s.leaving = append(s.leaving, p)
		return true
	})
	s.leaving = slices.DeleteFunc(s.leaving, func(p *poolActor) bool {
		select {
		case <-p.closed:
			return true
		default:
			return false
		}
	})
}

// remove lets p finish its jobs and end. It does nothing if p is nil.
func (s *Set) remove(p *poolActor) {
	if i := slices.Index(s.current, p); i >= 0 {
		s.current, s.leaving = slices.Delete(s.current, i, i+1), append(s.leaving, p)
		if p.keys != nil {
			p.keys.withdraw()
		} else {
			p.retire(s.node, p.actor, p.pool.Drain)
		}
	}
}

// plan returns the pools to start or change, or an error if one of them cannot work.
func (s *Set) plan(configs Configs, replace []string) (changes []*change, err error) {
	affected := Configs{}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		c := &change{name: name, cfg: configs[name]}
		if i := slices.IndexFunc(s.current, func(p *poolActor) bool { return p.name == name }); i >= 0 {
			c.old = s.current[i]
			was := c.old.cfg
			hasKeys := was.PerKey || c.cfg.PerKey // Then a new pool always takes the place of the old one.
			switch {
			case !slices.Contains(replace, name) && c.old.outdated == nil && reflect.DeepEqual(was, c.cfg):
				continue
			case !hasKeys && (was.Protocol == pool.Lines) == (c.cfg.Protocol == pool.Lines):
				c.next = c.old
			case !hasKeys && len(was.Slots)+len(c.cfg.Slots) > 0: // Two pools would run side by side, and share slots.
				return nil, fmt.Errorf("pools.%s: a pool with slots cannot change to or from protocol: %s; remove it in one reload, and add it in the next", name, pool.Lines)
			}
		}
		changes, affected[name] = append(changes, c), c.cfg
	}
	return changes, affected.Prepare()
}

// apply carries out all changes concurrently. They wait for each other at a barrier, and the first failure before it
// cancels the others. passed reports whether the barrier has opened.
func (s *Set) apply(ctx context.Context, changes []*change, timeout time.Duration) (passed bool, err error) {
	if slices.ContainsFunc(changes, func(c *change) bool { return len(c.cfg.Slots) > 0 || c.old != nil && len(c.old.cfg.Slots) > 0 }) {
		timeout += slotTimeout
	}
	ctx, stop := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no new worker was ready within %v", timeout))
	defer stop()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	open := make(chan struct{})
	var missing atomic.Int64
	missing.Store(int64(len(changes)))
	var wg sync.WaitGroup
	var first sync.Once
	for _, c := range changes {
		barrier := &pool.Barrier{Open: open, Arrive: sync.OnceFunc(func() {
			if ctx.Err() == nil && missing.Add(-1) == 0 {
				close(open)
			}
		})}
		wg.Go(func() {
			do := s.start
			if c.next != nil {
				do = s.roll
			}
			if c.err = do(ctx, c, barrier); c.err != nil {
				first.Do(func() { err = fmt.Errorf("pools.%s: %w", c.name, c.err) })
				if missing.Load() > 0 {
					fail(c.err)
				}
			}
		})
	}
	wg.Wait()
	return missing.Load() == 0, err
}

// start starts a new pool for c, and gives it an actor when b opens.
func (s *Set) start(ctx context.Context, c *change, b *pool.Barrier) (err error) {
	if c.old == nil {
		defer s.announce(ctx, c.name, c.cfg)()
	}
	for _, p := range s.leaving {
		if p.name == c.name && len(p.cfg.Slots) > 0 { // Its workers still hold the slots.
			if err := await(ctx, p.closed); err != nil {
				return fmt.Errorf("the removed pool of this name still runs jobs: %w", err)
			}
		}
	}
	if c.next, err = s.open(ctx, c.name, c.cfg); err != nil {
		return err
	}
	b.Arrive()
	if err := await(ctx, b.Open); err != nil {
		return err
	}
	if c.old != nil && c.old.keys != nil && c.cfg.PerKey { // A node has only one kind of each name.
		c.old.keys.withdraw()
	}
	return s.spawn(ctx, c.next)
}

// roll gives the pool of c new workers, which take over when b opens. If its endpoints change, a new actor is
// registered before the old one leaves.
func (s *Set) roll(ctx context.Context, c *change, b *pool.Barrier) error {
	p := c.old
	err := s.launch(c.name, c.cfg, func(cfg pool.Config, _ *slog.Logger) error {
		old, err := p.pool.Reload(ctx, cfg, b)
		if err == nil {
			p.cfg, p.outdated = c.cfg, cmp.Or(p.outdated, old)
		}
		return err
	})
	if err != nil {
		return err
	}
	if p.outdated == nil {
		s.declare(p.name, p.cfg, p.pool)
		return nil
	}
	previous := p.actor
	if err := s.spawn(ctx, p); err != nil {
		return err
	}
	p.retire(s.node, previous, p.outdated.Drain)
	p.outdated = nil
	return nil
}

// spawn gives p a new actor.
func (s *Set) spawn(ctx context.Context, p *poolActor) error {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	return p.spawn(ctx, s.node)
}

// await returns when done is closed, or with the cause of ctx.
func await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
