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
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

const (
	firstPause = 2 * time.Millisecond
	maxPause   = 250 * time.Millisecond // It also limits the wait for calls that are on their way to an earlier actor.
)

// A sequencerKey identifies a sequencer. Each owner has its own, because one name may lead owners to different entities.
type sequencerKey struct{ name, owner string }

// A Try sends a call to an actor and waits for its end. It reports whether the actor has ended or moves, and has run
// nothing. Unless sent is nil, later calls wait until it is called or Try returns.
type Try func(to identity.ActorID, sent func()) (hasMoved bool, err error)

// Follow calls try with the actor of route, and again with its successor for as long as the actor has moved. A new entity
// starts where it has the endpoint. If that is empty, the [spread.WantedKey] of ctx counts.
func (r *Router) Follow(ctx context.Context, route *Route, endpoint string, try Try) error {
	if route.Err != nil {
		return route.Err
	}
	s := search{Router: r, node: r.Host.node, asked: route, route: route, endpoint: endpoint, call: orderedCall{number: r.calls.Add(1)}}
	s.key = sequencerKey{route.Name, spread.OwnerOf(s.node.Caller(ctx).Name)}
	s.isRepeat = ctx.Value(spread.UncachedKey{}) != nil
	s.reroute()
	s.enterSequencer()
	defer s.leaveSequencer()
	var obstacle error
	for pause := time.Duration(0); ; pause = min(max(2*pause, firstPause), maxPause) {
		if pause > 0 {
			s.isRepeat = true
			s.step(func(q *sequencer) *orderedCall { return q.search(&s.call) })
			_ = sleep.For(ctx, pause/2+rand.N(pause/2)) // The next statement looks at ctx.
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
			reportCordon(ctx, obstacle)
		}
	}
}

// An OnCordonKey is the context key for a func(), which [Router.Follow] calls while a cordon keeps the entity from starting.
type OnCordonKey struct{}

func reportCordon(ctx context.Context, obstacle error) {
	if f, ok := ctx.Value(OnCordonKey{}).(func()); ok && errors.As(obstacle, new(cordonError)) {
		f()
	}
}

// next finds the actor, waits for the turn of this call, and returns the arguments for the next [Try]. If older calls
// are still unsent after maxPause, it fails, and Follow tries again.
func (s *search) next(ctx context.Context) (id identity.ActorID, sent func(), err error) {
	c := &s.call
	id, isKnown := s.known(ctx)
	hasPassed := false
	s.step(func(q *sequencer) *orderedCall {
		if hasPassed = isKnown && q.pass(c, id); hasPassed {
			return nil
		}
		c.wake = make(chan struct{}, 1)
		return q.search(c)
	})
	if hasPassed {
		return id, nil, nil
	}
	if !isKnown {
		if id, err = s.resolve(ctx); err != nil {
			return id, nil, err
		}
	}
	s.step(func(q *sequencer) *orderedCall { return q.ready(c, id) })
	timeout := time.NewTimer(maxPause)
	defer timeout.Stop()
	select {
	case <-c.wake:
	case <-timeout.C:
	case <-ctx.Done():
		return id, nil, context.Cause(ctx)
	}
	err = errors.New("earlier calls still wait for it")
	s.step(func(q *sequencer) *orderedCall {
		q.insist(c)
		if c.isReleased {
			id, err = c.found, nil
		}
		return nil
	})
	return id, func() { s.step(func(q *sequencer) *orderedCall { return q.sent(c) }) }, err
}

// step changes the sequencer, and wakes the call that f returns.
func (s *search) step(f func(*sequencer) *orderedCall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if released := f(s.sequencer); released != nil {
		select {
		case released.wake <- struct{}{}:
		default:
		}
	}
}

// enterSequencer gives s the sequencer of its key, and creates that for the first call.
func (s *search) enterSequencer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sequencer = s.sequencers[s.key]; s.sequencer == nil {
		s.sequencer = new(sequencer)
		if s.sequencers == nil {
			s.sequencers = make(map[sequencerKey]*sequencer)
		}
		s.sequencers[s.key] = s.sequencer
	}
	s.sequencer.users++
}

// leaveSequencer lets the next call go, and drops the sequencer after the last one.
func (s *search) leaveSequencer() {
	s.step(func(q *sequencer) *orderedCall {
		if q.users--; q.users == 0 {
			delete(s.sequencers, s.key)
		}
		return q.leave(&s.call)
	})
}
