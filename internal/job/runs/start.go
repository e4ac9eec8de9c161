package runs

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/telemetry"
)

// ErrNoManager refuses a start because no node has a manager of runs.
var ErrNoManager = job.Refuse(job.CodeNoQueue, errors.New("no node of the cluster can keep a run"))

// A Starter creates runs through Node, either on a worker at once or in the queue. A run gets its id and its owner from
// the identity that the ctx carries.
type Starter struct {
	Node *cluster.Node
	// If Me is not empty, the runs of this owner are preferred to those of others with the same id.
	Me string
	// Gateway is the name of Node if that queues for a client outside of the cluster. While no node has this name, the
	// client cannot attach, so its run is not canceled as unattended.
	Gateway string
}

// client returns the client with which s looks up runs.
func (s Starter) client() Client { return Client{Node: s.Node, Me: s.Me} }

func (s Starter) queueClient() *queue.Client {
	return queue.ClientOf(s.Node.Internal(door.Key{}).Journal())
}

// Start starts a run on the actor of p, and returns when the actor has taken the work. ctx comes from
// the node's method As, whose uuid becomes the id of the run. [cluster.Node.Spread] reserves a worker under that same id,
// so a run that starts within it gets that worker. If the node that is to supervise the run and store its output is
// busy or draining, that is reported as if the actor had refused.
//
// If the run has started, Start returns it even if ctx is done by then. If another run has the [job.Spec.Key], Start
// returns that one. After an [*UnconfirmedError], the run may exist.
func (s Starter) Start(ctx context.Context, p *cluster.Portal, spec job.Spec) (run journal.Run, err error) {
	err = awaitKey(ctx, func() error {
		run, err = s.start(ctx, p, spec)
		if !errors.Is(err, ErrKeyBusy) {
			return err
		}
		var isFound bool
		if run, isFound, err = s.lookUp(ctx, p.ID().Name, &spec); isFound {
			return nil
		}
		return cmp.Or(err, ErrKeyBusy) // Without an error, the first run was returned, so the next try may start this one.
	})
	// The answer was lost, but the store may show that the run has started (W3).
	if isUnconfirmed(err) && spec.Key != (journal.Hash{}) {
		if run, ok, _ := s.Repeated(ctx, p.ID().Name, spec); ok { // Otherwise the start stays unconfirmed.
			return run, nil
		}
	}
	return run, err
}

// start tries once to start the run. It prefers the manager on the actor's node, so that the run depends on no second
// node. A manager is the service of a node that keeps runs and their output.
func (s Starter) start(ctx context.Context, p *cluster.Portal, spec job.Spec) (journal.Run, error) {
	run, err := s.startOn(ctx, p.ID().Node, p, spec)
	if !errors.Is(err, ErrNoManager) {
		return run, err
	}
	// The actor's node has no manager, so try the nodes that have one, in random order. This node comes last, and also
	// serves if no registrar answers.
	managers, failure := s.client().managerNodes(ctx)
	rand.Shuffle(len(managers), func(i, j int) { managers[i], managers[j] = managers[j], managers[i] })
	for _, node := range append(managers, s.Node.ID().Node) {
		switch run, err = s.startOn(ctx, node, p, spec); {
		// This manager is busy or draining. Remember that for the final error, and try the next.
		case errors.As(err, new(*refusalError)):
			failure = err
		case !errors.Is(err, ErrNoManager):
			return run, err
		}
	}
	return run, cmp.Or(failure, ErrNoManager)
}

// startOn starts the run through the manager on node, the service that keeps runs and their output. The error is
// ErrNoManager if the node has none, and a *refusalError if it is busy or draining, so that Start may try another.
func (s Starter) startOn(ctx context.Context, node identity.NodeID, p *cluster.Portal, spec job.Spec) (journal.Run, error) {
	me, _ := cluster.Self(ctx)
	// WithLateMessages accepts an answer that arrives after ctx was canceled, so that a run that has started is still
	// returned.
	manager := s.Node.Internal(door.Key{}).Service(node, Service).WithLateMessages()
	run, err := StartRun.Call(s.forManager(ctx, &spec), manager, StartRequest{ID: me.UUID, Actor: p.ID(), Spec: spec})
	s.cancelUnanswered(ctx, me.UUID, err)
	if errors.As(err, new(*cluster.LinkLost)) {
		return journal.Run{}, &UnconfirmedError{me.UUID, err}
	}
	return run, asRefusal(manager, queue.FromNode(err))
}

// forManager returns the ctx for a call that sends spec to a manager. Each call needs an id of its own, because that of ctx
// is the run's.
func (s Starter) forManager(ctx context.Context, spec *job.Spec) context.Context {
	me, _ := cluster.Self(ctx)
	return s.Node.Internal(door.Key{}).As(work.WithFormat(ctx, spec.Format), me.Name, identity.New())
}

// asRefusal converts an error with which manager itself refused a start, so that callers can tell that nothing began,
// and try another node. Other errors, including those of the actor, are returned unchanged.
func asRefusal(manager *cluster.Portal, err error) error {
	switch {
	case manager.Refused(err, cluster.ErrNotFound):
		return ErrNoManager
	case manager.Refused(err, cluster.ErrBusy):
		return &refusalError{err.Error(), cluster.ErrBusy}
	case manager.Refused(err, cluster.ErrDraining):
		return &refusalError{err.Error(), cluster.ErrDraining}
	// The run asks to be killed if its node loses the registrars (a lease), and this node cannot enforce that.
	case refusesLease(manager, err):
		return job.Refuse(job.CodeNoQueue, err)
	}
	return explainRefusal(err)
}

// cancelUnanswered is called when the start of the run id has ended with err. If somebody has canceled the request, and the
// node has not answered, the store may have the run, and then gets that cancel.
func (s Starter) cancelUnanswered(ctx context.Context, id identity.UUID, err error) {
	why, isCanceled := errors.AsType[*cluster.Canceled](context.Cause(ctx))
	if isCanceled && (errors.As(err, new(*cluster.LinkLost)) || errors.As(err, new(*cluster.TooSlow))) {
		ctx, end := s.Node.Internal(door.Key{}).CancelTracer().Begin(context.WithoutCancel(ctx), *why, telemetry.ScopeRun)
		defer end()
		cancel := queue.Cancel{Run: id, Owner: s.client().self(ctx).Name, By: why.Canceller, Reason: why.Reason(), Kill: why.Kill}
		_, _ = s.client().sendQueueCancel(ctx, cancel) // The client learns from err that the run may exist.
	}
}
