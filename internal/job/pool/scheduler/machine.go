package scheduler

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// A Machine is the state of a pool. It has no workers until it gets the event [Configured].
type Machine struct {
	current *generation
	trial   *trial    // The rules that wait for their first worker, or nil.
	workers []*worker // All live workers, of all generations.
	lastID  uint64    // The id of the latest worker.
	closed  bool

	// queue has the jobs that wait, here or at their callers.
	queue spread.Queue
	// owners has the owner of each job that has arrived and not ended.
	owners map[uint64]string
	// surplus is how many jobs may wait beyond the limit, because a reload has lowered it since they came.
	surplus int
	lending lending

	turn   uint64    // A counter that orders workers and slots by their latest use.
	now    time.Time // The time of this step.
	orders []Order   // The orders of this step.
}

// New returns a machine without rules.
func New() *Machine { return &Machine{current: &generation{}, owners: make(map[uint64]string)} }

// Step handles an event and returns the orders that follow. They are valid until the next step.
//
// After any event, Step checks all deadlines and hands out free workers. The queue is trimmed last, so that a job that
// can start is never refused. With the setting Once, no worker is replaced, so the machine closes when none serves.
func (m *Machine) Step(now time.Time, in Input) []Order {
	m.now, m.orders = now, m.orders[:0]
	// Zero means that the event concerns no worker. Events about a worker that is already gone are ignored.
	if in.Worker == 0 {
		m.handle(in)
	} else if i := slices.IndexFunc(m.workers, func(w *worker) bool { return w.id == in.Worker }); i >= 0 {
		m.handleWorker(m.workers[i], in)
	}
	// If new settings are pending, try to start workers with them.
	m.advanceReload()
	for _, w := range m.workers {
		m.supervise(w)
	}
	if m.current.Once && !m.closed && !m.isServing() {
		m.close()
	}
	// A pool that starts a process for each job pauses after failed starts. Let it try again when the pause is over.
	m.endStartPause()
	m.dispatch()
	// A slot is a worker's place in the pool. One in which only the jobs of one owner keep failing may still serve
	// other owners.
	m.dispatchToSuspects()
	// Find workers for the work that running jobs wait for.
	m.serveLoans()
	m.startMissingWorkers()
	m.limitQueue(in)
	return m.orders
}

// handle handles an event that is not about a worker.
func (m *Machine) handle(in Input) {
	// The owner is needed again when the job gets a worker.
	if in.Event == Submitted {
		m.owners[in.Job] = in.Caller.Owner
	}
	// A loan is a request for a worker for work that a running job waits for. Borrowed adds one, and other events may
	// update or withdraw it.
	m.noteForLoans(in)
	switch in.Event {
	case Borrowed:
		m.borrow(in)
	// A job arrives, or a caller lines up to send its job once the pool has a worker for it.
	case Submitted, Joined:
		m.submit(in)
	// A caller that was offered a worker confirms that it sends its job. Here in.Job is the entry that holds the
	// caller's place in the queue. If the job arrived first, it takes that place, and the entry ends.
	case Confirmed:
		if m.queue.Confirm(in.Job, in.Caller.ID) {
			m.end(in.Job, Done)
		}
	// The caller wants its job back, which works only while the job waits.
	case Revoked:
		if m.queue.Remove(in.Job) {
			m.end(in.Job, Returned)
		}
	// A caller with many waiting jobs reports its demand.
	case Updated:
		m.update(in)
	case Canceled, Killed:
		m.cancel(in.Job, in.Event == Killed)
	case Configured:
		m.configure(*in.Rules)
	// The files of a job were stored, so the disk has room.
	case Stored:
		m.current.resetStorageFailures()
	// The settings of a pending reload are no longer wanted.
	case Aborted:
		m.abortReload()
	case Cordoned, Uncordoned:
		m.queue.IsPaused = in.Event == Cordoned
	case Closed:
		m.close()
	default: // A tick changes only the time.
	}
}

// close drops a pending reload, ends all waiting jobs, and stops all workers that are not stopping yet.
func (m *Machine) close() {
	m.closed = true
	m.abortReload()
	m.endAllWaiting(PoolClosed)
	for _, w := range m.workers {
		if w.state < stopping {
			// The 0 says that no job is to blame.
			m.stop(w, Closing, 0)
		}
	}
}

// nextTurn returns a number above all earlier ones, which marks a worker or slot as the one used last.
func (m *Machine) nextTurn() uint64 {
	m.turn++
	return m.turn
}

func (m *Machine) order(o Order) { m.orders = append(m.orders, o) }

// end orders that a job ends.
func (m *Machine) end(id uint64, why Reason) {
	m.queue.Ended(id)
	delete(m.owners, id)
	m.order(Order{Action: End, Job: id, Reason: why})
}
