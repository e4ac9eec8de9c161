package pool

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/spread"
	"github.com/tandem-actors/tandem/worker"
)

// A Pool runs jobs in processes. It is safe for concurrent use.
type Pool struct {
	cfg     Config
	log     *slog.Logger
	group   *process.Group
	rights  *process.Restrictions // They apply to all programs of the pool.
	meter   *meter
	abort   context.CancelFunc // Kills all processes at once.
	killCtx context.Context    // Done after abort. It belongs to the pool, not to a call.
	wg      sync.WaitGroup     // For the goroutines of all workers.
	first   chan error         // The error, or nil, of the first worker to fail or to be ready.

	mu        sync.Mutex // Guards what follows.
	machine   machine
	workers   map[uint64]*proc
	jobs      map[uint64]*job
	lastJob   uint64
	serves    []worker.Declared // The endpoints that the first worker, or the Config, has declared.
	endpoints string            // The names of all endpoints, as in [spread.Place].
	failure   error             // Why the latest worker that never had a job has failed.
	timer     *time.Timer       // For the machine's next tick.
	due       time.Time         // When timer fires; zero if it is stopped.
	count     Stats             // The counters that only grow.
	reporter  reporter
}

// Start starts a pool and its workers. It returns when the first worker is ready, or an
// error if that one fails. ctx is for Start only. log gets the output and the failures of
// workers; it may be nil.
func Start(ctx context.Context, cfg Config, log *slog.Logger) (*Pool, error) {
	if err := cfg.Check(); err != nil {
		return nil, fmt.Errorf("pool: %w", err)
	}
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	cfg = cfg.withDefaults()
	rights, err := cfg.Prepare()
	if err != nil {
		return nil, err
	}
	p := &Pool{
		cfg: cfg, log: log, group: process.NewGroup(), rights: rights, first: make(chan error, 1),
		machine: machine{rules: cfg.rules()}, workers: map[uint64]*proc{}, jobs: map[uint64]*job{},
	}
	p.machine.queue.Policy = spread.Policy{Fair: cfg.Fair, Workers: cfg.PerOwner.Workers, Queue: cfg.PerOwner.Queue}
	if p.meter, err = newMeter(p); err != nil {
		return nil, fmt.Errorf("pool: %w", err)
	}
	p.killCtx, p.abort = context.WithCancel(context.Background())
	p.timer = time.AfterFunc(time.Hour, func() { p.step(input{event: tick}) })
	if cfg.Protocol == Lines {
		for _, name := range cfg.Endpoints {
			p.serves = append(p.serves, worker.Declared{Name: name, Streams: true})
		}
		return p, nil
	}
	p.step(input{event: tick})
	select {
	case err = <-p.first:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("pool: start %s: %w", p.name(), err), p.Close(ctx))
	}
	return p, nil
}

// name returns the command, for errors and logs.
func (p *Pool) name() string { return fmt.Sprintf("%.80s", strings.Join(p.cfg.Command, " ")) }

// Close fails all waiting jobs, cancels all running ones, ends all workers at the same
// time, and returns when none of their processes is left. That takes as long as the
// Ladder at most. When ctx is done, all processes are killed at once. Close may be called
// twice; both calls wait.
func (p *Pool) Close(ctx context.Context) error {
	defer context.AfterFunc(ctx, p.abort)()
	p.step(input{event: closing})
	p.wg.Wait()
	p.mu.Lock()
	forget := p.reporter.forget
	p.mu.Unlock()
	if forget != nil {
		forget()
	}
	p.timer.Stop()
	p.meter.close()
	err := p.group.Close(ctx)
	p.abort()
	return err
}

// step passes an event to the machine, and carries out its orders.
func (p *Pool) step(in input) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance(in)
}

// advance is step with mu held.
func (p *Pool) advance(in input) {
	for _, o := range p.machine.step(time.Now(), in) {
		p.execute(o)
	}
	if due := p.machine.wake(); !due.Equal(p.due) {
		p.due = due
		if due.IsZero() {
			p.timer.Stop()
		} else {
			p.timer.Reset(time.Until(due))
		}
	}
}

// execute carries out an order. It does not wait. mu is held.
func (p *Pool) execute(o order) {
	j, w := p.jobs[o.job], p.workers[o.worker]
	switch o.act {
	case start:
		p.count.Started++
		p.start(o.worker, j)
	case run:
		w.jobDone, w.job, w.used = make(chan struct{}), j, true
		j.worker = w
		j.assigned <- w
	case ask:
		w.asked = j
		j.limitOutput(p.machine.rules.keep / 2) // The answer follows the messages, so a slow opener delays it.
		p.wg.Go(func() { _ = j.sendCancel(w) }) // Ends when the worker has read the frame, or is stopped.
	case stop:
		w.leaving, w.last = true, j
		if j != nil {
			j.endActive()
		}
		if j != nil && w.asked != j {
			w.cancel = j
		}
		w.stop()
	case kill:
		w.kill()
	case call:
		close(j.called)
	case end:
		if (o.why == refused || o.why == overShare) && j.called == nil {
			p.count.Refused++
		}
		if j.called != nil {
			j.endActive()
		}
		delete(p.jobs, o.job)
		j.ended <- o.why
	}
}

// Stats are numbers about a pool.
type Stats struct {
	Starting, Idle, Busy, Dying int     // Workers, now.
	Queued                      int     // Jobs that wait, now.
	Share                       float64 // Like Queued, but a job that waits for n pools counts as 1/n.

	Started uint64 // Workers that were started.
	Failed  uint64 // Workers that ended by themselves, or were ended because they were broken.
	Jobs    uint64 // All jobs, those that were refused too.
	Refused uint64 // Jobs that were refused because too many waited.
	Late    uint64 // Frames about jobs that had ended.

	// Workers that the pool ended, by the step that ended them: a request in the protocol, SIGINT, SIGTERM or
	// SIGKILL.
	Asked, Interrupted, Terminated, Killed uint64
	Survivors                              uint64 // Processes that were still there some time after SIGKILL.
}

// Stats returns the current numbers.
func (p *Pool) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, of := p.count, p.machine.count()
	s.Starting, s.Idle, s.Busy, s.Dying = of[starting], of[idle], of[busy]+of[asked], of[ending]
	s.Queued, s.Share = p.machine.queue.Waiting(), p.machine.queue.Share()
	return s
}

// Endpoints returns the endpoints of the pool, and one at which callers wait, for [cluster.Node.Spawn]. After
// Close they fail with [cluster.ErrClosed].
func (p *Pool) Endpoints() []cluster.Endpoint {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []cluster.Endpoint
	for _, d := range p.serves {
		all = append(all, p.endpoint(d))
	}
	all = append(all, p.execs()...)
	for i, e := range all {
		all[i] = e.WithCancelGrace(process.Ladder(p.cfg.Ladder).Longest() + outputWait)
	}
	return append(all, p.queueEndpoint())
}
