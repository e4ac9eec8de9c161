package driver

import (
	"context"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// A scope is the ctx of an endpoint or of an opener's block. It is stored in its side, so that Self and Current
// need no allocation for context values.
type scope struct {
	context.Context // The ctx that the scope wraps.
	side            *Side
}

// SelfKey is the ctx key for the *identity.ActorID under which the code acts.
type SelfKey struct{}

// ActorKey is the ctx key for the actor to which the code belongs, whatever identity it acts under.
type ActorKey struct{}

// CurrentKey is the key of the innermost *Side.
type CurrentKey struct{}

// endpointKey is the key of the *Child whose endpoint runs in a ctx, also within blocks that it has opened.
type endpointKey = attempt.EndpointKey

// Deadline implements [context.Context]. An endpoint has the deadline of its opener, although its
// own timer runs a Heartbeat longer.
func (c *scope) Deadline() (deadline time.Time, ok bool) {
	deadline, ok = c.Context.Deadline()
	if ok && c.side.child != nil {
		deadline = deadline.Add(-c.side.host.Cfg.Heartbeat)
	}
	return deadline, ok
}

// Value implements [context.Context]. Only a child answers the keys that concern an endpoint. The block of a parent
// leaves them to the ctx that it wraps, because it runs as part of its opener.
func (c *scope) Value(key any) any {
	switch key.(type) {
	case CurrentKey:
		return c.side
	case endpointKey:
		if c.side.child != nil {
			return c.side.child
		}
	case shutdown.WaiterKey:
		if c.side.child != nil {
			return c.side.child.extendGrace
		}
	case ActorKey:
		if c.side.child != nil {
			return c.side.child.owner
		}
	case SelfKey:
		if c.side.child != nil {
			return &c.side.m.About().Me
		}
	}
	return c.Context.Value(key)
}

// Self returns the identity of the code that runs in ctx, if it has one.
func Self(ctx context.Context) (id identity.ActorID, ok bool) {
	a, ok := ctx.Value(SelfKey{}).(*identity.ActorID)
	if !ok {
		return id, false
	}
	return *a, true
}

// Current returns the state of the innermost context that ctx belongs to. ok is false outside of any endpoint or
// block.
func Current(ctx context.Context) (state actorcontext.Snapshot, ok bool) {
	s, ok := ctx.Value(CurrentKey{}).(*Side)
	if !ok {
		return state, false
	}
	return s.State(), true
}

// Running returns the side whose endpoint runs in ctx, also within blocks that it has opened, or nil.
func Running(ctx context.Context) *Child {
	s, _ := ctx.Value(endpointKey{}).(*Child)
	return s
}

// ReportFailure makes err the outcome that is recorded if the endpoint that runs in ctx returns a result. The opener
// still gets that result. Outside of an endpoint, ReportFailure does nothing.
func ReportFailure(ctx context.Context, err error) {
	if s, ok := ctx.Value(endpointKey{}).(*Child); ok {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.reported = &err
	}
}
