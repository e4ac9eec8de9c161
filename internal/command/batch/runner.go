package batch

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
)

const (
	// tickInterval is how often the window may grow, and the bar is drawn.
	tickInterval = 100 * time.Millisecond
	// refusalTimeout is how long the cluster may refuse all jobs before the batch gives up.
	refusalTimeout = time.Minute
	// submitters is how many runs are being queued at once.
	submitters = 16
	// maxAwaited is how many runs of earlier commands are watched at once.
	maxAwaited = 16
	// followed is how many jobs are queued and followed at once, unless the user has chosen a number. A queued run does
	// not tell how many workers there are.
	followed = 100
)

// A runner carries out a plan. Its fields belong to the goroutine of run, unless they say otherwise.
type runner struct {
	*plan
	cluster remote.Cluster
	files   *results
	id      identity.UUID
	display *display
	notes   chan string // Any goroutine may offer a line for the user.

	lastNote string        // The last line from notes. Only their receiver uses it.
	queued   chan *attempt // Gets a job whose run exists, while the job goes on.

	queuing map[string]bool // The groups for which a run is being queued.

	isIncomplete bool // With Detach, an earlier command has stopped before it had queued all jobs of the list's batch.

	order   []int // The indexes in todo of the jobs that have not been tried.
	retries []int // The indexes of jobs that were refused, in order.

	tally        tally
	canceled     identity.UUID    // The id of a job that ended because the batch stopped.
	failed       identity.UUID    // The id of the first job that has failed.
	refusedSince time.Time        // Since when the cluster has taken no job; zero while it does.
	unprinted    map[int]*attempt // With KeepOrder, the jobs that wait for earlier ones, by their index in todo.
	printed      int              // With KeepOrder, the index of the next job to print.
	cancel       context.CancelCauseFunc

	isStopping bool      // No more jobs start.
	haltCode   *cli.Code // The exit code, if the rule of Halt has applied.
	failure    error     // Why the batch itself has failed.

	cannotPrint   bool   // Printing has failed. What follows would leave a gap, so it stays for the next command.
	outputFailure error  // Why an output that the user expects is not whole.
	reprinted     int    // The skipped jobs whose outputs were printed.
	lastHint      string // The next failure does not repeat it.

	mu     sync.Mutex // Guards window, which jobs change when they wait or begin.
	window window
}

func newRunner(p *plan, c remote.Cluster, files *results) *runner {
	r := &runner{
		plan: p, cluster: c, files: files, id: identity.New(), notes: make(chan string, 1),
		queued: make(chan *attempt), queuing: make(map[string]bool),
		display: newDisplay(p.cfg.Stdout, p.cfg.Stderr), unprinted: make(map[int]*attempt), window: newWindow(p.cfg.Jobs),
	}
	if p.cfg.Job.Queue {
		r.window = newWindow(cmp.Or(p.cfg.Jobs, followed))
	}
	if p.isChained {
		r.window = newWindow(1)
	}
	if p.cfg.Job.Detach {
		r.window = newWindow(submitters)
		if p.cfg.Jobs == 1 { // Jobs that run one at a time do so in the order of the list, as without Detach.
			r.window = newWindow(1)
		}
		if len(p.openBatches) > 0 { // B3
			r.id = p.openBatches[0]
		}
	}
	var awaited []int // They come last, so that they take the place of no job.
	for i, t := range p.todo {
		if t.step == toAwait {
			awaited = append(awaited, i)
		} else {
			r.order = append(r.order, i)
		}
		if t.step.isJob() {
			r.tally.total++
		}
	}
	r.order = append(r.order, awaited...)
	return r
}

// run takes the steps of the plan.
func (r *runner) run(ctx context.Context) (cli.Code, error) {
	begun := time.Now()
	r.announce()
	stopAdding, err := r.publishSize(ctx)
	if err != nil {
		return cli.OK, err
	}
	defer stopAdding()
	if err := r.checkWorkLeft(); err != nil {
		return cli.OK, err
	}
	stopping, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.cancel = cancel
	jobs, release := r.cluster.Group(stopping, r.id, r.cfg.Job.Detach)
	r.loop(jobs, begun)
	cause := context.Cause(jobs)
	release()
	for r.printed < len(r.todo) && len(r.unprinted) > 0 { // Jobs that never ran have left gaps.
		r.printed++
		r.printInOrder()
	}
	switch {
	case ctx.Err() != nil:
		r.failure = context.Cause(ctx)
	case r.haltCode == nil:
		r.failure = cmp.Or(r.failure, cause) // Somebody else may have canceled the batch.
	}
	if r.cfg.Job.Detach {
		return FailedCode(r.tally.failed), r.reportRuns(ctx, cause != nil)
	}
	r.tally.total -= r.pending
	r.failure = cmp.Or(r.failure, r.outputFailure)
	if r.failure == nil || r.tally != (tally{total: r.tally.total}) || r.pending > 0 {
		r.display.say(r.summary(time.Since(begun)))
	}
	r.display.hideBar()
	if r.haltCode != nil {
		return *r.haltCode, r.failure
	}
	return FailedCode(r.tally.failed), r.failure
}

// loop starts jobs while the window has room, and returns when all have ended.
func (r *runner) loop(ctx context.Context, begun time.Time) {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	// Goroutines take one job after another, because a new one would first have to grow its stack.
	starts, ends := make(chan *attempt), make(chan *attempt)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(starts)
	for active, goroutines := 0, 0; ; {
		for r.isNextReady(ctx, active) && r.enter() {
			if active++; active > goroutines {
				goroutines++
				wg.Go(func() {
					for a := range starts {
						r.attempt(ctx, a)
						ends <- a
					}
				})
			}
			starts <- r.take()
		}
		if active == 0 && !r.hasMore(ctx) {
			return
		}
		select {
		case a := <-ends:
			active--
			r.change(func(w *window) { w.active-- })
			r.freeGroup(a)
			r.ended(a, active)
		case a := <-r.queued:
			r.freeGroup(a)
		case line := <-r.notes:
			if line != r.lastNote { // All runs tell of the same outage.
				r.lastNote = line
				r.display.say(line)
			}
		case <-ticker.C:
			r.change((*window).tick)
			if ctx.Err() == nil {
				r.display.showBar(r.tally, active, time.Since(begun))
			}
		}
	}
}

// isNextReady reports whether there is a next step that may begin beside so many active ones, if the window has room.
func (r *runner) isNextReady(ctx context.Context, active int) bool {
	if !r.hasMore(ctx) {
		return false
	}
	awaitsTooMany := active >= maxAwaited && r.onlyAwaits()
	return !awaitsTooMany && r.isGroupFree()
}

func (r *runner) hasMore(ctx context.Context) bool {
	return !r.isStopping && ctx.Err() == nil && len(r.retries)+len(r.order) > 0
}

// onlyAwaits reports whether the steps that are left only wait for runs. There must be one.
func (r *runner) onlyAwaits() bool { return len(r.retries) == 0 && r.todo[r.order[0]].step == toAwait }

// change calls f with the window. Any goroutine may call it.
func (r *runner) change(f func(*window)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.window)
}

// enter counts one more active job, if the window has room.
func (r *runner) enter() (hasRoom bool) {
	r.change(func(w *window) {
		if hasRoom = w.hasRoom(); hasRoom {
			w.active++
		}
	})
	return hasRoom
}

// next returns the list that begins with the next job to try.
func (r *runner) next() *[]int {
	if len(r.retries) > 0 {
		return &r.retries
	}
	return &r.order
}

// take returns the next job to try.
func (r *runner) take() *attempt {
	from := r.next()
	position := (*from)[0]
	*from = (*from)[1:]
	a := &attempt{task: r.todo[position], position: position, group: r.groupOf(r.todo[position])}
	if a.group != "" {
		r.queuing[a.group] = true
	}
	return a
}

// groupOf returns the group of the run that the step of t queues, or "".
func (r *runner) groupOf(t task) string {
	if r.cfg.Job.Group == "" || t.step != toRun {
		return ""
	}
	return r.job(t).Group
}

// isGroupFree reports whether the next job may be queued now, see B6. There must be one.
func (r *runner) isGroupFree() bool { return !r.queuing[r.groupOf(r.todo[(*r.next())[0]])] }

// freeGroup lets the next run of the group of a be queued.
func (r *runner) freeGroup(a *attempt) {
	delete(r.queuing, a.group)
	a.group = ""
}

// ended counts and prints a job that has ended, while active others are still under way.
func (r *runner) ended(a *attempt, active int) {
	switch {
	case a.broken != nil:
		r.stop(errLogs(a.broken))
		return
	case a.result.Refusal != remote.NotRefused && !a.isCanceled:
		r.refused(a, active)
		return
	case a.isCanceled && a.result.ID == identity.UUID{}: // It has not begun, or only a wait has ended.
		return
	case !a.step.isJob():
		r.show(a)
		return
	case a.isCanceled:
		r.tally.canceled, r.canceled = r.tally.canceled+1, a.result.ID
	case a.status() == cli.OK:
		r.tally.succeeded++
	default:
		r.tally.failed++
		r.failed = cmp.Or(r.failed, a.result.ID)
	}
	r.refusedSince = (time.Time{})
	if a.step == toAwait {
		r.pending--
	}
	r.show(a)
	if code, stops := r.cfg.Halt.check(r.tally, a.status()); stops && !r.isStopping && !a.isCanceled {
		r.isStopping, r.haltCode = true, &code
		if r.cfg.Halt.now {
			r.cancel(fmt.Errorf("the batch halts after line %d", r.cfg.Items[a.index].Line))
		}
	}
}

// refused handles a job that has certainly not begun. It is tried again if the cluster may take it later. An actor or
// a gateway that has never been there is taken for a mistake of the user instead.
func (r *runner) refused(a *attempt, active int) {
	if active > 0 && r.tally.succeeded+r.tally.failed > 0 || r.refusedSince.IsZero() {
		r.refusedSince = time.Now()
	}
	mayPass := a.result.Refusal == remote.Busy || a.result.Refusal == remote.Absent && r.tally.succeeded+r.tally.failed > 0
	if !mayPass || active == 0 && time.Since(r.refusedSince) > refusalTimeout {
		r.isStopping, r.failure = true, cmp.Or(r.failure, a.err)
		return
	}
	i, _ := slices.BinarySearch(r.retries, a.position)
	r.retries = slices.Insert(r.retries, i, a.position)
	r.change((*window).refused)
}

// stop cancels all jobs, because the batch itself has failed.
func (r *runner) stop(err error) {
	r.isStopping, r.failure = true, cmp.Or(r.failure, err)
	r.cancel(err)
}
