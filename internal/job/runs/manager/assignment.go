package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// This file takes a run from the queue of the registrars to its begin, or back.

// An assignment is what a manager needs for a run that it has taken from the queue.
type assignment struct {
	*reservation
	version    int              // Of its assignment.
	run        journal.Run      // As the queue has it.
	after      *queue.Outcome   // How the work that the run has waited for ended.
	awaited    *attempt.Awaited // What that work is.
	isPrivate  bool             // Its arguments and results stay out of the history.
	client     clientState
	entity     string            // The address of its entity, or empty.
	waitParent trace.SpanContext // The parent of the span of its wait; zero unless that is recorded.

	isPrefetched bool // It has come without a worker.
	mayPrefetch  bool
	started      process.Instant // When it got its worker. It is set only with mayPrefetch.

	code        queue.Code // That of its actor when the node asked for it.
	mayMismatch bool
	mismatch    *queue.Mismatch // Nil unless it returns for that reason.

	timeout                time.Duration   // Zero if the store has none.
	lostAfter, killedAfter time.Duration   // As the store has them.
	confirmed              process.Instant // When the last request was sent that has confirmed the run.

	waiting       queue.Waiting // As the dispatcher has given it.
	hasOwnTimeout bool          // Its client has set the timeout.
	isRequeued    bool          // The run is to wait again without a retry.
}

// startAssigned starts a run that the dispatcher has assigned in answer to req, this node's request for work. If that
// fails for a reason that may pass, it returns the run to the queue. After any other failure, the run ends as failed.
// The caller ends the returned span.
func (c *consumer) startAssigned(ctx context.Context, req *request, a *queue.Assignment) trace.Span {
	// req lists the queues from which the node wants runs, with reserved workers for each. a.Want is an index into that
	// list. A run that was not asked for is ignored. The dispatcher asks about it later, and then gets it back.
	reserved, isPrefetched := req.takeReservation(a.Want)
	if reserved == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		// Stop renewing the run's lease, which tells the registrars that this node has the run.
		c.leases.remove(a.Run.ID)
		return noSpan
	}
	// after is the outcome of the work that the run waited for. confirmed is the last time at which the run was known
	// to be this node's. promised is how long the run may go without a reader before it is canceled.
	taken := &assignment{
		reservation: reserved, version: a.Run.Moves, run: a.Run, after: a.Waiting.AfterEnd, isPrivate: a.Waiting.Private,
		lostAfter: a.Run.LostAfter, killedAfter: a.Run.KilledAfter, confirmed: req.sent,
		client:      clientState{gateway: a.Waiting.Gateway, promised: a.Waiting.Unattended},
		mayMismatch: a.MayMismatch, code: req.Wants[a.Want].Code(), isPrefetched: isPrefetched, mayPrefetch: a.MayPrefetch,
		waiting: a.Waiting,
	}
	// A stored entry may have no limits.
	if limits := a.Waiting.Limits; limits != nil {
		taken.timeout = limits.Timeout
	}
	c.mu.Lock()
	// The node is now responsible for the run, and the reservation turns into a starting run.
	c.held[a.Run.ID] = true
	c.lastStart = time.Now()
	if !isPrefetched {
		c.turns++
		taken.reserver.lastTurn = c.turns
		taken.reserver.reservations--
		c.countStart(taken)
	}
	c.mu.Unlock()
	if len(a.Waiting.Parts) > 0 {
		c.startLarge(ctx, taken, a)
		return noSpan
	}
	return c.start(ctx, taken, a)
}

// startLarge starts a run whose request must be downloaded, after those before it. The exchanges go on meanwhile, because
// they carry the facts about other runs.
func (c *consumer) startLarge(ctx context.Context, taken *assignment, a *queue.Assignment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	earlier, done := c.downloading, make(chan struct{})
	c.downloading = done
	c.working.Go(func() {
		if earlier != nil {
			<-earlier
		}
		c.start(ctx, taken, a).End()
		c.mu.Lock()
		defer c.mu.Unlock()
		close(done)
		if c.downloading == done {
			c.downloading = nil
		}
	})
}

// start reads the request of the run taken, and has the host admit it.
func (c *consumer) start(ctx context.Context, taken *assignment, a *queue.Assignment) trace.Span {
	stored, err := runs.RequestOf(ctx, c.dispatcher, &a.Waiting)
	taken.hasOwnTimeout = stored.Spec.Timeout != 0
	taken.awaited = awaitedBy(a, &stored.Spec)
	s := runs.StartRequest{ID: a.Run.ID, Actor: taken.reserver.actor.ID(), Spec: stored.Spec}
	if taken.reserver.isForEntities() {
		s.Actor.Name, taken.entity = a.Run.Actor.Name, cmp.Or(stored.Entity, a.Run.Actor.Name)
	}
	// Such a run never fits on this node. If it were returned as busy, it would come back forever.
	if size := s.Spec.Size(); size > c.maxArgs {
		err = fmt.Errorf("its arguments have %d bytes, and node %v allows %d (limits.run_memory, limits.owner_memory)", size, a.Run.Node, c.maxArgs)
	}
	if err == nil {
		// If the assignment is old by now, ask the dispatcher again, because the run may have been canceled meanwhile.
		err = c.confirmLate(ctx, s.ID, taken)
	}
	if err == nil {
		queued := stored.Context()
		traced, span := startAttempt(queued, c.node.Internal(door.Key{}).Tracer(), &a.Run)
		taken.waitParent = waitParent(queued, span)
		// admit checks the node's limits and starts the run. Only an accepted run exports its span. A returned run gets
		// the same span ids at its next assignment.
		if _, err = c.host.admit(traced, a.Run.By, &s, taken); err == nil {
			return span
		}
	}
	c.refuse(ctx, taken, err)
	return noSpan
}

// takeReservation uses up one of the runs that a Want asks for, and returns nil if none is left. The reservation for a
// prefetched run has no worker.
func (req *request) takeReservation(want int) (p *reservation, isPrefetched bool) {
	switch {
	case want < 0 || want >= len(req.reservers):
		return nil, false
	case len(req.reservations[want]) > 0:
		p, req.reservations[want] = req.reservations[want][0], req.reservations[want][1:]
		return p, false
	case req.Wants[want].Prefetch > 0:
		req.Wants[want].Prefetch--
		return &reservation{reserver: req.reservers[want]}, true
	}
	return nil, false
}

// countStart counts a run as being on its way to a worker. c.mu is held.
func (c *consumer) countStart(taken *assignment) {
	if taken.mayPrefetch {
		taken.started = c.now()
	}
	c.busy[taken.reserver.pool]++
	taken.reserver.starting++
	chans.Signal(taken.reserver.changed)
}

// refuse returns a run that the node has not admitted because of err, or fails it if err will not pass.
func (c *consumer) refuse(ctx context.Context, taken *assignment, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if taken.isPrefetched { // Its return or its end undoes this count.
		c.countStart(taken)
	}
	taken.releaseWorker()
	isTemporary := errors.Is(err, cluster.ErrBusy) || errors.Is(err, cluster.ErrDraining) || errors.Is(err, cluster.ErrUnreachable)
	if isTemporary || ctx.Err() != nil {
		c.giveBack(taken.run.ID, taken)
		return
	}
	run := taken.run
	run.State = journal.RunFailed
	run.Reason = fmt.Sprintf("never begun: %v", err)
	run.Ended = time.Now().UTC()
	// Moves is the version of the record, and must exceed that of the assignment. To names a node where the run may
	// have begun, which is now ruled out.
	run.Moves, run.To = taken.version+queue.ReportVersionStep, identity.NodeID{}
	// The record has only the state (Partial), and the failure is final.
	c.addEnd(taken, journal.RunRecord{Run: run, NoArgs: true, Partial: true, NoRetry: true})
}

// releaseWorker ends the reservation of a worker for the run, because the run has begun, or never will. It wakes
// a.reserver, which finds workers for further runs. The manager's lock is held.
func (a *assignment) releaseWorker() {
	if a.worker != nil {
		a.worker.Release()
	}
	// starting counts the runs that this node was given and has not begun yet.
	a.reserver.starting--
	chans.Signal(a.reserver.changed)
}

// giveBack returns a run that certainly did not begin to the queue, with the next request to the dispatcher. It pauses
// the search for workers, so that the run does not come straight back. c.mu is held.
func (c *consumer) giveBack(id identity.UUID, taken *assignment) {
	// This node no longer answers for the run, so it deletes its record on disk and stops telling the registrars that
	// it has the run.
	c.outbox.release(id)
	delete(c.changed, id)
	c.returned = append(c.returned, queue.Return{Run: id, Version: taken.version, Mismatch: taken.mismatch, IsBlameless: !c.isOpen()})
	// The run no longer counts among those that this node has taken for the pool.
	c.decrementBusy(taken.reserver.pool)
	taken.reserver.prefetched.successes = nil
	wasRefused := !taken.isPrefetched || taken.worker != nil
	if wasRefused && taken.mismatch == nil { // After a mismatch, the dispatcher withholds the run, and others need not wait.
		taken.reserver.pause = true
	}
	chans.Signal(c.wake)
}

// withdraw frees the id and the key of r, which has bypassed the queue and has never begun (W2). c.mu is held.
func (c *consumer) withdraw(r *run) {
	c.outbox.release(r.id)
	if !r.mayBeStored {
		delete(c.held, r.id)
		return
	}
	c.returned = append(c.returned, queue.Return{Run: r.id, Version: r.version})
	chans.Signal(c.wake)
}

// addEnd saves the end of a run in the notes until the store has it, and adds it to the next request to the dispatcher. Of
// a large record, that request carries only the state. That is not done if a retry may follow, which would leave no place
// for the rest. taken is nil unless the run is from the queue. c.mu is held.
func (c *consumer) addEnd(taken *assignment, record journal.RunRecord) {
	record.Trim()
	delete(c.changed, record.Run.ID)
	e := ended{record: record}
	if taken != nil {
		e.reserver, e.requeue = taken.reserver, taken.takeRequeue()
		c.prefetch.noteEnd(taken, record.Run.State)
	}
	c.outbox.notes.End(&record, e.requeue)
	if record.Size() > maxEndSize && !record.Run.MayRetry() {
		c.outbox.addLarge(&record)
		e.record = journal.RunRecord{Run: record.Run, NoArgs: true, Partial: true, NoRetry: record.NoRetry}
	}
	c.ended = append(c.ended, e)
	if taken != nil {
		taken.reserver.reserveCounted()
	}
	chans.Signal(c.wake)
}

// forbidRetry handles a cancel that arrives after an attempt of the run id has ended, but before the dispatcher has
// acknowledged that end. It marks the end as final, also on disk, so that the run is not retried. c.mu is held.
func (c *consumer) forbidRetry(id identity.UUID, why error) {
	for i := range c.ended {
		e := &c.ended[i]
		if e.record.Run.ID != id || e.record.NoRetry {
			continue
		}
		e.record.NoRetry = true
		if by, ok := errors.AsType[*cluster.Canceled](why); ok {
			cancel := cancelOf(by)
			cancel.Run = id
			queue.CrossCancelIn(&e.record, cancel)
			if e.requeue != nil { // The end of a run that has snoozed names no canceller, so the dispatcher must.
				e.requeue.Cancel = cancel
			}
		}
		c.outbox.notes.End(new(e.record), e.requeue)
	}
}

// adoptCancel gives the undecided end of a run the canceller of stored, which is that end as the dispatcher has stored it.
// m.mu is held.
func (m *Manager) adoptCancel(stored *journal.Run) {
	r := m.all[stored.ID]
	if r == nil || r.undecidedEnd == nil || stored.Canceller == r.undecidedEnd.Run.Canceller {
		return
	}
	end := r.undecidedEnd
	if detail := queue.CrossCancel(&end.Run, &queue.Cancel{By: stored.Canceller, Reason: stored.Reason, Replaces: stored.Replaced}); detail != "" {
		end.Source, end.ErrorType = "", ""
		end.Stack = strings.TrimSpace(detail + "\n" + end.Stack)
	}
	if end.Run.State == journal.RunLost { // Its reason has that of the cancel.
		end.Run.Reason = stored.Reason
	}
}

// appendFinalEnds appends the run id to list if it has ended on this node, and the dispatcher has yet to acknowledge
// that. It skips a run with a retry left, because only the dispatcher can tell whether such an end is final. c.mu is
// held.
func (c *consumer) appendFinalEnds(list []journal.Run, id identity.UUID) []journal.Run {
	for _, e := range c.ended {
		if e.record.Run.ID == id && !e.record.Run.MayRetry() {
			// Lists omit the summary of the arguments, and the node no longer keeps the output. e is a copy.
			e.record.Run.Summary, e.record.Run.Kept = "", false
			list = append(list, e.record.Run)
		}
	}
	return list
}

// useWorker hands the reserved worker to the queued run r. If other work took that worker, r would wait inside the
// pool, so it is revoked after a moment and returns to the queue. It does nothing unless the actor is a local pool. The
// caller calls done when r has ended. by is the name of the run's submitter.
func useWorker(r *run, by string) (done func()) {
	p := r.assignment.reserver.pool
	if p == nil {
		return func() {}
	}
	r.assignment.worker.Use(r.id)
	// Revoke does nothing unless the run is waiting in the pool, which it may not have reached yet. So it is repeated.
	return repeatUntilBegun(revokeAfter, r, func() { p.Revoke(r.id, job.Owner(by)) })
}

// repeatUntilBegun calls f after each pause while r has not begun, until stop is called.
func repeatUntilBegun(pause time.Duration, r *run, f func()) (stop func()) {
	var mu sync.Mutex // Guards timer, which is nil after stop.
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(pause, func() {
		select {
		case <-r.begun:
			return
		default:
		}
		mu.Lock()
		defer mu.Unlock()
		if timer != nil {
			f()
			timer.Reset(pause)
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		timer = nil
	}
}

// isTemporaryRefusal reports whether work that was refused with err may be taken later, or by another actor.
func isTemporaryRefusal(err error) bool {
	// job.Ended only serves to classify err, so its other arguments do not matter.
	switch job.Ended(job.Spec{}, err, false).Code {
	case job.CodeBusy, job.CodeDraining, job.CodeActorNotFound, job.CodeEndpointNotFound, job.CodeUnreachable:
		return true
	default:
		return false
	}
}

// confirmLate asks the dispatcher whether a run may still begin, if its assignment is no longer new. During a slow
// download of its request or a sleep of the machine, the run may have been canceled or declared lost. After an error,
// the run must go back to the queue.
func (c *consumer) confirmLate(ctx context.Context, id identity.UUID, taken *assignment) error {
	sent := c.now()
	if sent.Sub(taken.confirmed) <= queue.AnswerTimeout {
		return nil
	}
	if ok, err := c.dispatcher.MayBegin(ctx, c.node.ID().Node, id); err != nil || !ok {
		return fmt.Errorf("%w: the registrars have not confirmed the run", cluster.ErrUnreachable)
	}
	// The answer may have been delayed, so its age counts from the request.
	taken.confirmed = sent
	return nil
}
