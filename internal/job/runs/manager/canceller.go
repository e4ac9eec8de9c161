package manager

import (
	"context"
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// This file keeps a run from naming a login as its canceller on the mere word of a joined machine. The cancels of running work
// pass no server, so the manager asks one. The work ends in any case.

// causeOf returns the cause with which to cancel work for c, which the endpoint that runs in ctx has received.
func (m *Manager) causeOf(ctx context.Context, c *runs.Cancellation) *cluster.Canceled {
	why := c.Cause(ctx)
	q := queue.NameQuestion{Proof: c.Proof, Owner: spread.OwnerOf(why.Canceller.Name), Run: c.ID}
	q.Asker = caller(ctx).Node.UUID
	// A caller that leaves must not cut the question short.
	if !grant.Believes(m.left, m.node, q) {
		why.Canceller.Name = queue.Unverified(why.Canceller.Name)
	}
	return why
}

// unprovedCanceller returns who has ended r with a, if a machine has sent that cancel straight to the work in the name of
// a login. Such a cancel has no proof. Otherwise the result is zero. m.mu is not held.
func (m *Manager) unprovedCanceller(r *run, a answer) (none identity.ActorID) {
	if a.err == nil && a.Stop == nil {
		return none
	}
	m.mu.Lock()
	o := m.outcomeOf(r, a)
	m.mu.Unlock()
	by := o.end.Run.Canceller
	own, _ := errors.AsType[*cluster.Canceled](context.Cause(r.ctx))
	if by.IsZero() || own != nil && own.Wave == o.wave {
		return none
	}
	askers := []identity.UUID{by.Node.UUID}
	if c, _ := fault.Cancellation(o.cause); c != nil && !c.Indirect { // Its sender may have made up the cancels in its cause.
		askers = append(askers, c.Canceller.Node.UUID)
	}
	for _, asker := range slices.Compact(askers) {
		q := queue.NameQuestion{Proof: queue.Proof{Asker: asker}, Owner: spread.OwnerOf(by.Name), Run: r.id}
		if !grant.Believes(m.stopped, m.node, q) {
			return by
		}
	}
	return none
}
