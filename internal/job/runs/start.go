package runs

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lag"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// This file starts runs without the queue.

// Start starts a run on the actor of p, and returns when the actor has taken the work. ctx comes
// from [cluster.Node.As], whose uuid becomes the id of the run. So within [cluster.Node.Spread],
// the run gets the worker that a pool holds for it. Refusals of the manager count as those of p.
//
// If the run has started, Start returns it even if ctx is done by then. If another run has the [job.Spec.Key], Start
// returns that one. After a [*DoubtError], the run may exist.
func (c Client) Start(ctx context.Context, p *cluster.Portal, spec job.Spec) (journal.Run, error) {
	if err := c.join(ctx, &spec); err != nil {
		return journal.Run{}, err
	}
	run, err := c.startOrFind(ctx, p.ID().Name, &spec, func() (Started, error) { return c.start(ctx, p, spec) })
	if isDoubt(err) && spec.Key != (journal.Hash{}) {
		if run, ok, _ := c.Repeated(ctx, p.ID().Name, spec); ok { // Otherwise the doubt remains.
			return run, nil
		}
	}
	return run, err
}

// start is one try of Start.
func (c Client) start(ctx context.Context, p *cluster.Portal, spec job.Spec) (Started, error) {
	run, err := c.startOn(ctx, p.ID().Node, p, spec)
	if !errors.Is(err, ErrNoManager) {
		return run, err
	}
	// The actor's node has no manager, so try the nodes that have one, in random order. This node comes last, and also
	// serves if no registrar answers.
	keepers, failure := c.keepers(ctx)
	rand.Shuffle(len(keepers), func(i, j int) { keepers[i], keepers[j] = keepers[j], keepers[i] })
	for _, node := range append(keepers, c.Node.ID().Node) {
		switch run, err = c.startOn(ctx, node, p, spec); {
		case errors.As(err, new(*refusalError)):
			failure = err
		case !errors.Is(err, ErrNoManager):
			return run, err
		}
	}
	return run, cmp.Or(failure, ErrNoManager)
}

// startOn starts the run through the manager on node. The error is ErrNoManager if the node has none, and a
// *refusalError if it is busy or draining, so that Start may try another.
func (c Client) startOn(ctx context.Context, node identity.NodeID, p *cluster.Portal, spec job.Spec) (s Started, err error) {
	me, _ := cluster.Self(ctx)
	request := StartRequest{ID: me.UUID, Actor: p.ID(), Spec: spec}
	manager := c.Node.Service(node, Service).WithLateMessages() // A run that has started is returned even after a cancel.
	calling := c.Node.As(ctx, me.Name, identity.New())          // me.UUID is the id of the run.
	if spec.Key == (journal.Hash{}) {
		s.Run, err = StartRun.Call(calling, manager, request)
	} else {
		s, err = StartOnce.Call(calling, manager, request)
	}
	c.cancelUnanswered(ctx, node, me.UUID, err)
	if errors.As(err, new(*cluster.LinkLost)) || s.Run.State == journal.RunUnknown {
		return Started{}, &DoubtError{me.UUID, cmp.Or(err, journal.ErrNoMajority)}
	}
	s.Run = c.confirmEnd(ctx, s.Run)
	return s, asRefusal(manager, err)
}

// asRefusal converts a refusal of manager itself, and returns other errors as they are.
func asRefusal(manager *cluster.Portal, err error) error {
	switch {
	case manager.Refused(err, cluster.ErrNotFound):
		return ErrNoManager
	case manager.Refused(err, cluster.ErrBusy):
		return &refusalError{err.Error(), cluster.ErrBusy}
	case manager.Refused(err, cluster.ErrDraining):
		return &refusalError{err.Error(), cluster.ErrDraining}
	case refusesLease(manager, err):
		return job.Refuse(job.CodeNoQueue, err)
	}
	return err
}

// cancelUnanswered is called when the start of the run id on node has ended with err. If somebody has canceled the
// request, and node has not answered, the run may exist. That cancel is then left with the registrars.
func (c Client) cancelUnanswered(ctx context.Context, node identity.NodeID, id identity.UUID, err error) {
	why, isCanceled := errors.AsType[*cluster.Canceled](context.Cause(ctx))
	if isCanceled && (errors.As(err, new(*cluster.LinkLost)) || errors.As(err, new(*cluster.TooSlow))) {
		cancel := journal.KeptCancel{Run: id, By: why.Canceller, Reason: why.Reason(), Kill: why.Kill, Wave: why.Wave}
		_ = c.keep(ctx, "run "+journal.Short(id), cancel, node) // The client learns from err that the run may exist.
	}
}

// join adds the run of spec to the tree of its parent, before it starts without the queue. It fails only if that tree is
// canceled, because such a run needs no dispatcher.
func (c Client) join(ctx context.Context, spec *job.Spec) error {
	if spec.Parent == (identity.UUID{}) {
		return nil
	}
	me := c.self(ctx)
	run := journal.Run{ID: me.UUID, By: me.Name}
	spec.Relate(&run)
	ctx, stop := lag.WithTimeout(ctx, joinTimeout)
	defer stop()
	if err := c.queueClient().Join(ctx, &run); queue.IsRefused(err, queue.Stopped) {
		return job.Refuse("", err)
	}
	spec.Parent, spec.Ancestors = run.Parent, run.Ancestors
	return nil
}
