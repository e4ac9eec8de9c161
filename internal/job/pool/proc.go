package pool

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

const (
	// orphanWait is how long output is read after the end of a worker. A process that could not be killed may still
	// hold it open.
	orphanWait = time.Second
	// survivorPoll is the pause between two looks at such processes.
	survivorPoll = time.Second
)

// A proc is a worker and its process.
type proc struct {
	id      uint64
	slot    int
	cfg     *settings
	link                   // Zero until it is started.
	adapter sync.WaitGroup // With the protocol HTTP or MCP, the goroutine at the other end of link.
	stderr  output.Tail
	router  output.Router
	exit    process.Exit      // Set when it is gone.
	span    trace.SpanContext // That of its job, if it is a program.

	// These fields are set before the worker is ready.
	endpoints       []worker.Declared
	features        []worker.Feature
	checksProcesses bool // The pool looks for processes that a canceled job has left.
	isImporting     bool // It is the parent of forked workers, and is not ready yet.

	stop     context.CancelFunc // Begins to end the process by the ladder.
	stopping <-chan struct{}    // Closed by stop.
	kill     context.CancelFunc // Cancels killCtx.
	killCtx  context.Context    // Done when the process must be killed at once.

	jobsMu  sync.Mutex // Guards running. It is held while the temporary directory is cleared, so no job begins.
	running int        // The number of jobs between beginJob and releaseJob.

	appMu   sync.Mutex    // Guards appMark.
	appMark *process.Mark // The start of the first job of an app that has left processes. It is nil when they are gone.

	// What follows is guarded by the pool's mu.
	jobs         map[uint64]*job // Its jobs that have not ended.
	hasHadJob    bool            // Whether it has had a job.
	failure      error           // Why it is broken, or has ended by itself.
	retireReason string          // Why it has retired, or "".
	stopCause    scheduler.Cause // Why it was ordered to stop, or 0.
	canceledJob  *job            // The job whose cancel is that cause, or nil.
	// cancelWaited is how long that job had had to answer before the order. It is 0 if the worker could not have
	// stayed.
	cancelWaited time.Duration
	// replacedErr says what that job has done, and who canceled it.
	replacedErr *ReplacedError
	leftRunning string // What that job has left running, or "". Other callers must not see it.

	isCPUDue bool // See countCPUAfter.
}

// newProc returns a proc that has no process yet. Unless isWorker is set, it is a program for one job.
func newProc(cfg *settings, isWorker bool) *proc {
	w := &proc{cfg: cfg, jobs: map[uint64]*job{}}
	if isWorker {
		// A worker serves many jobs, so it tags each job's output. The secret keeps printed data from passing for a
		// tag.
		w.router.Secret = rand.Text()
		// The output of jobs may overlap with concurrency, and with servers, which also log after they have answered.
		w.router.IsShared = cfg.Concurrency > 1 || cfg.Protocol == HTTP || cfg.Protocol == MCP
		w.stderr.Secret = w.router.MarkPrefix()
	}
	return w
}

// has reports whether w has announced a feature.
func (w *proc) has(f worker.Feature) bool { return slices.Contains(w.features, f) }

// start starts the worker that o describes. If j is not nil, the worker is a program for that job only. mu is held.
func (p *Pool) start(o scheduler.Order, j *job) {
	ctx, stop := context.WithCancel(context.Background())
	cfg := p.config()
	// A trial worker tests new settings before they take effect.
	if o.Trial {
		cfg = p.trialSettings
	}
	w := newProc(cfg, j == nil)
	w.id, w.slot = o.Worker, o.Slot
	// stop ends the process gracefully, and kill at once.
	w.stop, w.stopping = stop, ctx.Done()
	w.killCtx, w.kill = context.WithCancel(p.killCtx)
	p.workers[w.id] = w
	if j != nil {
		w.jobs[j.id] = j
		j.worker = w
		j.begin()
		// Label the program's log lines with the ids of its job.
		w.stderr.Begin(j.label())
		w.span = trace.SpanContextFromContext(j.ctx)
	}
	// Keep the HTTP gateway, through which jobs call other actors, running as long as the process. That cannot fail,
	// because the pool already keeps the gateway running for these settings.
	_, release, _ := w.cfg.holdGateway()
	p.wg.Go(func() { // Ends with the process, which is killed if it does not stop in time.
		defer release()
		defer stop()
		defer w.kill()
		if j != nil {
			p.runProgram(ctx, w, j)
		} else {
			p.runWorker(ctx, w)
		}
	})
}

// runWorker starts a worker and returns when it has ended: by itself, or because ctx was done.
//
// In a reload of several pools, the worker counts as ready only when all of them are. The failure of a worker that
// never had a job is saved, to tell callers why no worker can start.
func (p *Pool) runWorker(ctx context.Context, w *proc) {
	var reader sync.WaitGroup
	err := p.prepare(ctx, w)
	if err == nil {
		err = w.cfg.awaitBarrier(ctx)
	}
	if err != nil {
		p.reportBroken(w, err)
	} else {
		// Keepable says that the worker may be reused after one of its jobs is canceled.
		p.tellScheduler(scheduler.Input{Event: scheduler.Ready, Worker: w.id, Keepable: w.isKeepable(), Pingable: w.has(worker.FeaturePing)})
		reader.Go(func() { p.read(w) }) // Ends with the pipe.
		select {
		case <-ctx.Done():
		case <-w.tree.Exited():
		}
	}
	// w.tree is nil if the process never started.
	if w.tree != nil {
		w.exit = p.stopProcess(w)
		reader.Wait()
		_ = w.out.Close()
	}
	p.mu.Lock()
	if w.failure != nil {
		w.failure = w.describeFailure()
		// The error of a worker that had a job may quote that job's output, which other callers must not see.
		if !w.hasHadJob {
			w.cfg.startFailure = w.failure
		}
	}
	p.mu.Unlock()
	p.removeWorker(w, scheduler.Input{Event: scheduler.Exited})
}

// beginStop carries out the scheduler's order to stop w, and records the cause for the log and for the errors of its
// jobs. culprit is the job whose cancel is the cause, or nil. A worker that is stopped after a cancel or because the
// pool closes still responds, so its jobs are canceled to let them clean up. The pool's mu is held.
func (w *proc) beginStop(cause scheduler.Cause, culprit *job) {
	w.stopCause, w.canceledJob = cause, culprit
	switch cause {
	case scheduler.Unresponsive:
		w.failure = fmt.Errorf("it did not answer a ping within %v", w.cfg.Ping.Timeout)
	case scheduler.Failing:
		w.failure = errors.New("its jobs kept failing, while those of other workers succeeded")
	case scheduler.Damaged:
		// An earlier cancel probably broke the worker. Its remaining jobs fail with this error.
		w.replacedErr = &ReplacedError{Damaged: true}
	case scheduler.Cancel:
		// The other jobs of the worker learn whose cancel ended them. Answered says that the culprit returned, but left
		// a thread or process running. Its name stays out of that error, because other callers must not see details of
		// the culprit's work.
		w.replacedErr = &ReplacedError{Answered: culprit.answer != nil, owner: culprit.owner}
		w.leftRunning = culprit.leftRunning
		w.replacedErr.Canceller, w.replacedErr.Reason = culprit.canceller()
		if !culprit.cancelSentAt.IsZero() {
			w.cancelWaited = time.Since(culprit.cancelSentAt)
		}
	default:
	}
	for _, j := range w.jobs {
		// A job that has already answered is not canceled because of another job, but it is when the whole pool closes.
		isAffected := cause == scheduler.Closing || j == culprit || !j.answeredBeforeStop
		if cancelsJobs(cause) && isAffected {
			j.cancelActive()
		}
	}
	w.stop()
}

// stopProcess stops the processes of w, first by a request and then by signals, and returns how they ended. Afterwards
// nothing blocks the goroutine that reads the worker's last frames.
func (p *Pool) stopProcess(w *proc) process.Exit {
	// Enlarge the pipe, so that a slow reader does not keep the worker from exiting in time.
	process.Widen(w.out)
	exit := w.tree.Stop(w.killCtx, func(ctx context.Context) { p.askToEnd(ctx, w) })
	// A surviving process may hold the pipe open, and only Linux can tell that there is none.
	if exit.Survivors > 0 || runtime.GOOS != "linux" {
		_ = w.out.SetReadDeadline(time.Now().Add(orphanWait))
	}
	// For an HTTP or MCP server, wait for the goroutine that translates its protocol.
	w.adapter.Wait()
	_ = w.in.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	// What remains in the pipe is bounded, so streams may buffer it without waiting for their callers.
	for _, j := range w.jobs {
		if s := j.stream; s != nil {
			s.update(func() { s.flushing = true })
		}
	}
	// The time that a canceled job had to answer, before the order to stop, counts as part of the request.
	exit.Spent[process.Asked] += w.cancelWaited
	return exit
}

// removeWorker counts and logs how w ended, and tells the scheduler by the event in, which says that w exited, that it
// could not start, or that the files of its job could not be stored. A worker that the pool stopped is counted by the
// last step (Rung) that this took.
func (p *Pool) removeWorker(w *proc, in scheduler.Input) {
	// Slots give each worker a resource of its own, such as a GPU. A process that survived SIGKILL may still hold it,
	// so the slot stays taken until a second event below. A pool without slots does not wait, because the process may
	// never end.
	in.Worker, in.Survivors = w.id, w.exit.Survivors > 0 && len(w.cfg.Slots) > 0
	p.mu.Lock()
	p.meter.ended(w.exit)
	p.reporter.exited(w)
	traced := w.traceOfExit()
	switch {
	case w.failure != nil: // It ended by itself, or was broken.
		p.count.Failed++
	case w.exit.Rung == process.Asked:
		p.count.Asked++
	case w.exit.Rung == process.Interrupted:
		p.count.Interrupted++
	case w.exit.Rung == process.Terminated:
		p.count.Terminated++
	case w.exit.Rung == process.Killed:
		p.count.Killed++
	}
	p.count.Survivors += uint64(w.exit.Survivors)
	delete(p.workers, w.id)
	// If the pool serves a single key, the actor of that key checks on closing whether its worker exited cleanly.
	if p.entity != nil {
		p.entity.exitedWorker = w
	}
	p.tellSchedulerLocked(in)
	p.mu.Unlock()
	p.logExit(traced, w)
	if in.Survivors {
		p.awaitSurvivors(w)
		p.tellScheduler(scheduler.Input{Event: scheduler.Exited, Worker: w.id})
	}
}

// awaitSurvivors returns when all processes of w are gone, or the pool closes.
func (p *Pool) awaitSurvivors(w *proc) {
	for w.tree.HasSurvivors() {
		select {
		case <-time.After(survivorPoll):
		case <-p.closing:
			return
		}
	}
}

// logExit logs why w has ended, unless that was routine, and what it has left behind. Routine ends include those for a
// reload or for the closing of the pool. A worker has a retireReason if it asked to be replaced.
func (p *Pool) logExit(ctx context.Context, w *proc) {
	program, id := slog.String("program", w.cfg.commandLine()), slog.Uint64("worker", w.id)
	switch {
	case w.failure != nil:
		// Log: A worker crashed or did not start, and is replaced (with `per_key`, the entity `actor` ends); or a job's
		// program did not start. If this repeats, check the command and its memory.
		p.log.WarnContext(ctx, "worker failed", program, id, slog.Int("slot", w.slot), w.failureAttr())
	// A plain program (Lines) always ends with its canceled job, so that is routine.
	case w.stopCause == scheduler.Cancel && w.cfg.Protocol != Lines:
		// Log: A worker was idle for `idle_timeout`, has retired, could not stay after a cancel, or has failed after
		// one. `reason` says which, and names the thread or process that a canceled job has left.
		p.log.InfoContext(ctx, "worker stopped", program, id, slog.String("reason", w.whyNotKept()),
			slog.String("context", w.canceledJob.info.ID), slog.String("caller_id", w.canceledJob.info.CallerID))
	case w.retireReason != "":
		p.log.Info("worker stopped", program, id, slog.String("reason", w.retireReason))
	case w.stopCause == scheduler.Damaged:
		p.log.Info("worker stopped", program, id, slog.String("reason", "a job failed after a cancel, which may have broken the worker"))
	// Higher slots are those of extra workers for nested calls, which are routinely stopped when idle.
	case w.stopCause == scheduler.Idle && w.slot < w.cfg.Workers:
		p.log.Info("worker stopped", program, id, slog.String("reason", "it was idle for "+w.cfg.IdleTimeout.String()))
	}
	if n := w.exit.Leftovers; n > 0 {
		// Log: Processes of a job went on after its program had ended, and were killed. Have the program wait for them.
		p.log.WarnContext(ctx, "processes left behind", program, id, slog.Int("processes", n))
	}
	if err := w.exit.TmpError; err != nil {
		p.log.Warn("temporary directory not removed", program, id, slog.String("error", err.Error()))
	}
	if n := w.exit.Survivors; n > 0 {
		// Log: Processes of a job hang in the kernel, often on a disk or a device. Check the machine.
		p.log.ErrorContext(ctx, "processes cannot be killed", program, id, slog.Int("processes", n))
	}
}

// describeFailure returns the failure of w for the callers of its jobs. A kill for a resource limit or a deadline comes
// first. If the pool only saw a closed pipe, the exit status says more, and replaces that error. Other errors get the
// end of standard error, and a failed start gets a hint at the likely mistake.
func (w *proc) describeFailure() error {
	exit, err := newExitError(w.exit, w.stderrTail()), w.failure
	if w.tree != nil { // Without a process, there is no exit status.
		switch {
		case w.exit.Exceeded != 0:
			return w.limitError(w.exit.Exceeded)
		case w.exit.Expired:
			return errWorkerExpired
		case errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, os.ErrClosed):
			err = exit
		case exit.Stderr != "":
			err = fmt.Errorf("%w: %s", err, exit.Stderr)
		}
	}
	if hint := w.startHint(exit.Stderr); hint != "" {
		err = fmt.Errorf("%w (%s)", err, hint)
	}
	return err
}

// echo returns the writer for a worker's output stream of that name.
func (p *Pool) echo(w *proc, name string) io.Writer { return w.echo(p.log, name) }

// echo returns a writer that logs each line of the output stream name to base, unless the pool is quiet, and keeps the
// end of standard error for error messages. The logger is built on first use, because many programs print nothing.
func (w *proc) echo(base *slog.Logger, name string) io.Writer {
	log := sync.OnceValue(func() *slog.Logger {
		if w.cfg.Quiet {
			return slog.New(slog.DiscardHandler)
		}
		return base.With(slog.String("program", w.cfg.commandLine()), slog.Uint64("worker", w.id), slog.String("stream", name))
	})
	return &output.Echo{Log: log, Tail: &w.stderr, Router: &w.router, Span: w.span, IsStderr: name == "stderr"}
}
