package manager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/schedules"
	"github.com/tandem-actors/tandem/journal"
)

// A manager tells the queue which pools its node has. So the queue can check and accept runs for them while no node is
// up.

// Declare tells the queue of the registrars about a pool of this node that is starting or has changed. It does not wait.
func (m *Manager) Declare(p queue.Pool) {
	p.OwnerBytes = m.limits.OwnerArgs
	if m.limits.Queued != Defaults.Queued {
		p.MaxQueued = m.limits.Queued
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pools[p.Name] = p
	signal(m.poolsChanged)
}

// declareAll sends the pools of Declare whenever they have changed, until the manager stops. It repeats their schedules,
// because a new dispatcher does not know which nodes declare them.
func (m *Manager) declareAll() {
	var again <-chan time.Time
	for {
		isRepeat := false
		select {
		case <-m.poolsChanged:
		case <-again:
			isRepeat = true
		case <-m.stopped.Done():
			return
		}
		m.mu.Lock()
		pools := slices.Collect(maps.Values(m.pools))
		m.mu.Unlock()
		r := queue.Request{Declared: schedules.Client{Node: m.node}.Declared(pools)}
		if !isRepeat {
			r.Declare = pools
		}
		_, err := m.dispatcher.Ask(m.stopped, r)
		if err != nil && !isRepeat {
			_ = sleep.For(m.stopped, retryPause) // The next round notices the stop.
			signal(m.poolsChanged)
		}
		if !slices.ContainsFunc(pools, func(p queue.Pool) bool { return len(p.Schedules) > 0 }) {
			continue
		}
		again = time.After(queue.RedeclareEvery)
	}
}

// submit checks a run against a live actor, and adds it to the queue in the name of the caller.
func (m *Manager) submit(ctx context.Context, s runs.StartRequest) (run journal.Run, err error) {
	if err := m.callers.Check(ctx, caller(ctx).Node); err != nil {
		return run, err
	}
	if err := runs.CheckSpec(&s.Spec); err != nil {
		return run, err
	}
	if p := m.pool(s.Actor.UUID); p != nil {
		if err := p.Admit(ctx); err != nil {
			return run, err
		}
	}
	if err := m.declared.check(ctx, m.node.Portal(s.Actor), s.Spec.Wanted()); err != nil {
		return run, err
	}
	if err := checkLimits(m.enforcer(s.Actor.UUID), &s, nil); err != nil {
		return run, err
	}
	next := runs.Addition{ID: s.ID, By: caller(ctx).Name, Actor: s.Actor.Name, Spec: s.Spec, IsPrivate: m.isPrivate(s.Actor), IsChecked: true}
	m.mu.Lock()
	if p, ok := m.pools[s.Actor.Name]; ok {
		next.Pool = &p
	}
	m.mu.Unlock()
	added, err := runs.Client{Node: m.node}.Add(ctx, &next)
	switch {
	case errors.As(err, new(*runs.DoubtError)), errors.Is(err, runs.ErrKeyReused), added.Holder != nil: // The client asks the queue again.
		return run, &cluster.LinkLost{Peer: identity.NodeID{Name: "the registrars"}, Why: queue.ErrUnanswered.Error()}
	case errors.Is(err, queue.ErrNoDispatcher):
		return run, fmt.Errorf("%w: %v", cluster.ErrBusy, err) //nolint:errorlint // A client must take it for a refusal.
	}
	return added.Run, err
}
