package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// This file takes a run from the queue of the registrars to its begin, or back.

// startAssigned starts a run that req has brought, on a worker that was reserved for it. If that fails for a reason that
// may pass, it returns the run to the queue. After any other failure, the run ends as failed.
func (m *Manager) startAssigned(ctx context.Context, req *request, a *queue.Assignment) {
	if a.Want < 0 || a.Want >= len(req.reservations) || len(req.reservations[a.Want]) == 0 { // The dispatcher will ask about the run.
		m.mu.Lock()
		defer m.mu.Unlock()
		m.leases.remove(a.Run.ID)
		return
	}
	t := &assignment{
		reservation: req.reservations[a.Want][0], moves: a.Run.Moves, run: a.Run, after: a.Waiting.AfterEnd, isPrivate: a.Waiting.Private,
		lostAfter: a.Run.LostAfter, killedAfter: a.Run.KilledAfter, confirmed: req.sent,
		client: attendance{gateway: a.Waiting.Gateway, promised: a.Waiting.Unattended},
	}
	if limits := a.Waiting.Limits; limits != nil {
		t.timeout = limits.Timeout
	}
	req.reservations[a.Want] = req.reservations[a.Want][1:]
	stored, err := runs.Client{Node: m.node}.RequestOf(ctx, &a.Waiting)
	s := runs.StartRequest{ID: a.Run.ID, Actor: t.seeker.actor.ID(), Spec: stored.Spec}
	m.mu.Lock()
	m.taker.held[s.ID] = true
	m.taker.busy[t.seeker.pool]++
	m.taker.lastStart = time.Now()
	t.seeker.reservations--
	t.seeker.starting++
	signal(t.seeker.changed)
	m.mu.Unlock()
	if size, most := s.Spec.Size(), min(m.limits.Memory, cmp.Or(m.limits.OwnerArgs, m.limits.Memory)); size > most { // It would come back for ever.
		err = fmt.Errorf("its arguments have %d bytes, and node %v allows %d (limits.run_memory, limits.owner_memory)", size, a.Run.Node, most)
	}
	if err == nil {
		err = m.confirmLate(ctx, s.ID, t)
	}
	if err == nil {
		traced, span := startAttempt(stored.Context(), &a.Run)
		if _, err = m.admit(traced, a.Run.By, &s, t); err == nil { // A run that is given back gets these ids again.
			span.End()
		}
	}
	if err == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	t.leave()
	if errors.Is(err, cluster.ErrBusy) || errors.Is(err, cluster.ErrDraining) || errors.Is(err, cluster.ErrUnreachable) || ctx.Err() != nil {
		m.giveBack(s.ID, t)
		return
	}
	run := a.Run
	run.State = journal.RunFailed
	run.Reason = fmt.Sprintf("never begun: %v", err)
	run.Ended = time.Now().UTC()
	run.Moves, run.To = t.moves+queue.NodeMoves, identity.NodeID{}
	m.noteEnd(t, journal.RunRecord{Run: run, NoArgs: true, Partial: true, NoRetry: true})
}

// leave frees the reservation of t and wakes its seeker, because the run has begun, or never will. The manager's lock is
// held.
func (t *assignment) leave() {
	if t.worker != nil {
		t.worker.Release()
	}
	t.seeker.starting--
	signal(t.seeker.changed)
}

// giveBack returns a run that has certainly not begun. m.mu is held.
func (m *Manager) giveBack(id identity.UUID, t *assignment) {
	m.outbox.release(id)
	m.taker.returned = append(m.taker.returned, queue.Return{Run: id, Moves: t.moves})
	m.taker.free(t.seeker.pool)
	t.seeker.pause = true
	signal(m.taker.wake)
}

// noteEnd keeps the end of a run from the queue in the notes, and gives it to the next exchange. A large record goes
// through the journal instead, and the exchange gets only its state, unless a retry may follow. m.mu is held.
func (m *Manager) noteEnd(t *assignment, record journal.RunRecord) {
	m.dispatcher.Fit(&record)
	m.outbox.addEnd(record)
	if record.Size() > maxEnd && !record.Run.MayRetry() {
		m.node.Journal().Report(record)
		record = journal.RunRecord{Run: record.Run, NoArgs: true, Partial: true, NoRetry: record.NoRetry}
	}
	m.taker.ended = append(m.taker.ended, ended{record: record, pool: t.seeker.pool})
	signal(m.taker.wake)
}

// useWorker gives the run r, which was taken, its worker. If other work has that by now, r is refused after a moment.
// The caller calls done when r has ended.
func useWorker(r *run, by string) (done func()) {
	p := r.assignment.seeker.pool
	if p == nil {
		return func() {}
	}
	r.assignment.worker.Use(r.id)
	return repeatUntilBegun(revokeAfter, r, func() { p.Revoke(r.id, job.Owner(by)) })
}

const (
	goneTimeout = 30 * time.Second       // How long one question of stopAtActor waits.
	gonePause   = 200 * time.Millisecond // How often awaitGone asks a pool of this node.
)

// awaitGone returns when nothing is left of the work of r, which has ended with err. Its end may let another run or
// attempt begin, so it must not come while that work may go on.
//
// It returns the error of the run. That is its cancel if a pool has ended the work after all.
func (m *Manager) awaitGone(r *run, err error) error {
	if !errors.As(err, new(*cluster.TooSlow)) && !errors.As(err, new(*cluster.LinkLost)) {
		return err
	}
	if r.pool == nil {
		m.stopAtActor(r)
		return err
	}
	for r.pool.HasWorker(r.id) && sleep.For(m.left, gonePause) == nil {
	}
	return cmp.Or(context.Cause(r.ctx), err)
}

// stopAtActor cancels the work of r until the node of its actor says that nothing is left, or this node has left.
func (m *Manager) stopAtActor(r *run) {
	for m.left.Err() == nil {
		ctx, stop := context.WithTimeout(m.left, goneTimeout)
		_, err := runs.Client{Node: m.node}.StopWork(ctx, m.snapshot(r), m.node.StopID, context.Cause(r.ctx))
		stop()
		if err == nil || errors.Is(err, cluster.ErrNotFound) && !errors.Is(err, cluster.ErrUnreachable) {
			return
		}
		_ = sleep.For(m.left, 2*retryPause) // The loop notices the stop.
	}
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
	switch job.Ended(job.Spec{}, err, false).Code {
	case job.CodeBusy, job.CodeDraining, job.CodeActorNotFound, job.CodeEndpointNotFound, job.CodeUnreachable:
		return true
	default:
		return false
	}
}

// confirmLate asks whether the run of t may still begin, if its assignment is no longer new (R13). That is so after a slow
// download of its request, or a sleep of the machine. After an error, the run must be returned.
func (m *Manager) confirmLate(ctx context.Context, id identity.UUID, t *assignment) error {
	sent := m.now()
	if sent.Sub(t.confirmed) <= queue.AnswerTimeout {
		return nil
	}
	if ok, err := m.dispatcher.MayBegin(ctx, m.node.ID().Node, id); err != nil || !ok {
		return fmt.Errorf("%w: the registrars have not confirmed the run", cluster.ErrUnreachable)
	}
	t.confirmed = sent
	return nil
}
