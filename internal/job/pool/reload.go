package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// ErrProtocolChanged is returned by [Pool.Reload] if only one of the old and the new settings has protocol [Lines].
// Waiting jobs cannot move between these, so the caller must drain the pool and start another.
var ErrProtocolChanged = errors.New("a running pool cannot change to or from protocol: " + Lines)

// settings are a checked Config with its defaults, and what the pool has learned from the workers that have it.
type settings struct {
	Config
	rights  *process.Restrictions // They apply to all its programs.
	decided chan error            // Gets nil when the settings apply, or why they are dropped.
	dropped chan struct{}         // Closed if they are dropped.
	barrier *Barrier              // If not nil, their workers wait for it before they count as ready.
	gateway string                // The URL of the gateway for jobs, or "". apply sets it.
	release func()                // Ends their hold of that gateway, and their parents. It may be called twice.
	forker  *forker               // nil without Fork.
	reloads int                   // How many settings have applied before them.

	codeHash atomic.Pointer[string] // See [Pool.Code]. It is nil before the first hello.

	// The pool's mu guards what follows.
	serves       []worker.Declared    // The endpoints that the first worker, or the Config, has declared.
	runPolicies  map[string]RunPolicy // What the first worker has declared, by endpoint.
	schedules    []worker.Schedule    // Those of the first worker. They do not change once the settings apply.
	tools        value.JSON           // The tools that the first MCP server has listed.
	startFailure error                // Why the latest worker that never had a job has failed.
	replaced     *Entrance            // The entrance that did not fit these settings, or nil.
}

// newSettings checks cfg, fills in its defaults, and prepares this process to enforce its restrictions on jobs.
func newSettings(cfg Config) (*settings, error) {
	if err := cfg.Check(); err != nil {
		return nil, fmt.Errorf("pool: %w", err)
	}
	s := &settings{Config: cfg.withDefaults(), decided: make(chan error, 1), dropped: make(chan struct{}), release: func() {}}
	// A plain program cannot declare endpoints, so they come from cfg. Each streams the program's output.
	if s.Protocol == Lines {
		for _, name := range s.Endpoints {
			s.serves = append(s.serves, worker.Declared{Name: name, Streams: true})
		}
	}
	var err error
	s.rights, err = s.Prepare()
	return s, err
}

// commandLine returns the command, for errors and logs.
func (s *settings) commandLine() string { return fmt.Sprintf("%.80s", strings.Join(s.Command, " ")) }

// workerCommand returns the command that starts the program, with more arguments after its own. slot is the number of
// the worker, which may have its own variables in Slots.
func (s *settings) workerCommand(slot int, more ...string) process.Command {
	c := s.command(more...)
	if len(s.Slots) > 0 {
		c.Env = append(c.Env, environ(s.Slots[slot])...)
	}
	c.Env = append(c.Env, worker.EnvSlot+"="+strconv.Itoa(slot))
	// A plain program (Lines) runs one job, so concurrency does not apply.
	if s.Protocol != Lines {
		c.Env = append(c.Env, worker.EnvConcurrency+"="+strconv.Itoa(s.Concurrency))
	}
	// Jobs that may call other actors learn the gateway for that, and that a call to their own pool cannot wait
	// forever.
	if s.gateway != "" {
		c.Env = append(c.Env, grant.EnvGateway+"="+s.gateway, envLends+"=1")
	}
	// Keep jobs from using the saved logins of the node's user.
	c.Env = append(c.Env, s.loginEnv(slot, more)...)
	c.Restrictions = s.rights
	return c
}

// Code describes the code of the workers: its hash, which is empty unless all have declared the same one, how many
// reloads have succeeded, and whether another is in progress.
func (p *Pool) Code() (hash string, reloads int, isReloading bool) {
	isReloading = p.isReloading.Load() // First, so that a reload that ends just now shows in one of the results.
	s := p.config()
	if declared := s.codeHash.Load(); declared != nil {
		hash = *declared
	}
	return hash, s.reloads, isReloading
}

// noteCodeHash records what a worker has declared. Files may change without a reload, so workers may disagree. The
// pool's mu is held.
func (s *settings) noteCodeHash(hash string) {
	if old := s.codeHash.Load(); old != nil && *old != hash {
		hash = ""
	}
	s.codeHash.Store(&hash)
}

// A Barrier lets several pools change their settings together, or not at all.
type Barrier struct {
	Arrive func()          // Called at least once when the pool is ready for the change.
	Open   <-chan struct{} // Closed when the change may happen.
}

// Reload replaces all workers by ones with the settings cfg. It returns when the first new worker is ready. From
// then on, new workers get all jobs that have not begun, and each old worker stops when its jobs have ended.
//
// If slots have variables, an old and a new worker never share one. So the first new worker waits for the jobs of
// one old worker, unless a slot is vacant.
//
// If cfg is wrong, no new worker can start, or ctx is done first, Reload returns an error, and the pool goes on with
// its old settings. The pool keeps its MeterProvider in any case. Reload fails while another one is in progress.
//
// An actor cannot change its endpoints. If the new settings need that, old is not nil. The caller then spawns a new
// actor with [Pool.Endpoints], calls old.Drain, and cancels the old actor.
//
// If b is not nil, the change waits until that opens.
func (p *Pool) Reload(ctx context.Context, cfg Config, b *Barrier) (old *Entrance, err error) {
	s, err := newSettings(cfg)
	if err != nil {
		return nil, err
	}
	// Waiting jobs cannot move between plain programs (Lines) and workers.
	if (s.Protocol == Lines) != (p.config().Protocol == Lines) {
		return nil, ErrProtocolChanged
	}
	s.barrier = b
	// Usually the first new worker waits for the barrier. With Lines, no worker starts before a job, so wait here.
	if s.Protocol == Lines {
		if err := s.awaitBarrier(ctx); err != nil {
			return nil, err
		}
	}
	return p.apply(ctx, s)
}

// awaitBarrier announces that this pool is ready to switch to s, and waits for the other pools that reload together
// with it. Without a barrier, the pool reloads alone. If s is dropped meanwhile, the wait ends without an error,
// because the reload itself reports that.
func (s *settings) awaitBarrier(ctx context.Context) error {
	if s.barrier == nil {
		return nil
	}
	s.barrier.Arrive()
	select {
	case <-s.barrier.Open:
	case <-s.dropped:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// apply tries out the settings s, and waits for the result: they take effect when their first worker is ready, and are
// dropped if it fails. If ctx ends first, the trial is aborted, unless it has just succeeded. An actor cannot change
// its endpoints, so if s changes them, replaced has the previous ones, and the caller must start a new actor.
func (p *Pool) apply(ctx context.Context, s *settings) (replaced *Entrance, err error) {
	// Workers call other actors through a local HTTP gateway, which must run for as long as s is in use.
	url, release, err := s.holdGateway()
	if err != nil {
		return nil, err
	}
	s.gateway, s.release = url, release
	// If s forks its workers from preloaded processes, this makes s.release end those, too. None starts before the
	// first worker, so until then release is enough.
	s.startForker(p.group, p.log, &p.parents)
	p.mu.Lock()
	if p.trialSettings != nil {
		p.mu.Unlock()
		release()
		return nil, errors.New("pool: another reload is in progress")
	}
	p.trialSettings = s
	if old := p.config(); old != s {
		s.reloads = old.reloads + 1
		p.isReloading.Store(true)
	}
	p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Configured, Rules: new(s.rules())})
	p.mu.Unlock()
	select {
	case err = <-s.decided:
	case <-ctx.Done():
		p.mu.Lock()
		if p.trialSettings == s {
			p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Aborted})
		}
		p.mu.Unlock()
		if err = <-s.decided; err != nil {
			err = context.Cause(ctx)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("pool: start %s: %w", s.commandLine(), err)
	}
	return s.replaced, nil
}

// decide puts the new settings that were being tried out into effect, or drops them. It frees the resources of the
// settings that lose, and wakes the waiting reload. At the pool's start, the old and new settings are the same. mu is
// held.
func (p *Pool) decide(commit bool) {
	s := p.trialSettings
	p.trialSettings = nil
	defer p.isReloading.Store(false)
	if !commit {
		s.release()
		// Wake the new workers that wait for other pools to finish the same reload.
		close(s.dropped)
		// If no worker failed, the pool closed or the reload was aborted.
		s.decided <- cmp.Or(s.startFailure, cluster.ErrClosed)
		return
	}
	if old := p.cfg.Swap(s); old != s {
		old.release()
	}
	// The entrance is the set of endpoints through which callers reach the pool, and it cannot change. A new one is
	// needed at the start, and if s has other endpoints or needs more time for cancels. The reload returns the old one
	// (s.replaced), for its caller to drain.
	if p.entrance == nil || !p.entrance.fits(s) {
		s.replaced, p.entrance = p.entrance, newEntrance(p, s)
	}
	s.decided <- nil
}
