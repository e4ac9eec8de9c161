package runs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs/runqueue"
	"github.com/tandem-actors/tandem/journal"
)

// A manager keeps a queued run in its memory only while the registrars are of an earlier release, or for a moment if a
// node of such a release hands it over.

const (
	queuedCost = 2 << 10                // About the bytes that a queued run takes, without its arguments.
	retryPause = 250 * time.Millisecond // After a search for a worker, or for another manager, has failed.
	keepLeft   = time.Minute            // How long a manager tells clients where a queued run has gone.
)

var errWaitedTooLong = errors.New("no worker was free for 7 days")

// A memoryQueue holds the queued runs of a manager, whose lock guards it.
type memoryQueue struct {
	machine   runqueue.Machine
	runs      map[identity.UUID]*run // Those that wait, and those in left.
	left      []departure            // The oldest first.
	size      int                    // Bytes for the runs that wait.
	byOwner   map[string]int         // The same for each owner.
	draining  bool
	isStoring bool          // The registrars keep a queue, to which the runs move.
	wake      chan struct{} // Signals the goroutine that moves runs.
	moving    bool          // The goroutine that moves runs has not ended.
}

// A departure says when a run has gone to another node.
type departure struct {
	run *run
	at  time.Time
}

// A waiting is what a manager needs for a run only while that is queued. A cancel of the run's ctx takes it out of the
// queue.
type waiting struct {
	spec      job.Spec
	size      int                // What the run adds to queue.size.
	release   func()             // Ends the run's ctx, and its entry among the requests of the node.
	interrupt context.CancelFunc // Ends the present attempt to start it. The manager's lock guards the field.
}

// submit checks a run, and adds it to a queue in the name of the caller.
func (m *Manager) submit(ctx context.Context, s submission) (journal.Run, error) {
	if err := checkSpec(&s.Spec); err != nil {
		return journal.Run{}, err
	}
	if p := m.pool(s.Actor.UUID); p != nil {
		if err := p.Admit(ctx); err != nil {
			return journal.Run{}, err
		}
	}
	if err := m.declared.check(ctx, m.node.Portal(s.Actor), s.Spec.Wanted()); err != nil {
		return journal.Run{}, err
	}
	next := movingRun{ID: s.ID, By: caller(ctx).Name, Actor: s.Actor.Name, Spec: s.Spec, Past: past{Since: time.Now().UTC(), Private: m.isPrivate(s.Actor)}}
	next.Trace = traceOf(ctx)
	switch run, err := m.storeRun(ctx, &next, false); {
	case errors.As(err, new(*DoubtError)): // This is the one error after which clients of all releases are in doubt.
		return run, &cluster.LinkLost{Peer: identity.NodeID{Name: "the registrars"}, Why: queue.ErrUnanswered.Error()}
	case errors.Is(err, queue.ErrNoDispatcher):
		return run, fmt.Errorf("%w: %v", cluster.ErrBusy, err) //nolint:errorlint // A client must take it for a refusal.
	case !errors.Is(err, queue.ErrOld) || s.Spec.NeedsQueue():
		return m.asOwn(run), err
	}
	if s.Spec.Batch != (identity.UUID{}) {
		if err := m.catchUp(ctx); err != nil {
			return journal.Run{}, err
		}
	}
	r, err := m.admitQueued(detached(ctx), &next)
	if err != nil {
		return journal.Run{}, err
	}
	run, isListed := m.announce(ctx, r)
	if !isListed {
		run.State = journal.RunUnknown
	}
	return run, nil
}

// admitQueued adds a new run to the queue if there is room. ctx has its trace.
func (m *Manager) admitQueued(ctx context.Context, next *movingRun) (*run, error) {
	leaving := m.isLeaving()
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.checkRoom(leaving, *next); err != nil {
		return nil, err
	}
	owner := job.Owner(next.By)
	if most := m.limits.OwnerArgs; most > 0 && m.queue.byOwner[owner]+next.size() > most {
		return nil, fmt.Errorf("%w: the queued runs of %s on this node would take more than %d bytes (limits.owner_memory)", cluster.ErrBusy, owner, most)
	}
	r, err := m.newQueued(ctx, next)
	if err == nil {
		r.first = new(journal.RunRecord)
		m.enqueue(r)
	}
	return r, err
}

// size returns how many bytes r counts in a queue.
func (r *movingRun) size() int {
	size := r.Spec.Size()
	return queuedCost + size + min(size, journal.MaxRecordArgs) // Its record has a copy.
}

// checkRoom returns an error unless the queue can take these runs. leaving is the result of isLeaving. m.mu is held.
func (m *Manager) checkRoom(leaving bool, runs ...movingRun) error {
	size := 0
	for i := range runs {
		if id := runs[i].ID; m.all[id] != nil || m.queue.runs[id] != nil {
			return fmt.Errorf("%w: run %v exists already", cluster.ErrMisuse, id)
		}
		size += runs[i].size()
	}
	switch q := &m.queue; {
	case leaving || q.draining || m.stopped.Err() != nil:
		return cluster.ErrDraining
	case q.machine.Len()+len(runs) > m.limits.Queued:
		return fmt.Errorf("%w: this node has %d queued runs, and its limit is %d (limits.max_queued)", cluster.ErrBusy, q.machine.Len(), m.limits.Queued)
	case q.size+size > m.limits.Memory:
		return fmt.Errorf("%w: the queued runs of this node would take more than %d bytes (limits.run_memory)", cluster.ErrBusy, m.limits.Memory)
	}
	return nil
}

// newQueued returns a run for enqueue. ctx has its trace. The run is a request of the node, so that a cancel by id or
// by owner finds it.
func (m *Manager) newQueued(ctx context.Context, from *movingRun) (*run, error) {
	ctx, endRequest, err := m.node.BeginRequest(ctx, from.By, from.ID)
	if err != nil {
		return nil, err
	}
	ctx, endWait := context.WithDeadlineCause(ctx, from.Past.Since.Add(queue.MaxWait), errWaitedTooLong)
	r := &run{done: make(chan struct{}), output: new(output), unattended: from.Spec.Unattended, private: from.Past.Private}
	r.ctx, r.stop = context.WithCancelCause(ctx)
	unwatch := context.AfterFunc(r.ctx, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.noticeCancel(r)
	})
	r.waiting = &waiting{spec: from.Spec, size: from.size(), release: func() { unwatch(); endRequest(); endWait() }}
	m.describe(r, from.ID, identity.ActorID{Name: from.Actor}, from.By, &from.Spec, from.Past)
	r.Run.State = journal.RunQueued
	return r, nil
}

// enqueue adds a run from newQueued. m.mu has been held since that call.
func (m *Manager) enqueue(r *run) {
	q, owner := &m.queue, job.Owner(r.Run.By)
	if q.runs == nil {
		q.runs, q.byOwner = make(map[identity.UUID]*run), make(map[string]int)
	}
	q.runs[r.id] = r
	q.size += r.waiting.size
	q.byOwner[owner] += r.waiting.size
	m.report(r)
	m.resetUnattended(r)
	m.carryOut(q.machine.Add(r.id, runqueue.Line{Actor: r.Run.Actor.Name, Endpoint: r.waiting.spec.Wanted(), Owner: owner}))
	if !q.moving {
		q.moving = true
		m.working.Go(m.moveAll)
	}
}

// noticeCancel tells the machine if r has been canceled. It comes before each step that could hand r over, because the
// watch on r.ctx may not have run yet. m.mu is held.
func (m *Manager) noticeCancel(r *run) {
	if r.waiting != nil && r.ctx.Err() != nil {
		m.carryOut(m.queue.machine.Cancel(r.id))
	}
}

// carryOut carries out the orders of the machine. m.mu is held.
func (m *Manager) carryOut(orders []runqueue.Order) {
	for _, o := range orders {
		r := m.queue.runs[o.Run]
		switch o.Act {
		case runqueue.Seek:
			w := r.waiting
			var ctx context.Context
			ctx, w.interrupt = context.WithCancel(m.node.As(detached(r.ctx), r.Run.By, r.id))
			m.working.Go(func() { m.attempt(ctx, r, w) })
		case runqueue.Interrupt:
			r.waiting.interrupt()
		case runqueue.End:
			m.endQueued(r, context.Cause(r.ctx))
		case runqueue.Pause:
			time.AfterFunc(retryPause, func() {
				m.mu.Lock()
				defer m.mu.Unlock()
				m.carryOut(m.queue.machine.Resume(o.Line))
			})
		}
	}
}

// dequeue undoes the counting of enqueue, and returns what r has needed there. m.mu is held.
func (m *Manager) dequeue(r *run) *waiting {
	q := &m.queue
	w := r.waiting
	owner := job.Owner(r.Run.By)
	r.waiting = nil
	q.size -= w.size
	if q.byOwner[owner] -= w.size; q.byOwner[owner] == 0 {
		delete(q.byOwner, owner)
	}
	return w
}

// endQueued ends a run that the machine no longer has, and that has gone nowhere. m.mu is held.
func (m *Manager) endQueued(r *run, why error) {
	m.dequeue(r).release()
	m.withdraw(r)
	delete(m.queue.runs, r.id)
	m.all[r.id] = r
	m.conclude(r, End{}, why)
	close(r.done)
}

// markLeft records that the manager on node has r now, and sends the readers there. If node is zero, the registrars have
// it. m.mu is held.
func (m *Manager) markLeft(r *run, node identity.NodeID) {
	now := time.Now()
	r.hasLeft = true
	r.record = nil
	r.Run.Node = node
	r.Run.Moves++
	r.Run.Stored = node == (identity.NodeID{})
	if r.timer != nil {
		r.timer.Stop()
	}
	r.wakeReaders()
	if node == m.node.ID().Node || r.Run.Stored {
		delete(m.queue.runs, r.id)
	} else {
		m.queue.left = append(m.queue.left, departure{r, now})
	}
	m.forgetLeft(now)
}

// forgetLeft forgets where runs have gone long before now, and the oldest ones if there are too many. m.mu is held.
func (m *Manager) forgetLeft(now time.Time) {
	for q := &m.queue; len(q.left) > 0 && (now.Sub(q.left[0].at) >= keepLeft || len(q.runs) > m.limits.Queued); {
		delete(q.runs, q.left[0].run.id)
		q.left[0], q.left = departure{}, q.left[1:]
	}
}

// cancelQueued takes the runs of among that selects accepts out of the queue. stop cancels the ctx of one. m.mu is held.
func (m *Manager) cancelQueued(among map[identity.UUID]*run, selects func(*run) bool, stop func(*run)) {
	var canceled []*run
	for _, r := range among {
		if r.waiting != nil && selects(r) {
			canceled = append(canceled, r)
		}
	}
	// The newest go first, so that no run begins a search because the one before it has ended.
	slices.SortFunc(canceled, func(a, b *run) int { return bytes.Compare(b.id[:], a.id[:]) })
	for _, r := range canceled {
		stop(r)
		m.noticeCancel(r)
	}
}
