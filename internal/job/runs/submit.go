package runs

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Queue adds a run that waits for a worker of any actor with that name, and returns it at once. ctx comes from
// the node's method As, whose uuid becomes the id of the run. The queued runs of one owner start in the order of their
// priorities, and then of their ids.
//
// After an [*UnconfirmedError], the run may exist, and the same id repeats the start. After any other error it does
// not. The error matches [cluster.ErrNotFound] or [cluster.ErrNoEndpoint] if no actor can do the work. If another run
// has the [job.Spec.Key], Queue returns that one.
//
// A call of an entity, an actor that exists once for each key, is queued only if its options need that. Otherwise Queue
// starts it as [Starter.Start] does.
func (s Starter) Queue(ctx context.Context, name string, spec job.Spec) (journal.Run, error) {
	// Clients must not reach the endpoints that are reserved for nodes.
	if err := job.CheckPublic(name, spec.Wanted()); err != nil {
		return journal.Run{}, err
	}
	if spec.BypassesQueue(name) {
		return s.startAtEntity(ctx, name, spec)
	}
	var run journal.Run
	err := RepeatStart(ctx, findPause, func() (_ TryResult, err error) {
		err = awaitKey(ctx, func() error {
			run, err = s.tryQueue(ctx, name, spec)
			return err
		})
		switch {
		case err == nil, isPermanent(err):
			return TryFinal, err
		case isUnconfirmed(err):
			return TryUnconfirmed, err
		}
		return TryRefused, err
	})
	return run, err
}

// isPermanent reports whether err is a fault of the request itself, so that every try of the start fails with it.
func isPermanent(err error) bool {
	return errors.Is(err, ErrKeyReused) || errors.Is(err, cluster.ErrMisuse) || errors.Is(err, cluster.ErrNoEndpoint)
}

// startAtEntity starts a run directly on the entity name. An entity is an actor that exists once for each key, such as
// a chat room.
func (s Starter) startAtEntity(ctx context.Context, name string, spec job.Spec) (run journal.Run, err error) {
	search, work := job.Search{Node: s.Node, Name: name}, job.Work{Actor: name, Spec: spec}
	// Spread finds the entity, and may call this function again as long as the work certainly did not begin.
	err = search.Spread(work.Searching(ctx), func(p *cluster.Portal) (mayHaveBegun bool, err error) {
		run, err = s.Start(ctx, p, spec)
		return !job.IsRefusal(p, &spec, err), err
	})
	return run, err
}

// tryQueue makes one try to add a run to the queue. If the dispatcher does not know the actor or cannot check the run
// itself, a node with that actor checks and adds the run. If the actor is known but no such node is available, the run
// is added without the check, so that it can wait for one.
func (s Starter) tryQueue(ctx context.Context, name string, spec job.Spec) (run journal.Run, err error) {
	if err := CheckSpec(&spec); err != nil {
		return run, err
	}
	me, _ := cluster.Self(ctx)
	r := Addition{ID: me.UUID, By: me.Name, Actor: name, Spec: spec, Gateway: s.Gateway}
	if lease.IsEntity(name) {
		err = AddForEntity(ctx, s.Node, name, &spec, func(isChecked bool) (err error) {
			r.IsChecked = isChecked
			run, err = s.Add(ctx, &r)
			return err
		})
		return run, err
	}
	run, err = s.Add(ctx, &r)
	// The refusal AskNode means that the actor is known, but a node must check the run. Unknown is about the actor.
	isKnown := queue.IsRefused(err, queue.AskNode)
	if !isKnown && !queue.IsRefused(err, queue.Unknown) {
		return run, err
	}
	run, err = s.queueThroughNode(ctx, name, spec)
	isUnchecked := errors.Is(err, cluster.ErrNotFound) || errors.Is(err, cluster.ErrDraining) || errors.Is(err, cluster.ErrUnreachable)
	// After an unconfirmed try, a node may have added the run already.
	isLeftOver := isKnown && !isUnconfirmed(err) && isUnchecked
	// A joined machine has checked the run, but may not use a name that the dispatcher has just accepted from this node.
	if isLeftOver || queue.IsRefused(err, queue.ForeignName) {
		// This makes the dispatcher skip the check.
		r.IsChecked = true
		return s.Add(ctx, &r)
	}
	return run, err
}

// queueThroughNode asks a manager, the service that looks after a node's runs, to check a run against a live actor with
// that name, and to add the run to the queue. It tries the actors' own nodes first. It moves on only after a clear
// refusal, and returns an [*UnconfirmedError] if an answer is lost.
func (s Starter) queueThroughNode(ctx context.Context, name string, spec job.Spec) (run journal.Run, err error) {
	me, _ := cluster.Self(ctx)
	actors, err := s.Node.QueryAll(ctx, name)
	if err != nil {
		return journal.Run{}, err
	}
	request := StartRequest{ID: me.UUID, Spec: spec}
	var refusal error
	// try asks the manager on node, and reports whether run and err are final. Otherwise it keeps the refusal, in case
	// no manager takes the run.
	try := func(node identity.NodeID) bool {
		manager := s.Node.Internal(door.Key{}).Service(node, Service)
		// The call needs an id of its own, because me.UUID is the id of the run.
		calling := s.Node.Internal(door.Key{}).As(ctx, me.Name, identity.New())
		// HasLog serves as a ping. If the run itself were sent to a dead node, its outcome would be uncertain.
		if _, err := HasLog.Call(calling, manager, request.ID); errors.As(err, new(*cluster.LinkLost)) {
			refusal = cmp.Or[error](refusal, &refusalError{err.Error(), cluster.ErrUnreachable})
			return false
		}
		// WithLateMessages delivers the answer even if ctx is canceled just after the run was added.
		run, err = QueueRun.Call(s.forManager(ctx, &request.Spec), manager.WithLateMessages(), request)
		err = queue.FromNode(err)
		// asRefusal converts the manager's own refusals, and leaves other errors, such as the actor's, unchanged.
		switch own := asRefusal(manager, err); {
		case errors.Is(own, ErrNoManager): // This is no refusal, since a manager on another node can check the run.
			return false
		// The manager is busy or draining. That may pass, so it overrides earlier refusals.
		case errors.As(own, new(*refusalError)):
			refusal = own
		// The run asks to be killed if its node is cut off from the registrars, which this manager cannot enforce for
		// the actor.
		case refusesLease(manager, err):
			refusal = cmp.Or(refusal, own)
		case job.IsNotAllowed(err), errors.Is(err, cluster.ErrNoEndpoint): // Another actor of the name may differ.
			refusal = cmp.Or(refusal, err)
		case errors.As(err, new(*cluster.LinkLost)), err != nil && ctx.Err() != nil:
			err = &UnconfirmedError{request.ID, err}
			return true
		default:
			return true
		}
		return false
	}
	for _, p := range actors {
		request.Actor = p.ID()
		if try(request.Actor.Node) {
			return run, err
		}
	}
	if refusal != nil {
		return run, refusal
	}
	// No actor has a manager on its own node, so ask each manager to check the run against the last actor. This node is
	// appended, because the registrars omit a manager that was slow to answer them.
	managers, failure := s.client().managerNodes(ctx)
	if slices.ContainsFunc(append(managers, s.Node.ID().Node), try) {
		return run, err
	}
	return run, cmp.Or(refusal, failure, ErrNoManager)
}
