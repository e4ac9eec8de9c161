package entity

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/spread"
)

const (
	firstPause = 2 * time.Millisecond
	maxPause   = 250 * time.Millisecond // It also limits the wait for calls that are on their way to an earlier actor.
)

// A lineKey identifies a line. Each owner has its own, because one name may lead owners to different entities.
type lineKey struct{ name, owner string }

// A Try sends a call to an actor and waits for its end. It reports whether the actor has ended or moves, and has run
// nothing. Unless sent is nil, later calls wait until it is called or Try returns.
type Try func(to identity.ActorID, sent func()) (hasMoved bool, err error)

// Follow calls try with the actor of route, and again with its successor for as long as the actor has moved.
func (r *Router) Follow(ctx context.Context, route *Route, try Try) error {
	if route.Err != nil {
		return route.Err
	}
	s := search{Router: r, node: r.Host.node, asked: route, route: route, ticket: ticket{number: r.calls.Add(1)}}
	s.key = lineKey{route.Name, spread.OwnerOf(s.node.Caller(ctx).Name)}
	s.reroute()
	s.enterLine()
	defer s.leaveLine()
	var obstacle error
	for pause := time.Duration(0); ; pause = min(max(2*pause, firstPause), maxPause) {
		if pause > 0 {
			s.isRepeat = true
			s.step(func(l *line) *ticket { return l.search(&s.ticket) })
			_ = sleep.For(ctx, pause/2+rand.N(pause/2)) // The next line looks at ctx.
		}
		// The obstacle is only text: an endpoint that returns this error must not seem to refuse its own call.
		switch {
		case ctx.Err() != nil && obstacle != nil:
			return fmt.Errorf("wait for %q: %w; %s", s.route.Name, context.Cause(ctx), obstacle.Error())
		case ctx.Err() != nil && pause > 0:
			return fmt.Errorf("wait for %q: %w", s.route.Name, context.Cause(ctx))
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case s.node.IsClosed():
			return fault.ErrClosed
		}
		id, sent, err := s.next(ctx)
		if err == nil {
			var hasMoved bool
			if hasMoved, err = try(id, sent); !hasMoved {
				return err
			}
		} else if final, ok := err.(finalError); ok { //nolint:errorlint // It is never wrapped.
			return final.error
		}
		if ctx.Err() == nil {
			obstacle = err
		}
	}
}

// next returns the arguments for the next [Try], when it is the turn of this call.
func (s *search) next(ctx context.Context) (id identity.ActorID, sent func(), err error) {
	t := &s.ticket
	id, isKnown := s.known(ctx)
	hasPassed := false
	s.step(func(l *line) *ticket {
		if hasPassed = isKnown && l.pass(t, id); hasPassed {
			return nil
		}
		t.wake = make(chan struct{}, 1)
		return l.search(t)
	})
	if hasPassed {
		return id, nil, nil
	}
	if !isKnown {
		if id, err = s.resolve(ctx); err != nil {
			return id, nil, err
		}
	}
	s.step(func(l *line) *ticket { return l.ready(t, id) })
	timeout := time.NewTimer(maxPause)
	defer timeout.Stop()
	select {
	case <-t.wake:
	case <-timeout.C:
	case <-ctx.Done():
		return id, nil, context.Cause(ctx)
	}
	err = errors.New("earlier calls still wait for it")
	s.step(func(l *line) *ticket {
		l.insist(t)
		if t.isCalled {
			id, err = t.found, nil
		}
		return nil
	})
	return id, func() { s.step(func(l *line) *ticket { return l.sent(t) }) }, err
}

// step changes the line, and wakes the ticket that f returns.
func (s *search) step(f func(*line) *ticket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if called := f(s.line); called != nil {
		select {
		case called.wake <- struct{}{}:
		default:
		}
	}
}

func (s *search) enterLine() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.line = s.lines[s.key]; s.line == nil {
		s.line = new(line)
		if s.lines == nil {
			s.lines = make(map[lineKey]*line)
		}
		s.lines[s.key] = s.line
	}
	s.line.users++
}

func (s *search) leaveLine() {
	s.step(func(l *line) *ticket {
		if l.users--; l.users == 0 {
			delete(s.lines, s.key)
		}
		return l.leave(&s.ticket)
	})
}
