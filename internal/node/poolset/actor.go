package poolset

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/process/memlimit"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// A poolActor is a pool that runs as an actor.
type poolActor struct {
	name string
	cfg  pool.Config // as in the settings file
	pool *pool.Pool  // nil if keys is set
	keys *keyedPool  // nil unless the pool has per_key
	set  *Set
	// outdated is the entrance of actor if a reload has given the pool a new one, which has no actor yet.
	outdated *pool.Entrance

	life   context.Context // done when the pool must close; all its actors then end, too
	end    context.CancelCauseFunc
	closed chan struct{}  // closed when the pool's workers are gone
	wg     sync.WaitGroup // counts the goroutines that wait for the end of the pool or of an actor

	mu    sync.Mutex      // guards writes to actor, and reads by those goroutines
	actor *cluster.Portal // the latest actor
}

// open starts a pool, and returns a poolActor that has no actor yet. The caller must stop it.
func (s *Set) open(ctx context.Context, name string, cfg pool.Config) (*poolActor, error) {
	p := &poolActor{name: name, cfg: cfg, set: s, closed: make(chan struct{})}
	err := s.launch(name, cfg, func(full pool.Config, log *slog.Logger) (err error) {
		if cfg.PerKey {
			p.keys = &keyedPool{}
			full.Hold = p.keys.holdWith(s.Hold)
			if p.keys.Keyed, err = pool.NewKeyed(full, log, &s.byActor); err != nil {
				return err
			}
			if err = p.keys.Preload(ctx); err != nil {
				err = errors.Join(err, p.keys.Close(ctx, err))
			}
		} else {
			p.pool, err = pool.Start(ctx, full, log)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	p.life, p.end = context.WithCancelCause(context.Background())
	forget := s.cordon.cover(p.pool)
	p.wg.Go(func() {
		defer close(p.closed)
		defer forget()
		<-p.life.Done()
		_ = p.close(context.Background()) // stop returns the same error.
	})
	return p, nil
}

// close ends the workers, and waits for that. p.life is done.
func (p *poolActor) close(ctx context.Context) error {
	if p.keys != nil {
		return p.keys.Close(ctx, context.Cause(p.life))
	}
	return p.pool.Close(ctx)
}

// spawn starts an actor that serves the pool's current endpoints. When the latest actor is canceled, the pool closes.
func (p *poolActor) spawn(ctx context.Context, n *cluster.Node) error {
	if p.keys != nil {
		return p.addKind(ctx, n)
	}
	p.set.spawning.Store(p.name, nil)
	defer p.set.spawning.Delete(p.name)
	spawned := make(chan error, 1)
	p.wg.Go(func() { // The goroutine ends with the actor.
		var actor *cluster.Portal
		_ = n.Nursery(context.WithoutCancel(ctx), func(scope context.Context, nursery *cluster.Nursery) (err error) {
			if actor, err = nursery.Spawn(ctx, p.name, p.pool.Endpoints()...); err == nil {
				p.set.byActor.Store(actor.ID().UUID, p.pool)
				p.pool.ReportAs(actor.ID(), n)
				p.set.declare(p.name, p.cfg, p.pool)
				p.mu.Lock()
				p.actor = actor
				p.mu.Unlock()
				context.AfterFunc(p.life, func() { _ = actor.Cancel(scope, context.Cause(p.life)) })
			}
			spawned <- err
			return err
		}) // The actor's callers get the error.
		if actor != nil {
			p.set.byActor.Delete(actor.ID().UUID)
		}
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
		_ = n.Internal(door.Key{}).DrainActor(brief, actor.ID()) // Jobs may run for longer.
		// drain returns before the last result is sent, so wait for the actor, too.
		if drain(p.life) == nil && n.Internal(door.Key{}).DrainActor(p.life, actor.ID()) == nil {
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
	return p.close(ctx)
}

// slowStart is how long a pool may take to start before the node logs that it is waiting.
const slowStart = 2 * time.Second

// A node logs these messages for a pool that starts slowly. tandem local prints them, too.
const (
	MsgLoading = "workers are loading"
	MsgLoaded  = "workers are ready"
)

// launch calls start, which starts workers, with the complete settings and the logger of a pool. It logs if that takes
// long, and adds a hint to an error.
func (s *Set) launch(name string, cfg pool.Config, start func(pool.Config, *slog.Logger) error) error {
	log := s.log.With(slog.String("pool", name))
	if err := s.claim(cfg.Owner); err != nil {
		return err
	}
	s.notePrivate(name, cfg)
	cfg.Name = name
	cfg.NodeMemory = memlimit.Get()
	cfg.MaxMessage = s.node.MaxMessage()
	cfg.Jobs = s.jobs
	cfg.CheckCaller = func(ctx context.Context) error { return grant.CheckCaller(ctx, s.node) }
	cfg.Waits = s.waits
	cfg.Values = s.Values
	cfg.Grants = s.Grants
	cfg.Secrets = s.Secrets
	cfg.Hold = s.Hold
	begun := time.Now()
	// Log: The workers of a pool take long to start.
	late := time.AfterFunc(slowStart, func() { log.Info(MsgLoading) })
	err := start(cfg, log)
	if !late.Stop() && err == nil {
		// Log: The workers that were loading have started.
		log.Info(MsgLoaded, slog.String("reason", "it took "+time.Since(begun).Round(time.Second).String()))
	}
	switch _, isRights := errors.AsType[*pool.UnenforceableError](err); {
	case err == nil:
		return nil
	case isRights:
		return usererr.Errorf(usererr.Failed, hintRights, "%w", err)
	case errors.Is(err, pool.ErrFork):
		return usererr.Errorf(usererr.Failed, `see "Forked workers" in docs/pools.md`, "%w", err)
	case cfg.Protocol == pool.HTTP:
		return usererr.Errorf(usererr.Failed, `docs/workers.md says what a server must do, under "HTTP servers"`, "%w", err)
	case cfg.Protocol == pool.MCP:
		return usererr.Errorf(usererr.Failed, `the server must speak MCP on its standard input and output; see "MCP servers" in docs/agents.md`, "%w", err)
	}
	return usererr.Errorf(usererr.Failed, "find out why with: tandem worker check "+usererr.Verbatim(usererr.Quote(cfg.Command...)), "%w", err)
}

// claim tells the servers that the node works for owner, unless that is empty. It lasts until the node closes, because
// jobs outlast a reload that changes the owner of their pool.
func (s *Set) claim(owner string) error {
	if _, isClaimed := s.claimed.Load(owner); isClaimed || owner == "" {
		return nil
	}
	q := queue.ClientOf(s.node.Internal(door.Key{}).Journal())
	_, err := owners.Claim(q.Bus, q.Realm, s.node.ID().Node.UUID, owner)
	if err == nil {
		s.claimed.Store(owner, nil)
	}
	return err
}

// declare tells the queue which runs a pool takes. ready is nil while it loads.
func (s *Set) declare(name string, cfg pool.Config, ready *pool.Pool) {
	if s.Declare == nil {
		return
	}
	p := queue.Pool{Name: name, Node: s.node.ID().Node.Name, NoPrograms: cfg.Protocol != pool.Lines, Allow: cfg.Allow, Private: !cfg.KeepsHistory()}
	if ready != nil {
		p.Endpoints, p.Allow = ready.EndpointNames(), ready.Owners()
		p.Owner = cfg.Owner
		p.Schedules = make(map[string]queue.PoolSchedule)
		for _, d := range ready.Schedules() {
			p.Schedules[d.Endpoint], _ = pool.ReadSchedule(d) // The pool has checked it.
			if typo := cron.Typo(d.Cron); typo != nil {
				// Log: The code declares a schedule whose cron expression has a typo. The functions work, but the servers
				// refuse the schedule unless they already have it with that expression.
				s.log.Warn("schedule has a typo", slog.String("schedule", name+"/"+d.Endpoint), slog.String("reason", typo.Error()))
			}
		}
	}
	s.Declare(p)
}

// announce tells the cluster that the workers of a pool are starting, until done is called.
func (s *Set) announce(ctx context.Context, name string, cfg pool.Config) (done func()) {
	if cfg.Protocol != pool.Lines && !cfg.PerKey { // Other pools are ready at once.
		s.declare(name, cfg, nil)
		done, _ = s.node.Internal(door.Key{}).Starting(ctx, name) // If no registrar answers, registering the pool reports that.
	}
	if done == nil {
		return func() {}
	}
	return done
}
