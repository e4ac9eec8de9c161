package manager

import (
	"cmp"
	"context"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	leases "github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/worker"
)

// This file does runs at the endpoints of Go actors, on this node or on another. Package goworker has the protocol.

const describeActor = cluster.Func[identity.UUID, goworker.Description](goworker.DescribeEndpoint)

// describe returns what a Go actor declares. That is empty for pools and entities.
func (c *actorCatalog) describe(ctx context.Context, actor identity.ActorID) (goworker.Description, error) {
	if c.enforcer(actor.UUID) != nil || leases.IsEntity(actor.Name) {
		return nil, nil
	}
	if d, ok := c.endpoints.description(actor.UUID); ok {
		return d, nil
	}
	p := c.node.Portal(actor)
	probing, end := refusals.Probing(ctx)
	defer end()
	d, err := describeActor.Call(probing, p, actor.UUID)
	if err != nil && !p.Refused(err, cluster.ErrNotFound) {
		return nil, err
	}
	c.endpoints.addDescription(actor.UUID, d)
	return d, nil
}

// describeEndpoint returns what one endpoint of p declares, without a cache. It is zero
// if the endpoint or the actor is missing, which the call will then say. isDeclared is true only if p has the endpoint.
func describeEndpoint(ctx context.Context, p *cluster.Portal, name string) (_ *goworker.Endpoint, isDeclared bool, _ error) {
	probing, end := refusals.Probing(ctx)
	defer end()
	d, err := describeActor.Call(probing, p, p.ID().UUID)
	return cmp.Or(d[name], new(goworker.Endpoint)), d[name] != nil, err
}

// goEndpointOf returns what the endpoint of a run declares, or nil unless it is that of a Go actor. t is nil unless the
// run is from the queue.
func (c *actorCatalog) goEndpointOf(ctx context.Context, s *runs.StartRequest, t *assignment) (*goworker.Endpoint, error) {
	if t.isForEntity() { // The endpoint is not known yet. As at a mailbox, the wait must not count for the timeout.
		return &goworker.Endpoint{HasMailbox: true}, nil
	}
	if t != nil {
		return t.reserver.described[s.Spec.Wanted()], nil
	}
	d, err := c.describe(ctx, s.Actor)
	return d[s.Spec.Wanted()], err
}

// goPolicy returns the retries and the timeout that e declares.
func goPolicy(e *goworker.Endpoint) runopt.Policy {
	o, _ := e.Defaults.Parse() // The actor's node has checked them.
	policy := o.Policy()
	policy.Prefetch = e.Prefetch
	return policy
}

// slotFor returns the slot that was reserved for r. If there is none, it asks for a new one.
func (m *Manager) slotFor(r *run, p *cluster.Portal, endpoint string) goworker.Slot {
	if t := r.assignment; t != nil {
		if s, ok := t.worker.(goworker.Slot); ok {
			return s
		}
	}
	return m.openSlot(p, endpoint)
}

// workInSlot is [Manager.work] for the endpoint of a Go actor. It waits for a slot, and follows the handler through it.
func (m *Manager) workInSlot(r *run, p *cluster.Portal, spec *job.Spec) answer {
	s := m.slotFor(r, p, spec.Wanted())
	if g, ok := r.guard.(*goGuard); ok {
		if remote, ok := s.(*remoteSlot); ok {
			g.passOnTo(remote)
		}
	}
	f := &follower{m: m, r: r, spec: spec}
	bound := m.goAttempt(r, spec)
	bound.IsFromAfar, bound.IsLast = p.ID().Node != m.node.ID().Node, !r.repeatsDrain
	s.Bind(bound, f)
	if err := s.Await(r.ctx); err != nil {
		s.Finish(r.ctx) // It does not wait: the slot is revoked, its stream has ended, or the run is canceled.
		return refused(err)
	}
	var late []byte
	a := m.work(r, cluster.Internal(door.Key{}).OnLateResult(p, func(result []byte) { late = result }), spec)
	f.stop()
	if slow := a.abandoned(p.ID()); slow != nil {
		a.isUnreturned = !m.awaitHandler(r, s, slow)
	}
	last := s.Finish(m.left)
	a.Facts = last.Facts()
	if a.IsDone && late != nil {
		a.lateResult, a.isBytes = lateJSON(late)
	}
	// A task that fails before it reports its start fails the request that waits for that. A queued run has none.
	// The client must not take the error of the task for a refusal, though, or it would start the run elsewhere.
	needsStart := r.inGo.IsTask && r.assignment == nil && !a.looksRefused
	if last.HasBegun && !a.isRefusal() && !needsStart {
		m.begin(r)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	// The report of the begin may have been slower than that of the end.
	if begun := time.Now().Add(-last.Took).UTC(); begun.Before(r.Run.Begun) && !r.state.isFinal() {
		r.Run.Begun = begun
		if r.assignment == nil {
			r.Run.Since = begun
		}
	}
	return a
}

// lateJSON converts the result of a Go endpoint, and returns nil if it has no JSON.
func lateJSON(payload []byte) (_ value.JSON, isBytes bool) {
	sent := value.Defer(payload)
	converted, err := sent.JSON()
	if err != nil {
		return nil, false
	}
	_, isBytes = sent.SentBytes()
	return converted.OrNull(), isBytes
}

// goAttempt returns what the handler learns about r.
func (m *Manager) goAttempt(r *run, spec *job.Spec) *goworker.Attempt {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := &goworker.Attempt{Run: r.id, Number: max(r.Run.Attempt, 1), Retries: r.Run.Retries, Tick: r.Run.Tick, Due: r.due()}
	a.Owner = job.Owner(r.Run.By)
	a.Unique, a.Group = r.Run.Unique, r.Run.Group
	a.MayMove, a.IsStrict = r.mayMove(), r.deployWait > 0
	if after := r.after(); after != (worker.After{}) {
		a.After, a.Awaited = new(attempt.After(after)), r.awaited()
	}
	if r.waitsAtActor() {
		a.Timeout = timeoutOf(spec)
	}
	return a
}

// waitsAtActor reports whether r may have to wait at its Go actor, for a turn or for a slot that was not reserved. Its
// timeout then counts from the begin of the handler.
func (r *run) waitsAtActor() bool {
	if r.inGo == nil {
		return false
	}
	return r.inGo.HasMailbox || r.inGo.Lane != "" && r.assignment == nil
}
