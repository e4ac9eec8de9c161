package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lease"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// RepeatFor is how long a start in doubt is repeated, unless its caller stops waiting sooner.
const RepeatFor = time.Minute

// Queue adds a run that waits for a worker of any actor with that name, and returns it at once. ctx comes from
// [cluster.Node.As], whose uuid becomes the id of the run. The queued runs of one owner start in the order of their
// priorities, and then of their ids.
//
// After a [*DoubtError], the run may exist, and the same id repeats the start. After any other error it does not. It matches
// [cluster.ErrNotFound] or [cluster.ErrNoEndpoint] if no actor can do the work. If another run has the
// [job.Spec.Key], Queue returns that one.
//
// The queue knows no entities, so Queue starts the run of one as [Client.Start] does.
func (c Client) Queue(ctx context.Context, name string, spec job.Spec) (journal.Run, error) {
	if err := job.CheckPublic(name, spec.Wanted()); err != nil {
		return journal.Run{}, err
	}
	if lease.IsEntity(name) {
		return c.startAtEntity(ctx, name, spec)
	}
	run, err := c.queueOnce(ctx, name, spec)
	doubt, mayExist := errors.AsType[*DoubtError](err)
	for end := time.Now().Add(RepeatFor); mayExist && !isFinal(err); run, err = c.queueOnce(ctx, name, spec) {
		if time.Now().After(end) || sleep.For(ctx, findPause) != nil {
			return run, doubt
		}
	}
	return run, err
}

// isFinal reports whether an earlier try of a start that has ended with err would end in the same way.
func isFinal(err error) bool {
	return err == nil || errors.Is(err, ErrKeyReused) || errors.Is(err, cluster.ErrMisuse) || errors.Is(err, cluster.ErrNoEndpoint)
}

// queueOnce is one try of Queue. If an
// earlier request has stored only that key, it queues the run under the id of that request.
func (c Client) queueOnce(ctx context.Context, name string, spec job.Spec) (journal.Run, error) {
	var last Started
	try := func() (_ Started, err error) {
		last, err = c.queue(ctx, name, spec)
		return last, err
	}
	run, err := c.once(ctx, name, &spec, try)
	if h := last.Holder; err != nil && h != nil && !h.Keeps && !h.Started && h.Request == spec.Request {
		ctx = c.Node.As(ctx, c.self(ctx).Name, h.Run) // Release 0.4 has stored only the key. The queue takes that id once.
		return c.once(ctx, name, &spec, try)
	}
	return run, err
}

func (c Client) startAtEntity(ctx context.Context, name string, spec job.Spec) (run journal.Run, err error) {
	if spec.NeedsQueue() {
		const why = "an entity takes its runs in the order of their arrival; leave out priorities, groups and limits, and also retries, times, unique and after"
		return run, job.Refuse(job.CodeArgument, errors.New(why))
	}
	search := job.Search{Node: c.Node, Name: name}
	err = search.Spread(ctx, func(p *cluster.Portal) (mayHaveBegun bool, err error) {
		run, err = c.Start(ctx, p, spec)
		return !job.IsRefusal(p, &spec, err), err
	})
	return run, err
}

// A DoubtError says that a run was sent to the registrars or a manager whose answer has not arrived, or that too few
// registrars list it. The run may exist.
type DoubtError struct {
	ID  identity.UUID
	Err error
}

// Error names the run.
func (e *DoubtError) Error() string {
	return fmt.Sprintf("run %v may exist: %v", e.ID, e.Err)
}

// Unwrap returns the reason, such as a [*cluster.LinkLost], marked so that nobody takes it for a refusal.
func (e *DoubtError) Unwrap() error { return job.Uncertain(e.Err) }

// queue adds a run, and asks a node to check it if the queue cannot.
func (c Client) queue(ctx context.Context, name string, spec job.Spec) (s Started, err error) {
	if err := CheckSpec(&spec); err != nil {
		return s, err
	}
	me, _ := cluster.Self(ctx)
	r := Addition{ID: me.UUID, By: me.Name, Actor: name, Spec: spec, Gateway: c.Gateway}
	s, err = c.Add(ctx, &r)
	isKnown := queue.IsRefused(err, queue.AskNode)
	if !isKnown && !queue.IsRefused(err, queue.Unknown) {
		return s, err
	}
	s.Run, err = c.queueThroughNode(ctx, name, spec)
	isUnchecked := errors.Is(err, cluster.ErrNotFound) || errors.Is(err, cluster.ErrDraining) || errors.Is(err, cluster.ErrUnreachable)
	if isKnown && !isDoubt(err) && isUnchecked {
		r.IsChecked = true
		return c.Add(ctx, &r)
	}
	return s, err
}

// queueThroughNode gives a run to a manager beside an actor with that name, which checks it and adds it to the queue.
func (c Client) queueThroughNode(ctx context.Context, name string, spec job.Spec) (run journal.Run, err error) {
	me, _ := cluster.Self(ctx)
	actors, err := c.Node.QueryAll(ctx, name)
	if err != nil {
		return journal.Run{}, err
	}
	s := StartRequest{ID: me.UUID, Spec: spec}
	var refusal error
	// try reports whether the manager on node has taken the run, or has failed.
	try := func(node identity.NodeID) bool {
		manager := c.Node.Service(node, Service)
		calling := c.Node.As(ctx, me.Name, identity.New()) // As in startOn, because me.UUID is the id of the run.
		// Ask for a sign of life first, because a run that is sent to a dead node is in doubt.
		if _, err := HasLog.Call(calling, manager, s.ID); errors.As(err, new(*cluster.LinkLost)) {
			refusal = cmp.Or[error](refusal, &refusalError{err.Error(), cluster.ErrUnreachable})
			return false
		}
		run, err = QueueRun.Call(calling, manager.WithLateMessages(), s)
		switch own := asRefusal(manager, err); {
		case errors.Is(own, ErrNoManager):
		case errors.As(own, new(*refusalError)):
			refusal = own
		case refusesLease(manager, err):
			refusal = cmp.Or(refusal, own)
		case job.IsNotAllowed(err), errors.Is(err, cluster.ErrNoEndpoint): // Another actor of the name may differ.
			refusal = cmp.Or(refusal, err)
		case errors.As(err, new(*cluster.LinkLost)), err != nil && ctx.Err() != nil:
			err = &DoubtError{s.ID, err}
			return true
		default:
			return true
		}
		return false
	}
	for _, p := range actors {
		s.Actor = p.ID()
		if try(s.Actor.Node) {
			return run, err
		}
	}
	if refusal != nil {
		return run, refusal
	}
	// No actor has a manager beside it. This node comes last, because registrars leave out a keeper that
	// has been slow to answer them.
	keepers, failure := c.keepers(ctx)
	if slices.ContainsFunc(append(keepers, c.Node.ID().Node), try) {
		return run, err
	}
	return run, cmp.Or(refusal, failure, ErrNoManager)
}
