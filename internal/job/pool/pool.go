package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/job/archive"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// A Pool runs jobs in processes. It is safe for concurrent use.
type Pool struct {
	cfg         atomic.Pointer[settings] // See config.
	isReloading atomic.Bool              // See [Pool.Code].
	log         *slog.Logger
	group       *process.Group
	meter       *meter
	killAll     context.CancelFunc // Kills all processes at once.
	killCtx     context.Context    // Done after killAll. It belongs to the pool, not to a call.
	closing     chan struct{}      // Closed when Close is called.
	wg          sync.WaitGroup     // For the goroutines of all workers.
	parents     sync.WaitGroup     // For those of the processes from which workers are forked.
	storage     storage
	guards      sync.Map   // Maps the UUID of a caller to its [*Guard].
	trackers    sync.Map   // Maps a [sender] to its [*Tracker].
	entity      *keyWorker // nil unless the pool runs one key of a [Keyed], which then owns group and meter.

	fetchLimit atomic.Int64 // See FetchLimit.
	isCordoned atomic.Bool  // As in the scheduler, for those who do not hold mu.

	mu            sync.Mutex // Guards what follows.
	scheduler     *scheduler.Machine
	trialSettings *settings // The settings that wait for their first worker, or nil.
	entrance      *Entrance // The current endpoints.
	workers       map[uint64]*proc
	jobs          map[uint64]*job
	lastJob       uint64
	timer         *time.Timer // For the scheduler's next tick.
	timerDue      time.Time   // When timer fires; zero if it is stopped.
	count         Stats       // The counters that only grow.
	reporter      reporter
}

// Start starts a pool and its workers. It returns when the first worker is ready, or an error if all of them
// fail. ctx is for Start only. log gets the output and the failures of workers; it may be nil.
func Start(ctx context.Context, cfg Config, log *slog.Logger) (*Pool, error) {
	if cfg.PerKey {
		return nil, errors.New("pool: a pool with per_key needs NewKeyed")
	}
	s, err := newSettings(cfg)
	if err != nil {
		return nil, err
	}
	p := newPool(s, process.NewGroup(), log)
	if p.meter, err = newMeter(p.config().MeterProvider, p.config().Name, p.Stats); err != nil {
		return nil, errors.Join(fmt.Errorf("pool: %w", err), p.group.Close(ctx))
	}
	p.killCtx, p.killAll = context.WithCancel(context.Background())
	// The hour is a placeholder: the timer is reset to each deadline of the scheduler.
	p.timer = time.AfterFunc(time.Hour, p.tick)
	if _, err := p.apply(ctx, s); err != nil {
		return nil, errors.Join(err, p.Close(ctx))
	}
	return p, nil
}

// newPool returns a pool without workers. The caller must still set its meter, timer and killCtx, which differ between
// an ordinary pool and one that serves a single key of a [Keyed]. A nil log discards.
func newPool(s *settings, group *process.Group, log *slog.Logger) *Pool {
	p := &Pool{
		log: cmp.Or(log, slog.New(slog.DiscardHandler)), group: group, closing: make(chan struct{}),
		scheduler: scheduler.New(), workers: map[uint64]*proc{}, jobs: map[uint64]*job{},
		storage: storage{unpack: archive.Unpack, probe: probeDisk},
	}
	p.cfg.Store(s)
	return p
}

// config returns the current settings. Workers keep the settings with which they were started.
func (p *Pool) config() *settings { return p.cfg.Load() }

// KeepsHistory reports [Config.KeepsHistory] of the current settings.
func (p *Pool) KeepsHistory() bool { return p.config().KeepsHistory() }

// Close fails all waiting jobs, cancels all running ones, stops all workers at the same time, and returns when none of
// their processes is left. That takes at most the sum of the timeouts in the [Ladder], the steps from a request to
// cancel up to SIGKILL. When ctx is done, all processes are killed at once. Close may be called twice; both calls wait.
func (p *Pool) Close(ctx context.Context) error {
	defer context.AfterFunc(ctx, p.killAll)()
	p.endWorkers()
	p.meter.close()
	err := p.group.Close(ctx)
	// Nothing is left to kill, so this only releases the context.
	p.killAll()
	return err
}

// endWorkers closes the scheduler, waits until all workers and the processes that forked them are gone, and stops
// reporting the pool's work to the registrars. It leaves the process group and the metrics open, because a [Keyed]
// shares them among the pools of all its keys. It may be called twice.
func (p *Pool) endWorkers() {
	p.mu.Lock()
	select {
	case <-p.closing:
	default:
		close(p.closing)
	}
	p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Closed})
	p.mu.Unlock()
	p.wg.Wait()
	p.mu.Lock()
	removeFromJournal := p.reporter.removeFromJournal
	p.mu.Unlock()
	// It is nil if the reporting never began: the pool had no actor, or a Keyed reports for it.
	if removeFromJournal != nil {
		removeFromJournal()
	}
	// This ends the processes that fork workers, and gives up the pool's use of the HTTP gateway through which jobs
	// call the cluster.
	p.config().release()
	p.parents.Wait()
	p.timer.Stop()
}

// tellScheduler passes an event to the scheduler, and carries out its orders.
func (p *Pool) tellScheduler(in scheduler.Input) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tellSchedulerLocked(in)
}

// tick runs when the timer fires, and lets the scheduler act on its deadlines. It clears timerDue first, so that the
// timer is set again for the next one.
func (p *Pool) tick() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timerDue = time.Time{}
	p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Tick})
}

// tellSchedulerLocked passes an event to the scheduler, carries out the resulting orders, and sets the timer for the
// next deadline. A pool may serve an entity, an actor that exists once for each key. If such a pool has closed, that
// actor ends too. mu is held.
func (p *Pool) tellSchedulerLocked(in scheduler.Input) {
	orders := p.scheduler.Step(time.Now(), in)
	// End the entity before any job returns, so that the next call goes to its next instance.
	if p.entity != nil && p.scheduler.IsClosed() {
		p.entity.endEntity()
	}
	for _, o := range orders {
		p.execute(o)
	}
	// Nearly every job postpones a deadline. An early tick is cheaper than moving the timer each time.
	// A zero time means no deadline, or a stopped timer.
	if due := p.scheduler.Wake(); !due.IsZero() && (p.timerDue.IsZero() || due.Before(p.timerDue)) {
		p.timerDue = due
		p.timer.Reset(time.Until(due))
	}
}

// execute carries out an order of the scheduler. mu is held, so anything that may block runs in a goroutine.
func (p *Pool) execute(o scheduler.Order) {
	j, w := p.jobs[o.Job], p.workers[o.Worker]
	switch o.Action {
	case scheduler.Start:
		p.count.Started++
		p.start(o, j)
	case scheduler.Run:
		w.assign(j)
		// Measuring processor time takes longer than a short job, so it begins only after a delay.
		p.countCPUAfter(w, cpuDelay)
	case scheduler.Ask:
		// Ask the worker to cancel the job. Ending the job's context first lets the pool buffer more of its output, so
		// that a caller that reads slowly cannot delay the worker's answer to the cancel.
		j.cancelActive()
		j.cancelSentAt = time.Now()
		p.wg.Go(func() { _ = p.sendCancel(w, j) }) // Ends when the worker has read the frame, or is stopped.
	case scheduler.Ping:
		// The goroutine ends when the worker has read the frame, or is stopped.
		p.wg.Go(func() { _ = w.conn.Write(&worker.Frame{Kind: worker.KindPing}) })
	case scheduler.Stop:
		w.beginStop(o.Cause, j)
	case scheduler.Kill:
		w.kill()
	case scheduler.Invite:
		// j stands for a waiting caller, who may now send its job.
		j.signal()
	case scheduler.Tell:
		// j stands for a caller that keeps its waiting jobs itself, and must be told how many the pool will take. A
		// reason says why some of its jobs were refused.
		j.endReason = cmp.Or(o.Reason, j.endReason)
		j.signal()
	case scheduler.End:
		p.endJob(j, o.Reason)
	case scheduler.Commit, scheduler.Rollback:
		// The settings of a start or reload take effect, or are dropped.
		p.decide(o.Action == scheduler.Commit)
	case scheduler.Probation:
		p.wg.Go(func() {
			// Log: Jobs fail in this `slot` and not in others, so it gets only trial jobs until one succeeds. If this
			// lasts, check the slot's device.
			p.log.Warn("worker keeps failing", slog.String("program", p.config().commandLine()), slog.Int("slot", o.Slot))
		})
	}
}

// endJob removes j from the pool, and wakes the goroutine that waits for its end. An entry with notify is only a
// waiting caller, so its stream ends, and it is not counted as a refused job. mu is held.
func (p *Pool) endJob(j *job, why scheduler.Reason) {
	if j.notify != nil {
		j.cancelActive()
	} else if why == scheduler.Refused || why == scheduler.OverShare {
		// Too many jobs were waiting, either in all (Refused) or from this owner (OverShare).
		p.count.Refused++
	}
	if j.worker != nil {
		delete(j.worker.jobs, j.id)
	}
	delete(p.jobs, j.id)
	j.endReason = why
	close(j.ended)
}

// Stats returns the pool's cumulative counters, with the scheduler's current numbers of workers and jobs. Workers and
// Capacity include the extra (further) workers that run for nested calls. A pool that cannot store files counts as
// down.
func (p *Pool) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, now := p.count, p.scheduler.Stats()
	s.Starting = now.Starting
	s.Idle = now.Idle
	s.Busy = now.Busy
	s.Dying = now.Stopping
	s.Queued = now.Queued
	s.Workers = p.config().Workers + now.Further
	s.Running = now.Running
	s.Capacity = now.Capacity + now.Further*p.config().Concurrency
	s.Suspect = now.Suspect
	s.Asleep = now.Asleep
	s.Down = now.Down
	if now.NoStorage {
		s.Down, s.NoStorage = true, p.storage.problem()
	}
	return s
}
