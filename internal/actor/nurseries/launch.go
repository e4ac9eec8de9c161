package nurseries

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/actor/supervision"
)

// Launch runs an actor as a child of the nursery, and returns when it is up. actor runs the actor until its ctx is
// done or it ends by itself, and calls started when it can be found. restart is as for Keep. ctx limits only the
// first start. If that fails, only Launch returns the error: the nursery does not fail, and the actor is not
// restarted.
func (s *Scope) Launch(ctx context.Context, restart supervision.When, actor func(ctx context.Context, started func(identity.ActorID)) error) (identity.ActorID, error) {
	if ctx.Err() != nil {
		return identity.ActorID{}, context.Cause(ctx)
	}
	me := *s.Host.Me
	// once runs the actor one time and classifies its end for the supervisor.
	once := func(ctx context.Context, started func(identity.ActorID)) (supervision.Ending, error) {
		var it identity.ActorID // Zero until the actor is up.
		err := actor(ctx, func(id identity.ActorID) { it = id; started(id) })
		c, canceled := fault.Cancellation(err)
		hasCanceller := canceled && c != nil
		switch {
		case ctx.Err() != nil && fault.IsCancellation(err, context.Cause(ctx)):
			// The actor was canceled together with the nursery, or for a restart.
			return supervision.Finished, err
		case hasCanceller && c.Canceller.Equal(me):
			// The nursery's owner has canceled this one actor, which is no error.
			return supervision.Dismissed, nil
		case hasCanceller && hasFailed(it, c):
			return supervision.Failed, err
		// The actor's process has closed its node.
		case hasCanceller && IsClosing(c) && c.Canceller.Node != me.Node:
			return supervision.Failed, err
		// The actor has returned, or another actor has canceled it.
		case err == nil || canceled:
			return supervision.Finished, err
		}
		return supervision.Failed, err
	}
	type answer struct {
		id  identity.ActorID
		err error
	}
	answers := make(chan answer, 1) // Receives exactly one answer.
	// boot is the ctx of the first run. It derives from the nursery's, because the actor outlives ctx.
	boot, stop := context.WithCancelCause(s.Ctx)
	var c *child              // Set once the actor is up.
	var settled atomic.Bool   // It is up, or its starter has given up.
	how := supervision.Failed // This value stays if actor panics.
	s.Run(true, func() (err error) {
		how, err = once(boot, func(id identity.ActorID) {
			if settled.Swap(true) { // The starter has given up, or this is a second call.
				return
			}
			// Only an actor that is up becomes a child. Its later runs have no starter that needs the ID.
			c = &child{bounded: true, ctx: boot, stop: stop, run: func(ctx context.Context, started func()) (supervision.Ending, error) {
				return once(ctx, func(identity.ActorID) { started() })
			}}
			s.admit(restart, c)
			answers <- answer{id: id}
		})
		return shutdown.Because(boot, err)
	}, func(err error) {
		cause := context.Cause(boot)
		stop(nil)
		if c != nil {
			s.settle(c, how, err, cause)
			return
		}
		// The actor never became a child, so its error goes to the starter.
		if err, _ = departure(err); err == nil {
			err = fmt.Errorf("%w: it ended before it was up", fault.ErrNotStarted)
		}
		answers <- answer{err: err}
	})
	select {
	case a := <-answers:
		return a.id, a.err
	case <-ctx.Done():
	}
	if settled.Swap(true) { // The actor came up just in time, so it stays.
		a := <-answers
		return a.id, a.err
	}
	cause := context.Cause(ctx)
	stop(cause)
	a := <-answers // The actor's goroutine ends in bounded time.
	if !errors.Is(a.err, cause) {
		a.err = shutdown.Join(cause, a.err)
	}
	return identity.ActorID{}, a.err
}

// hasFailed reports whether the actor it, which ended with the cancel c, has failed rather than been canceled.
// It has if it requested c itself, or relayed c from an actor that it used. It also has if it was not up yet,
// because until then it cannot be the target of a cancel.
func hasFailed(it identity.ActorID, c *fault.Canceled) bool {
	relayed := !c.Source.Equal(it) && slices.ContainsFunc(c.Path, it.Equal)
	return it.IsZero() || relayed || c.Canceller.Equal(it)
}

// IsClosing reports whether c was requested by a node that closes. Such a cancel has the node's own identity as its
// canceller, whose UUID is that of the node.
func IsClosing(c *fault.Canceled) bool {
	return c.Canceller.UUID == c.Canceller.Node.UUID && errors.Is(c.Cause, fault.ErrClosed)
}
