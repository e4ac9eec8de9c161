package pool

import (
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// cpuDelay is how long a job has run when the pool reads the processor time of its worker, from which that of the job
// counts. The reading takes longer than a short job.
const cpuDelay = 50 * time.Millisecond

// A cpuStart says from where the processor time of a job counts.
type cpuStart struct {
	tree *process.Tree
	used time.Duration // What tree had used before.
}

// countCPUAfter schedules a reading of the processor time of w after d, unless one is already pending. The processor
// time of a job is what its worker has used since that reading. A timer for each job would slow short jobs. mu is held.
func (p *Pool) countCPUAfter(w *proc, d time.Duration) {
	if !w.isCPUDue {
		w.isCPUDue = true
		time.AfterFunc(d, func() { p.countCPU(w) })
	}
}

// countCPU reads the processor time of w as the baseline for its jobs that have run for cpuDelay, and schedules itself
// again for younger jobs. The reading takes longer than a short job, so it is delayed, and done without the lock.
func (p *Pool) countCPU(w *proc) {
	var due []*job
	var next time.Duration
	p.mu.Lock()
	for _, j := range w.jobs {
		if j.cpu.Load() != nil { // Its processor time is being counted already.
			continue
		}
		switch left := cpuDelay - time.Since(j.began); {
		case left <= 0:
			due = append(due, j)
		case next == 0 || left < next:
			next = left
		}
	}
	w.isCPUDue = false
	if next > 0 {
		p.countCPUAfter(w, next)
	}
	p.mu.Unlock()
	if len(due) == 0 {
		return
	}
	used, err := w.tree.CPU()
	if err != nil { // Their processor time stays unknown.
		return
	}
	for _, j := range due {
		j.cpu.CompareAndSwap(nil, &cpuStart{w.tree, used})
	}
}

// passTimes tells the node, which counts the ended job j, when that has got its worker and how long its run had waited.
func (j *job) passTimes() {
	var due time.Time
	if j.tracker != nil {
		due = j.tracker.attempt.Due
	}
	if s := driver.Running(j.ctx); s != nil {
		s.Began(j.began, due)
	}
}

// describeWork returns what waits in the pool, and if withJobs is set, what runs.
//
// A backlog, a caller with many jobs that may wait at several pools, is listed under its id, so that the reports of
// those pools can be compared. Of the other waits, only the longest is reported. A pool that serves one key of a
// [Keyed] (p.entity is set) leaves out its endpoints. The node adds the counts of ended jobs.
func (p *Pool) describeWork(withJobs bool) (w work.Pool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	var longest time.Duration // Of the jobs without a backlog.
	for waiter := range p.scheduler.Waiters() {
		j, age := p.jobs[waiter.ID], now.Sub(waiter.Since)
		// j is nil if the job has ended. A reservation waits for a worker for runs in the registrars' queue, which are
		// already counted there.
		if j == nil || j.isReservation {
			continue
		}
		// waiter.Jobs is the part of the caller's jobs that counts at this pool, and may be zero.
		w.Waiting += waiter.Jobs
		if j.backlog != (identity.UUID{}) {
			w.Waits = append(w.Waits, work.Wait{Backlog: j.backlog, Age: age, HasJobs: waiter.Jobs > 0})
		} else if waiter.Jobs > 0 {
			longest = max(longest, age)
		}
	}
	if longest > 0 {
		w.Waits = append(w.Waits, work.Wait{Age: longest})
	}
	// entrance, the set of endpoints, is nil until the first worker is ready.
	if p.entity == nil && p.entrance != nil {
		for _, d := range p.entrance.serves {
			w.Ends = append(w.Ends, work.Ends{Endpoint: d.Name})
		}
	}
	if withJobs {
		for _, worker := range p.workers {
			for _, j := range worker.jobs {
				w.Jobs = append(w.Jobs, j.describe())
			}
		}
	}
	return w
}

// describe returns the description of the running job j. Memory and processor time are read later, by its Measure
// function, and only if the job's processes are known. The processor time counts from a first reading, j.cpu, which a
// very young job lacks. The pool's mu is held.
func (j *job) describe() work.Job {
	state, _ := cluster.Current(j.ctx)
	start := j.cpu.Load()
	var tree *process.Tree
	if start != nil {
		tree = start.tree
	} else if j.program == nil {
		// Only a long-lived worker's processes are safe to read here. Those of a program started for one job are set
		// without the lock.
		tree = j.worker.tree
	}
	d := work.Job{Context: state.Context, Opener: state.Peer, Endpoint: j.endpoint, Since: j.began, IsShared: j.isShared}
	if tree == nil {
		return d
	}
	d.Measure = func(d *work.Job) {
		// Memory counts shared pages only once if the total exceeds its argument, so 0 makes it always do that. After
		// an error, zero stands for unknown.
		d.Memory, _ = tree.Memory(0)
		if start == nil {
			return
		}
		if used, err := tree.CPU(); err == nil {
			d.CPU = new(max(0, used-start.used))
		}
	}
	return d
}

// describeWork sums up the waiting jobs of k, which runs a separate pool for each key that callers name. It includes
// the calls that have not reached their pool yet (mailbox), and reports the longest wait. If withJobs is set, it also
// lists the running jobs.
func (k *Keyed) describeWork(withJobs bool) (sum work.Pool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for key := range k.keys {
		w := key.pool.describeWork(withJobs)
		sum.Waiting += w.Waiting + key.mailbox.Waiting()
		sum.Waits, sum.Jobs = append(sum.Waits, w.Waits...), append(sum.Jobs, w.Jobs...)
		if since := key.mailbox.WaitingSince(); !since.IsZero() {
			sum.Waits = append(sum.Waits, work.Wait{Age: time.Since(since)})
		}
	}
	sum.Waits = []work.Wait{{Age: work.LongestWait(sum.Waits)}}
	return sum
}
