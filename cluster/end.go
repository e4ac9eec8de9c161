package cluster

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/internal/actor/engine"
)

// OnEnd has f run in a last turn of the actor of ctx, after its other work and before its name moves. reason is the
// [*Canceled] that has ended the actor; see also [ErrMoved]. Hooks run newest first, and share a fresh ctx that lasts for
// CancelGrace. None runs after a failed Serve, a panic in a turn, or a lost lease. During [Node.Close], they cannot call actors.
// Work that ignores its cancel is abandoned. Hooks then run beside it, unless it has the turn: then they fail without running.
//
// Any error of f is a failure, and so is a hook that a panic or a lost lease keeps from running. The node logs it,
// and the nursery that owns the actor gets it. See also [EndError].
//
// The error is [ErrMisuse] outside of an actor, and [ErrClosed] once its hooks have begun.
func OnEnd(ctx context.Context, f func(ctx context.Context, reason error) error) error {
	a := engine.ActorOf(ctx)
	switch {
	case a == nil:
		return fmt.Errorf("%w: OnEnd needs an actor: pass the ctx of Kind.Serve or of an endpoint; the body of a singleton saves before it returns", ErrMisuse)
	case f == nil:
		return fmt.Errorf("%w: OnEnd needs a function", ErrMisuse)
	}
	return a.OnEnd(f)
}

// Draining returns a channel that is closed when a drain of its node reaches the work of ctx. An endless task should then
// return [ErrMoved]. That is no failure in an endpoint, a timer, the body of a singleton, an actor's own nursery, or
// under supervision. Any other nursery ends with it, as with any error.
//
// For a request of service.HTTP or a task of service.Go, the channel is closed when the service begins to stop. Elsewhere
// outside of actors, singletons and nurseries, it is nil.
func Draining(ctx context.Context) <-chan struct{} { return engine.Draining(ctx) }
