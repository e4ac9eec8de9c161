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
	"github.com/tandem-actors/tandem/internal/link/lag"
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
func (s Starter) Start(ctx context.Context, p *cluster.Portal, spec job.Spec) (journal.Run, error) {
	// If a job starts the run, first register the run as its descendant.
	if err := s.join(ctx, &spec); err != nil {
		return journal.Run{}, err
	}
	run, err := s.startOrFind(ctx, p.ID().Name, &spec, func() (Started, error) { return s.start(ctx, p, spec) })
	// The answer was lost, but the idempotency key can show that the run has started.
	if isUnconfirmed(err) && spec.Key != (journal.Hash{}) {
		if run, ok, _ := s.Repeated(ctx, p.ID().Name, spec); ok { // Otherwise the start stays unconfirmed.
			return run, nil
		}
	}
	return run, err
}

// start tries once to start the run. It prefers the manager on the actor's node, so that the run depends on no second
// node. A manager is the service of a node that keeps runs and their output.
func (s Starter) start(ctx context.Context, p *cluster.Portal, spec job.Spec) (Started, error) {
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
func (s Starter) startOn(ctx context.Context, node identity.NodeID, p *cluster.Portal, spec job.Spec) (started Started, err error) {
	me, _ := cluster.Self(ctx)
	request := StartRequest{ID: me.UUID, Actor: p.ID(), Spec: spec}
	// WithLateMessages accepts an answer that arrives after ctx was canceled, so that a run that has started is still
	// returned.
	manager := s.Node.Internal(door.Key{}).Service(node, Service).WithLateMessages()
	// With an idempotency key, the manager must claim the key first, which StartOnce does.
	if spec.Key == (journal.Hash{}) {
		started.Run, err = StartRun.Call(s.forManager(ctx, &spec), manager, request)
	} else {
		started, err = StartOnce.Call(s.forManager(ctx, &spec), manager, request)
	}
	err = queue.FromNode(err)
	// If ctx was canceled and the node did not answer, leave the cancel with the registrars.
	s.cancelUnanswered(ctx, node, me.UUID, err)
	// The run may exist if the answer was lost, or if too few registrars confirmed it, which the state unknown says.
	if errors.As(err, new(*cluster.LinkLost)) || started.Run.State == journal.RunUnknown {
		return Started{}, &UnconfirmedError{me.UUID, cmp.Or(err, journal.ErrNoMajority)}
	}
	// The run may be over already. If the node could not store that end, pass it to the registrars.
	started.Run = s.client().confirmEnd(ctx, started.Run)
	return started, asRefusal(manager, err)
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
	case queue.IsRefused(err, queue.ForeignName):
		return job.Refuse(job.CodeNotAllowed, err)
	}
	return err
}

// cancelUnanswered is called when the start of the run id on node has ended with err. If somebody has canceled the
// request, and node has not answered, the run may exist. That cancel is then left with the registrars, which deliver it
// when node is back.
func (s Starter) cancelUnanswered(ctx context.Context, node identity.NodeID, id identity.UUID, err error) {
	why, isCanceled := errors.AsType[*cluster.Canceled](context.Cause(ctx))
	if isCanceled && (errors.As(err, new(*cluster.LinkLost)) || errors.As(err, new(*cluster.TooSlow))) {
		ctx, end := s.Node.Internal(door.Key{}).CancelTracer().Begin(ctx, *why, telemetry.ScopeRun)
		defer end()
		cancel := queue.Cancel{Run: id, By: why.Canceller, Reason: why.Reason(), Kill: why.Kill}
		_ = s.client().cancelLater(ctx, "run "+journal.Short(id), cancel, node) // The client learns from err that the run may exist.
	}
}

// join registers a run that bypasses the queue as a descendant of its parent job, so that cancels and waits for the
// parent's tree include it. It fails only if that tree is canceled. Other errors are ignored, because such a run must
// also start while the dispatcher is away.
func (s Starter) join(ctx context.Context, spec *job.Spec) error {
	// No job has started this run.
	if spec.Parent == (identity.UUID{}) {
		return nil
	}
	me := s.client().self(ctx)
	run := journal.Run{ID: me.UUID, By: me.Name}
	// Copy the parent and the ancestors to run. Join replaces them with the dispatcher's values.
	spec.Relate(&run)
	ctx, stop := lag.WithTimeout(ctx, joinTimeout)
	defer stop()
	if err := s.queueClient().Join(ctx, &run); queue.IsRefused(err, queue.Stopped) {
		return job.Refuse("", err)
	}
	spec.Parent, spec.Ancestors = run.Parent, run.Ancestors
	return nil
}
