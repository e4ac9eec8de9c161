package engine

import (
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/stacks"
)

// A job is the run of one endpoint.
type job struct {
	endpoint *driver.Endpoint
	side     runner        // Runs the endpoint and delivers its outcome.
	turn     *mailbox.Turn // nil if the endpoint needs none.
	arg      []byte        // The encoded argument, which belongs to the endpoint.
}

// A runner is a [*driver.Child] or a [*driver.LocalCall]. The former documents the methods.
type runner interface {
	Run(label stacks.Label, e *driver.Endpoint, t *mailbox.Turn, arg []byte)
	LeaveForCaller()
	IsLocal() bool
}

// runInline runs j on the goroutine of its caller.
func (j job) runInline() {
	returned := false
	defer func() {
		if !returned { // The endpoint has called runtime.Goexit, which also ends the caller.
			j.side.LeaveForCaller()
		}
	}()
	j.side.Run(stacks.NewLabel(), j.endpoint, j.turn, j.arg) // The new label is not set: the caller keeps its own.
	returned = true
}

// workers are the goroutines that run endpoints. A worker that has finished waits for more work:
// a fresh goroutine would have to grow its stack, which was a third of the cost of a local call.
//
// Jobs from other nodes arrive in batches, and most are brief. They pass through a queue, so that one worker can
// run many without sleeping in between. No job waits for the end of another: while the queue has jobs, one worker is
// on its way to it. That worker wakes the next one before it runs its job.
type workers struct {
	running sync.WaitGroup // The workers, and the short goroutines that take work off the reader of a link.

	mu       sync.Mutex // Guards what follows.
	idle     []chan job // One for each idle worker, with room for one job. The most recently used is last.
	queue    []job      // Jobs from other nodes. Each has a slot of MaxTasks, which bounds the queue.
	taken    int        // How many jobs at the start of queue have been taken.
	isWaking bool       // A worker has got the zero job, which sends it to the queue, and has not arrived there.
	closed   bool       // Workers exit when the queue is empty, instead of waiting.
}

// maxIdle is how many workers may wait for work. Further ones end.
const maxIdle = 128

// run runs j on a worker and does not wait. Only a local inline call runs on this goroutine instead.
//
// The caller must not yield to the worker: runtime.Gosched makes a call faster on an idle machine, but
// where endpoints keep every processor busy, the caller then waits behind all of them.
func (w *workers) run(j job) {
	j.turn.Join() // Here, because workers may begin in any order.
	switch {
	case !j.side.IsLocal():
		w.mu.Lock()
		w.queue = append(w.queue, j)
		w.wakeForQueue()
	case j.endpoint.Inline:
		j.runInline()
	default:
		w.mu.Lock()
		w.assign(j)
	}
}

// wakeForQueue sends a worker to the queue, unless that is empty or one is on its way. w.mu is held, and wakeForQueue
// unlocks it.
func (w *workers) wakeForQueue() {
	if len(w.queue) == 0 || w.isWaking {
		w.mu.Unlock()
		return
	}
	w.isWaking = true
	w.assign(job{})
}

// assign gives j to an idle worker, or to a new one. w.mu is held, and assign unlocks it.
func (w *workers) assign(j job) {
	last := len(w.idle) - 1
	if last < 0 {
		w.mu.Unlock()
		w.running.Go(func() { w.work(j) })
		return
	}
	next := w.idle[last]
	w.idle = w.idle[:last]
	w.mu.Unlock()
	next <- j
}

// work runs j and then further jobs, until next has none. An endpoint that calls runtime.Goexit ends the worker.
func (w *workers) work(j job) {
	jobs := make(chan job, 1)
	label := stacks.NewLabel()
	label.Set() // The label lets a closing node find the stack of an endpoint that does not end.
	for ok := true; ok; {
		isWoken := j.side == nil
		if !isWoken {
			j.side.Run(label, j.endpoint, j.turn, j.arg)
			j = job{} // An idle worker must not keep the argument alive.
		}
		j, ok = w.next(jobs, isWoken)
	}
}

// next returns the first job of the queue. If there is none, it waits as an idle worker for one on jobs. It reports
// false if there are enough idle workers or w is closed, and the worker must exit. isWoken says that the worker has
// just got the zero job.
func (w *workers) next(jobs chan job, isWoken bool) (j job, ok bool) {
	w.mu.Lock()
	w.isWaking = w.isWaking && !isWoken
	switch {
	case len(w.queue) > 0:
		j, w.queue[w.taken] = w.queue[w.taken], job{}
		if w.taken++; 2*w.taken >= len(w.queue) { // So the queue is empty when all its jobs are taken.
			w.queue, w.taken = slices.Delete(w.queue, 0, w.taken), 0
		}
		w.wakeForQueue() // j may never return.
		return j, true
	case w.closed || len(w.idle) >= maxIdle:
		w.mu.Unlock()
		return j, false
	}
	w.idle = append(w.idle, jobs)
	w.mu.Unlock()
	j, ok = <-jobs
	return j, ok
}

// close ends the idle workers, and the others when they have finished. It does
// not wait.
func (w *workers) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, jobs := range w.idle {
		close(jobs)
	}
	w.idle = nil
}
