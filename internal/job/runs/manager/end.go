package manager

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// finish records that the work of r has ended with a. If the run is then over, finish also writes its end to the log
// file.
//
// A start that fails before it has begun normally leaves no record. With an idempotency key it does leave one, unless
// it was refused: the work may have had effects, so a repeated request must not start it again.
func (m *Manager) finish(r *run, a answer) {
	if a.asksToSnooze() {
		m.prepareSnooze(r, a)
	}
	unproved := m.unprovedCanceller(r, a)
	m.mu.Lock()
	// The arguments no longer count toward the node's memory limit.
	m.argBytes -= r.argSize
	o := m.outcomeOf(r, a)
	if !unproved.IsZero() && o.end.Run.Canceller == unproved {
		o.end.Run.Canceller.Name = queue.Unverified(unproved.Name)
	}
	e := o.event
	if r.state == starting && !a.isRefusal() && r.record.Key != (journal.Hash{}) {
		e = keyUsed
		// The run never began, so its record gets the present as its start time (Since).
		r.err, r.Run.Since = o.cause, time.Now().UTC()
		o.end.Run.Since = r.Run.Since
	}
	if r.transition(e) { // Otherwise the stop of the node has ended the run already.
		if e == mismatched {
			m.prepareMismatch(r, o.cause)
		}
		m.enterFinalState(r, &o)
	}
	// A run that left no record or went back to the queue is not over, and has no end to log.
	isOver := r.state == over
	// While a retry is undecided, r.End still shows the run as open, and r.undecidedEnd has the real end.
	end := *cmp.Or(r.undecidedEnd, &r.End)
	info := &end.Run
	m.mu.Unlock()
	if !isOver {
		return
	}
	m.logs.writeEnd(r, end, o.end.Result) // The end that r keeps lacks the result.
	if info.Begun.IsZero() {
		m.traceWait(r.assignment, info.Ended)
	}
	if level := endLevel(info, &o); m.log.Enabled(r.ctx, level) {
		m.logEnd(r, level, info, o.isSnooze())
	}
}

// logEnd logs info, the end of an attempt of r.
func (m *Manager) logEnd(r *run, level slog.Level, info *journal.Run, isSnooze bool) {
	verdict := info.Verdict()
	if isSnooze {
		verdict = "snoozed"
	}
	// Log (info, warn): A [run](queue.md) is over, or one of its attempts. `attempt` counts from 1, `outcome` says how the
	// attempt ended, and `prefetched` says whether the node took the run before it had a worker.
	m.log.Log(r.ctx, level, "run ended", slog.String("run", info.ID.String()), slog.String("actor", info.Actor.Name),
		slog.String("endpoint", info.Endpoint), slog.String("by", info.By), slog.String("outcome", verdict),
		slog.Bool("prefetched", r.assignment != nil && r.assignment.isPrefetched), slog.Int("attempt", max(info.Attempt, 1)))
}

// endLevel returns the level at which the end of a run is logged. The name of an entity has the key of a user, so only a
// failure shows it.
func endLevel(info *journal.Run, o *outcome) slog.Level {
	switch {
	case !actorname.IsEntity(info.Actor.Name):
		return slog.LevelInfo
	case info.State == journal.RunOK || info.State == journal.RunCanceled || o.isSnooze():
		return slog.LevelDebug
	}
	return slog.LevelWarn
}

// enterFinalState does what the new state of r requires. A run that never began is either dropped, which leaves no
// trace but the error for its client, or returned to the queue. Any other run gets its outcome. m.mu is held.
func (m *Manager) enterFinalState(r *run, o *outcome) {
	if r.beginTimer != nil {
		r.beginTimer.Stop()
	}
	switch r.state {
	case dropped:
		r.err = o.cause
		m.consumer.withdraw(r)
		m.forget(r)
	case returned:
		m.consumer.giveBack(r.id, r.assignment)
		m.forget(r)
		// Tell the readers of the output that the run waits in the queue again.
		r.leaveNode()
		if r.mayRetry() {
			// A cancel may be waiting for the decision about a retry, which a returned run never gets.
			close(r.decided)
		}
	default:
		m.conclude(r, o)
	}
}

// leaveNode tells the readers of r that it waits in the queue again. The manager's lock is held.
func (r *run) leaveNode() {
	r.Run.Node = identity.NodeID{}
	r.Run.Actor = identity.ActorID{Name: r.Run.Actor.Name}
	r.wakeReaders()
}

// conclude gives r the outcome o, and reports it to the registrars. If a retry may follow, readers still see the run as
// open until the dispatcher decides. Otherwise the end is published at once. m.mu is held.
func (m *Manager) conclude(r *run, o *outcome) {
	open, end := r.Run, o.end
	end.Run.Ended = time.Now().UTC()
	r.wave, r.cancelSpan = o.wave, o.cancelSpan
	// The report passes these to the dispatcher. A run with attempts left (mayRetry) awaits its decision even so.
	r.noRetry, r.retryIn = o.noRetry, o.retryIn
	r.isDone = o.isDone
	r.End = end
	m.report(r)
	m.holdResult(r)
	m.outputs.finish(r.output, end.Result)
	r.hadResult, r.Result = !job.IsEmpty(end.Result), nil // Only the cache holds the result, so that it can free it.
	// The run is over, so this only stops the countdown that cancels a run without readers.
	m.resetUnattended(r)
	if r.mayRetry() {
		r.undecidedEnd = new(r.End)
		r.End = runs.End{Run: open}
		return
	}
	m.publishEnd(r)
}

// publishEnd tells the journal and the readers of r that it is over. m.mu is held.
func (m *Manager) publishEnd(r *run) {
	// Queued runs are too many for the journal, which is needed only for the path of a cancel.
	if r.assignment == nil || r.wave != (identity.UUID{}) {
		e := r.Run.Event()
		e.Wave, e.Reason = r.wave, r.publicReason() // All may read events, so private error texts are hidden.
		m.node.Internal(door.Key{}).Journal().Add(&e)
	}
	r.wakeReaders()
	m.keepIn(&m.ended, r)
}

// keepIn adds r to m.ended or m.retried, and forgets it after keepEnded. A full list loses its oldest run. m.mu is
// held.
func (m *Manager) keepIn(list *[]*run, r *run) {
	r.timer = time.AfterFunc(keepEnded, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.forget(r)
	})
	if *list = append(*list, r); len(*list) > m.limits.Runs {
		m.forget((*list)[0])
	}
}

// forget removes a run that ended or never began from all tables of m, and frees its output. m.mu is held.
func (m *Manager) forget(r *run) {
	if r.timer != nil {
		r.timer.Stop()
	}
	if m.all[r.Run.ID] == r { // A run whose start was refused may have been started again.
		delete(m.all, r.Run.ID)
	}
	if m.attempts[r.currentLogID()] == r {
		delete(m.attempts, r.currentLogID())
	}
	m.retried = without(m.retried, r)
	m.ended = without(m.ended, r)
	m.outputs.remove(r.output)
}

// without removes p from list, which has it at most once. That is cheap for the oldest element and for recent ones, so
// the end of a short run need not visit all the runs that the node keeps.
func without[T any](list []*T, p *T) []*T {
	if len(list) > 0 && list[0] == p {
		list[0] = nil
		return list[1:]
	}
	for i, other := range slices.Backward(list) {
		if other == p {
			return slices.Delete(list, i, i+1)
		}
	}
	return list
}

const (
	goneTimeout = 30 * time.Second       // How long one question of stopAtActor waits.
	leaseMargin = 10 * time.Second       // How long a handler has to return after its lease.
	gonePause   = 200 * time.Millisecond // How often awaitGone asks a pool of this node.
)

// awaitGone waits until the work of r is really gone. That is only in question if a says that the call gave up on
// slow work or lost its link. The end of r may let another run or attempt begin, which must not overlap with this work.
//
// It returns the error to record. If a local pool ended the work after all, the cause of the run's cancel replaces a.err.
func (m *Manager) awaitGone(r *run, a *answer) error {
	err := a.err
	isLeft := a.abandoned(m.snapshot(r).Actor) != nil && (r.inGo == nil || a.isUnreturned) // Otherwise its slot has told.
	if err == nil || !a.isLost() && !isLeft {
		return err
	}
	// The actor is not a local pool, so only its own node can confirm the end.
	if r.pool == nil {
		m.stopAtActor(r)
		return err
	}
	// Poll until no worker has the job, or this node has left the cluster.
	for r.pool.HasWorker(r.id) && sleep.For(m.left, gonePause) == nil {
	}
	return cmp.Or(context.Cause(r.ctx), err)
}

// stopAtActor cancels the work of r on the node of its actor. It retries after a short pause until that work is gone,
// or this node has left the cluster, which ends m.left. The node of a Go actor enforces the run's lease itself, so silent
// nodes are waited for no longer than the dispatcher would.
func (m *Manager) stopAtActor(r *run) {
	lease, since := m.snapshot(r).LostAfter, time.Now()
	hasLease := r.inGo != nil && lease > 0
	for m.left.Err() == nil {
		err := m.stopContexts(r)
		isUncertain := errors.Is(err, cluster.ErrUnreachable)
		// "Not found" proves the end only if all nodes answered the search.
		hasNoCall := err == nil || errors.Is(err, cluster.ErrNotFound) && !isUncertain
		if hasNoCall && !m.mayHandlerRun(r, m.snapshot(r).Actor) {
			return
		}
		if isUncertain && hasLease && time.Since(since) > lease+leaseMargin {
			return
		}
		_ = sleep.For(m.left, 2*retryPause) // The loop notices the stop.
	}
}

// stopContexts stops the work of r by the id of its context, because other work may have the id of the run.
func (m *Manager) stopContexts(r *run) error {
	ctx, stop := context.WithTimeout(m.left, goneTimeout)
	defer stop()
	targets, err := m.node.Internal(door.Key{}).Locate(ctx, r.id.String())
	by := m.snapshot(r).By
	for _, t := range targets {
		if t.Opener.Name == by && t.Opener.UUID == r.id && !t.IsRequest() {
			_, err = m.node.StopID(ctx, t.Context.String(), context.Cause(r.ctx))
			break
		}
	}
	return err
}
