package runs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/attempts"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
)

// A handover is the result of a try to give queued runs to a manager. If all fields are zero, no manager has them.
type handover struct {
	node     identity.NodeID // Its manager has the runs, or may have them.
	isStored bool            // The registrars have them, or may have them.
	err      error           // The runs end with this error.
}

// errNotNow ends a search whose run goes back to the queue.
var errNotNow = errors.New("the run does not start now")

// attempt searches for a worker for the queued run r, and starts r on that worker's node. ctx is done when the machine
// interrupts the attempt.
func (m *Manager) attempt(ctx context.Context, r *run, w *waiting) {
	var result handover
	ctx, tried := attempts.Begin(ctx)
	defer func() { tried(result.err) }() // After any other error, the run goes on waiting.
	assigned := func(p *cluster.Portal) error {
		m.mu.Lock()
		m.noticeCancel(r)
		ok, orders := m.queue.machine.Assign(r.id)
		m.carryOut(orders)
		m.mu.Unlock()
		if !ok {
			return errNotNow
		}
		refusal := errNotNow
		if m.offer(ctx, p.ID().Node, r) == nil {
			state := m.state(r)
			result, refusal = m.startAt(ctx, r, p, start{ID: r.id, Actor: p.ID(), Spec: w.spec, Past: past{state.Since, state.Moves + 1, r.private}})
		}
		if refusal != nil {
			m.mu.Lock()
			m.takeBack(r)
			m.carryOut(m.queue.machine.Refused(r.id))
			m.mu.Unlock()
		}
		return refusal
	}
	err := m.awaitRegistrars(ctx)
	if err == nil {
		work := job.Work{Spec: w.spec}
		err = m.node.Spread(work.Searching(ctx), m.state(r).Actor.Name, assigned)
	}
	// Every other reason passes: actors come back, queues get shorter, and registrars answer again.
	if ctx.Err() == nil && errors.Is(err, cluster.ErrNoEndpoint) && !errors.Is(err, cluster.ErrStarting) {
		result.err = err
	}
	m.mu.Lock()
	w.interrupt()
	m.mu.Unlock()
	m.endHandover(result, r)
}

// startAt starts r through the manager on the node of p, or through this one if that node has none of this release. If
// the run has certainly not begun and may begin elsewhere, the error says why.
func (m *Manager) startAt(ctx context.Context, r *run, p *cluster.Portal, s start) (handover, error) {
	node, sent := p.ID().Node, time.Now()
	s.Ticket = identity.New()
	_, err := Client{Node: m.node}.call(ctx, node, s)
	if errors.Is(err, ErrNoManager) || isTooNew(err) {
		node = m.node.ID().Node
		_, err = Client{Node: m.node}.call(ctx, node, s)
	}
	_, isRemote := errors.AsType[*cluster.RemoteError](err)
	switch {
	case err == nil:
		return handover{node: node}, nil
	case job.IsRefusal(p, &s.Spec, err) && mayPass(err):
		return handover{}, err
	case ctx.Err() == nil && (isRemote || errors.As(err, new(*cluster.TooLarge))):
		// The answer is that the start has failed.
		return handover{err: err}, nil
	}
	result := m.inquire(node, s.Ticket, sent, r)
	if result == (handover{}) {
		return result, errNotNow
	}
	return result, nil
}

// mayPass reports whether the reason for the refusal err may pass, or another actor may not have it.
func mayPass(err error) bool {
	switch job.Ended(job.Spec{}, err, false).Code {
	case job.CodeBusy, job.CodeDraining, job.CodeActorNotFound, job.CodeEndpointNotFound, job.CodeUnreachable:
		return true
	default:
		return false
	}
}

// endHandover tells the machine the result of a handover of runs. If another manager has them now, their cancels are
// passed on.
func (m *Manager) endHandover(result handover, runs ...*run) {
	var left []*waiting
	m.mu.Lock()
	for _, r := range runs {
		m.noticeCancel(r)
		if result == (handover{}) {
			m.takeBack(r)
			m.carryOut(m.queue.machine.Returned(r.id))
			continue
		}
		canceled, orders := m.queue.machine.Left(r.id)
		switch {
		case result.err == nil:
			left = append(left, m.dequeue(r))
			m.markLeft(r, result.node)
		case canceled && !errors.Is(result.err, errInDoubt):
			m.endQueued(r, context.Cause(r.ctx))
		default:
			m.endQueued(r, result.err)
		}
		m.carryOut(orders)
	}
	m.mu.Unlock()
	var passing sync.WaitGroup // If the node is silent, each cancel takes seconds.
	defer passing.Wait()
	for i, w := range left {
		// The run stays a request of this node until its cancel has arrived, because cancellers wait for the request's
		// end. A cancel may also come just before the release.
		r := runs[i]
		passing.Go(func() {
			defer close(r.done)
			switch isCanceled, err := m.passCancel(r, result.node); {
			case !isCanceled:
				w.release()
				_, _ = m.passCancel(r, result.node) // It has logged the error.
			case err != nil:
				m.working.Go(func() { m.awaitEnd(r); w.release() })
			default:
				w.release()
			}
		})
	}
}

// passCancel sends the cancel of r to the manager on node, and waits for the run's end. It does nothing if r has
// not been canceled.
func (m *Manager) passCancel(r *run, node identity.NodeID) (isCanceled bool, err error) {
	c := r.cancellation()
	if c == nil {
		return false, nil
	}
	ctx, stop := context.WithTimeout(context.Background(), settleTimeout)
	defer stop()
	state := m.state(r)
	state.Node = node
	if _, err = (Client{Node: m.node}).cancel(ctx, state, *c); err != nil {
		m.log.Warn("run not canceled", slog.String("run", r.id.String()), slog.String("error", fmt.Sprintf("it has just moved to node %v: %v", node, err)))
	}
	return true, err
}

// awaitEnd returns when the registrars list r as over, or this node leaves.
func (m *Manager) awaitEnd(r *run) {
	for !m.isLeaving() && sleep.For(m.stopped, 2*silentPause) == nil {
		if now, err := (Client{Node: m.node}).Find(m.stopped, r.id.String()); err == nil && now.IsOver() {
			return
		}
	}
}

// cancellation returns the request that passes on the cancel of the queued run r, or nil if nobody has canceled r.
func (r *run) cancellation() *cancellation { return cancellationOf(r.ctx, r.id) }

// cancellationOf returns the request that passes the cancel of ctx on to the run id, or nil if ctx has had none.
func cancellationOf(ctx context.Context, id identity.UUID) *cancellation {
	c, _ := fault.Cancellation(context.Cause(ctx))
	if c == nil {
		return nil
	}
	first := c.Origin()
	passed := &cancellation{ID: id, Kill: c.Kill, By: first.Canceller, Wave: c.Wave}
	if first.Cause != nil {
		passed.Reason = first.Reason()
	}
	return passed
}
