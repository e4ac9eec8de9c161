package runs

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// A manager tells the queue which pools its node has. So the queue can check and accept runs for them while no node is
// up.

// oldPause is how often a manager asks registrars of an earlier release whether they have been updated.
const oldPause = 30 * time.Second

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

// declareAll sends the pools of Declare whenever they have changed, until the manager stops.
func (m *Manager) declareAll() {
	q := Client{Node: m.node}.queueClient()
	for {
		select {
		case <-m.poolsChanged:
		case <-m.stopped.Done():
			return
		}
		m.mu.Lock()
		pools := slices.Collect(maps.Values(m.pools))
		m.mu.Unlock()
		if _, err := q.Ask(m.stopped, queue.Request{Declare: pools}); err != nil {
			pause := retryPause
			if errors.Is(err, queue.ErrOld) {
				pause = oldPause
			}
			_ = sleep.For(m.stopped, pause) // The next round notices the stop.
			signal(m.poolsChanged)
		}
	}
}

// storeRun stores a run that this node has checked or accepted in the queue of the registrars. The errors are those of
// [Client.Queue].
func (m *Manager) storeRun(ctx context.Context, r *movingRun, isAccepted bool) (journal.Run, error) {
	c := Client{Node: m.node}
	add, err := c.prepareAdd(ctx, r)
	if err != nil {
		return journal.Run{}, err
	}
	add.Checked, add.Accepted = true, isAccepted
	m.mu.Lock()
	if p, ok := m.pools[r.Actor]; ok && !isAccepted {
		add.Pool = &p
	}
	m.mu.Unlock()
	return c.add(ctx, add)
}
