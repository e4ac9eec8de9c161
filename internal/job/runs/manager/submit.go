package manager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// submit checks a run against a live actor, and adds it to the queue in the name of the caller.
func (m *Manager) submit(ctx context.Context, s runs.StartRequest) (run journal.Run, err error) {
	s.Spec.Format = work.ReceivedFormat(ctx)
	if err := runs.CheckSpec(&s.Spec); err != nil {
		return run, err
	}
	// Only a local pool can be asked in advance whether it allows the caller.
	if p := m.actors.pool(s.Actor.UUID); p != nil {
		if err := p.Admit(ctx); err != nil {
			return run, err
		}
	}
	// Refuse an endpoint that the actor lacks now, before the run has waited in the queue, unless a deploy may bring it.
	lacks := m.actors.endpoints.check(ctx, m.node.Portal(s.Actor), s.Spec.Wanted())
	awaitsDeploy := s.Spec.AwaitsEndpoint() && m.actors.endpoints.mayAwait(s.Actor, s.Spec.Wanted())
	if lacks != nil && !awaitsDeploy {
		return run, lacks
	}
	// A run may ask to be killed after some time without contact to the registrars. Refuse that if this actor cannot
	// enforce it. The queue has not assigned the run to a node yet, hence nil. An actor without the endpoint says nothing
	// about the code that a deploy will bring.
	if s.Spec.LostAfter > 0 && lacks == nil {
		// An actor that does not answer passes the check.
		inGo, unknown := m.actors.goEndpointOf(ctx, &s, nil)
		if err := checkLimits(m.actors.enforcer(s.Actor.UUID), inGo, &s, nil); err != nil && unknown == nil {
			return run, err
		}
	}
	// IsPrivate keeps the run's arguments out of the history. IsChecked tells the dispatcher that the actor has the
	// endpoint.
	next := runs.Addition{ID: s.ID, By: caller(ctx).Name, Actor: s.Actor.Name, Spec: s.Spec, IsPrivate: m.actors.isPrivate(s.Actor), IsChecked: true}
	// If the actor is a pool of this node, send its settings along, so that the dispatcher can check later runs itself.
	next.Pool = m.declarer.find(s.Actor.Name)
	if m.actors.isGoEndpoint(ctx, s.Actor, s.Spec.Wanted()) {
		next.GoActor = s.Actor.UUID
	}
	proof := queue.Proof{Job: s.Spec.Ancestors.With(s.Spec.Parent), Origin: work.OriginOf(ctx), Asker: caller(ctx).Node.UUID}
	added, err := runs.Starter{Node: m.node}.Add(queue.WithProof(ctx, proof), &next)
	switch {
	// The outcome is uncertain, or another request holds the idempotency key. A lost link makes the client ask the
	// queue again, and so learn the details.
	case errors.As(err, new(*runs.UnconfirmedError)), isAboutKey(err):
		return run, &cluster.LinkLost{Peer: identity.NodeID{Name: "the registrars"}, Why: queue.ErrUnanswered.Error()}
	// No registrar serves the queue, so nothing was added. ErrBusy tells the client that it may safely try again.
	case errors.Is(err, queue.ErrNoDispatcher):
		return run, fmt.Errorf("%w: %v", cluster.ErrBusy, err) //nolint:errorlint // A client must take it for a refusal.
	}
	return added, err
}

func isAboutKey(err error) bool {
	return errors.Is(err, runs.ErrKeyReused) || errors.Is(err, runs.ErrKeyBusy) || errors.Is(err, runs.ErrKeyInDoubt)
}

// describeTimeout is how long a start waits for the description of its actor, which only makes later starts cheaper.
const describeTimeout = time.Second

// isGoEndpoint reports whether actor is known to be a Go actor with that endpoint.
func (c *actorCatalog) isGoEndpoint(ctx context.Context, actor identity.ActorID, endpoint string) bool {
	if !c.endpoints.hasAnswered(actor.UUID) { // Do not wait for a silent actor a second time.
		return false
	}
	ctx, stop := context.WithTimeout(ctx, describeTimeout)
	defer stop()
	d, err := c.describe(ctx, actor)
	return err == nil && d[endpoint] != nil
}
