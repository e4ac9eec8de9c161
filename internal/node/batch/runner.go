package batch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/remote"
	"github.com/tandem-actors/tandem/journal"
)

const (
	// tickInterval is how often the window may grow, and the bar is drawn.
	tickInterval = 100 * time.Millisecond
	// refusalTimeout is how long the cluster may refuse all jobs before the batch gives up.
	refusalTimeout = time.Minute
	// submitters is how many runs are being queued at once.
	submitters = 16
)

// A runner runs a batch once. Its fields belong to the goroutine of run, unless they say otherwise.
type runner struct {
	*Batch
	cluster remote.Cluster
	files   *results
	id      identity.UUID
	display *display

	todo    []task
	next    int           // The index in todo of the first job that has not been tried.
	retries []int         // The indexes of jobs that were refused, in order.
	skipped int           // The jobs that had succeeded before.
	pending int           // The jobs whose runs an earlier command has queued, and that have not ended.
	unknown int           // The jobs that are skipped because their runs are in doubt.
	earlier identity.UUID // The latest batch that such a command has queued, or zero.

	tally        tally
	canceled     identity.UUID    // The id of a job that ended because the batch stopped.
	refusedSince time.Time        // Since when the cluster has taken no job; zero while it does.
	unprinted    map[int]*attempt // With KeepOrder, the jobs that wait for earlier ones, by their index in todo.
	printed      int              // With KeepOrder, the index of the next job to print.
	cancel       context.CancelCauseFunc

	isStopping bool      // No more jobs start.
	haltCode   *cli.Code // The exit code, if the rule of Halt has applied.
	failure    error     // Why the batch itself has failed.

	mu     sync.Mutex // Guards window, which jobs change when they wait or begin.
	window window
}

func newRunner(b *Batch, c remote.Cluster, files *results) *runner {
	r := &runner{
		Batch: b, cluster: c, files: files, id: identity.New(),
		display: newDisplay(b.cfg.Stdout, b.cfg.Stderr), unprinted: make(map[int]*attempt), window: newWindow(b.cfg.Jobs),
	}
	if b.cfg.Job.Detach {
		r.window = newWindow(submitters)
	}
	return r
}

// run runs the jobs in r.todo.
func (r *runner) run(ctx context.Context) (cli.Code, error) {
	begun := time.Now()
	r.tally.total = len(r.todo)
	stopping, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.cancel = cancel
	jobs, release := r.cluster.Group(stopping, r.id)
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
	if r.failure == nil || r.tally != (tally{total: r.tally.total}) {
		r.display.say(r.summary(time.Since(begun)))
	}
	if r.display.hideBar(); r.haltCode != nil {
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
		for r.hasMore(ctx) && r.enter() {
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
			r.ended(a, active)
		case <-ticker.C:
			if r.change((*window).tick); ctx.Err() == nil {
				r.display.showBar(r.tally, active, time.Since(begun))
			}
		}
	}
}

func (r *runner) hasMore(ctx context.Context) bool {
	return !r.isStopping && ctx.Err() == nil && (len(r.retries) > 0 || r.next < len(r.todo))
}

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

// take returns the next job to try.
func (r *runner) take() *attempt {
	position := r.next
	if len(r.retries) > 0 {
		position, r.retries = r.retries[0], r.retries[1:]
	} else {
		r.next++
	}
	return &attempt{task: r.todo[position], position: position}
}

// ended counts and prints a job that has ended, while active others are still under way.
func (r *runner) ended(a *attempt, active int) {
	switch {
	case a.broken != nil:
		r.stop(cli.Errorf(cli.Failed, "make room, or give --results another directory", "write the logs: %w", a.broken))
		return
	case a.result.Refusal != remote.NotRefused && !a.isCanceled:
		r.refused(a, active)
		return
	case a.isCanceled && a.result.ID == identity.UUID{}: // It has not begun.
		return
	case a.isCanceled:
		r.tally.canceled, r.canceled = r.tally.canceled+1, a.result.ID
	case a.status() == cli.OK:
		r.tally.succeeded++
	default:
		r.tally.failed++
	}
	r.refusedSince = time.Time{}
	if !r.cfg.KeepOrder {
		r.print(a)
	} else {
		if a.position != r.printed { // Any number of jobs may wait, so their output must not stay in memory.
			a.stdout.held, a.stderr.held = nil, nil
		}
		r.unprinted[a.position] = a
		r.printInOrder()
	}
	if code, stops := r.cfg.Halt.check(r.tally, a.status()); stops && !r.isStopping && !a.isCanceled {
		if r.isStopping, r.haltCode = true, &code; r.cfg.Halt.now {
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

// printInOrder prints the jobs that no earlier job holds back.
func (r *runner) printInOrder() {
	for a := r.unprinted[r.printed]; a != nil; a = r.unprinted[r.printed] {
		delete(r.unprinted, r.printed)
		r.printed++
		r.print(a)
	}
}

// print prints the output of a job, and what went wrong with it.
func (r *runner) print(a *attempt) {
	item := r.cfg.Items[a.index]
	stdout, stderr := r.cfg.tagged(r.display.stdout, item), r.cfg.tagged(r.display.stderr, item)
	if err := errors.Join(a.stdout.copyTo(stdout), a.stderr.copyTo(stderr)); err != nil {
		r.stop(fmt.Errorf("print: %w", err))
	}
	if problem := a.problem(); problem != "" && !a.isCanceled {
		if a.result.ID != (identity.UUID{}) {
			problem += " (job " + journal.Short(a.result.ID) + ")"
		}
		r.display.say(cli.Text(fmt.Sprintf("line %d, %.100q: %s", item.Line, item.Text, problem)))
	}
}

// summary returns what has become of all jobs.
func (r *runner) summary(took time.Duration) string {
	t := r.tally
	notRun := t.total - t.succeeded - t.failed - t.canceled
	text := fmt.Sprintf("%s in %v: %s\nlogs: %s", jobs(len(r.tasks)), took.Round(10*time.Millisecond),
		r.counts(fmt.Sprintf("%d succeeded", t.succeeded), notRun), r.files.dir)
	if t.canceled > 0 && r.failure != nil && errors.Is(r.failure, context.Canceled) {
		text += "\nsee what the cancel has stopped with: node explain " + journal.Short(r.canceled)
	}
	switch {
	case t.succeeded < t.total:
		text += "\nthe same command again runs the " + jobs(t.total-t.succeeded) + " without a success"
	case r.skipped > 0:
		text += "\n--again also runs the jobs that had succeeded"
	}
	return cli.Text(text)
}

// counts returns first, and the other numbers of jobs that are not zero.
func (r *runner) counts(first string, notRun int) string {
	parts := []string{first}
	for _, part := range []struct {
		n    int
		what string
	}{
		{r.tally.failed, "failed"},
		{r.tally.canceled, "canceled"},
		{notRun, "not started"},
		{r.skipped, "skipped (succeeded before)"},
		{r.pending, "skipped (still queued or running)"},
		{r.unknown, "skipped (state unknown)"},
	} {
		if part.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", part.n, part.what))
		}
	}
	return strings.Join(parts, ", ")
}

// cancelTimeout is how long a batch waits for the end of the runs that it has canceled.
const cancelTimeout = time.Minute

// reportRuns prints the id of the batch whose runs have been queued. If the batch was canceled, it cancels them.
func (r *runner) reportRuns(ctx context.Context, isCanceled bool) error {
	t, id := r.tally, r.id
	if r.display.hideBar(); isCanceled {
		ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
		defer stop()
		if _, err := r.cluster.CancelBatch(ctx, id, r.failure.Error(), r.cfg.Job.Kill); err != nil && t.succeeded > 0 {
			r.display.say(cli.Text(fmt.Sprintf("runs may go on: %v\nend them with: node cancel %v", err, id)))
		}
		return r.failure
	}
	if t.succeeded == 0 {
		id = r.earlier // It may still have runs to wait for.
	}
	if r.failure == nil || t.succeeded > 0 {
		r.display.say(fmt.Sprintf("%s: %s\n", jobs(len(r.tasks)), r.counts(fmt.Sprintf("%d queued", t.succeeded), t.total-t.succeeded-t.failed)))
	}
	if id == (identity.UUID{}) || r.failure != nil && t.succeeded == 0 {
		return r.failure
	}
	if _, err := fmt.Fprintln(r.display.stdout, id); err != nil {
		return fmt.Errorf("print the id of batch %v: %w", id, err)
	}
	return r.failure
}
