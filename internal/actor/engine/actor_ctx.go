package engine

import (
	"context"

	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
)

// ActorOf returns the actor to which the code in ctx belongs, or nil. The body of a singleton belongs to none.
func ActorOf(ctx context.Context) *Actor {
	a, _ := ctx.Value(driver.ActorKey{}).(*Actor)
	return a
}

// Within returns a ctx in which code belongs to a, and acts in its name.
func (a *Actor) Within(ctx context.Context) context.Context { return actorCtx{ctx, a} }

// background returns a ctx within a and its term that is never done.
func (a *Actor) background() context.Context { return a.Within(WithTerm(context.Background(), a.term)) }

// An actorCtx is a context in which code acts in the name of an actor.
type actorCtx struct {
	context.Context
	actor *Actor
}

// Value implements [context.Context].
func (c actorCtx) Value(key any) any {
	switch key.(type) {
	case driver.ActorKey:
		return c.actor
	case driver.SelfKey:
		return &c.actor.ID
	case shutdown.WaiterKey, driver.CurrentKey, calls.UnrecordedKey:
		return nil // The values in the parent context belong to the actor's starter.
	}
	return c.Context.Value(key)
}
