package nurseries

import (
	"context"

	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// scopeKey is the ctx key for the innermost *Scope.
type scopeKey struct{}

// A scopeCtx is the ctx of a scope. Through it, nested work finds the scope, and raises the time that its end may take.
type scopeCtx struct {
	context.Context
	scope *Scope
}

// Value implements [context.Context].
func (c *scopeCtx) Value(key any) any {
	switch key.(type) {
	case scopeKey:
		return c.scope
	case shutdown.WaiterKey:
		return c.scope.Needs.Hold
	}
	return c.Context.Value(key)
}

// Of returns the innermost scope of ctx, or nil.
func Of(ctx context.Context) *Scope {
	s, _ := ctx.Value(scopeKey{}).(*Scope)
	return s
}

// Hold makes the scope wait until release is called, which must follow a cancel in bounded time. It returns nil if the
// scope has finished.
func (s *Scope) Hold() (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over {
		return nil
	}
	if s.running == nil {
		s.running = make(map[*task]struct{})
	}
	t := &task{bounded: true}
	s.running[t] = struct{}{}
	return func() { s.ended(t) }
}

// SetOfActor marks the scope as an actor's own nursery, before any of its tasks runs.
func (s *Scope) SetOfActor() { s.isOfActor = true }

// IsOfActor reports whether the scope is the own nursery of an actor or an entity.
func (s *Scope) IsOfActor() bool { return s.isOfActor || s.isBodiless }

// IsSupervised reports whether the scope restarts children that fail.
func (s *Scope) IsSupervised() bool { return s.supervisor != nil }
