package manager

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/process"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// A manager renews the leases of its runs, all in one request. It sends nothing while it has none.

const (
	// maxRenewPause is the longest time between two renewals.
	//
	// Limit (failures): Time between the renewals of a lease: a tenth of the lease, and at most {}. An outage of the
	// servers that is shorter than half of the lease, less 2 seconds, ends no run.
	maxRenewPause = 10 * time.Second
	renewals      = 10 // How often a short lease is renewed within its length.
)

// A lease is the time for which a run may work without the registrars. The manager's lock guards it.
type lease struct {
	length time.Duration
	since  process.Instant // When the last request was sent that the dispatcher has confirmed.
	guard  guard           // Nil before and after the work.
	isOver bool            // The store has an end for the run.
}

func (l *lease) end() process.Instant { return l.since.Add(l.length) }

// isDue reports whether it is time to renew l.
func (l *lease) isDue(now process.Instant) bool {
	return !l.isOver && now.Sub(l.since) >= min(l.length/renewals, maxRenewPause)
}

// confirm counts l from sent, unless it has ended while its run was at work (R12).
func (l *lease) confirm(sent, now process.Instant) {
	if l.isOver || l.guard != nil && now >= l.end() {
		return
	}
	l.since = max(l.since, sent)
	if l.guard != nil {
		l.guard.Extend(l.end())
	}
}

// revoke ends l now.
func (l *lease) revoke() {
	l.isOver = true
	if l.guard != nil {
		l.guard.Expire()
	}
}

// addLease starts to renew the lease of run, and returns it. It returns nil if run has none. m.mu is held.
func (m *Manager) addLease(run *journal.Run, since process.Instant) *lease {
	if run.LostAfter <= 0 {
		return nil
	}
	l := &lease{length: run.LostAfter, since: since}
	m.leases[run.ID] = l
	signal(m.leasesChanged)
	return l
}

// renewAll renews all leases whenever one is due, until ctx is done.
func (m *Manager) renewAll(ctx context.Context) {
	for awaitSignal(ctx, m.leasesChanged) && sleep.For(ctx, retryPause) == nil {
		for ids := range slices.Chunk(m.dueLeases(), queue.MaxRenewed) {
			m.renew(ctx, ids)
		}
	}
}

// dueLeases returns all runs with a lease if any of them is due, so that they share a request. While there are leases, it
// has renewAll look again.
func (m *Manager) dueLeases() []identity.UUID {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.leases) > 0 {
		signal(m.leasesChanged)
	}
	now := m.now()
	for _, l := range m.leases {
		if l.isDue(now) {
			return slices.Collect(maps.Keys(m.leases))
		}
	}
	return nil
}

// renew asks once to renew runs, and revokes the leases of those that the store has ended. If it gets no answer, they
// stay due.
func (m *Manager) renew(ctx context.Context, ids []identity.UUID) {
	sent := m.now()
	over, err := m.dispatcher.Renew(ctx, m.node.ID().Node, ids)
	if err != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range over {
		if l := m.leases[id]; l != nil && l.since <= sent { // Otherwise it has been assigned again meanwhile.
			l.revoke()
		}
	}
	now := m.now()
	for _, id := range ids {
		if l := m.leases[id]; l != nil {
			l.confirm(sent, now)
		}
	}
}

// confirmLate asks whether the run of t may still begin, if its assignment is no longer new (R13). That is so after a slow
// download of its request, or a sleep of the machine. After an error, the run must be returned.
func (m *Manager) confirmLate(ctx context.Context, id identity.UUID, t *assignment) error {
	sent := m.now()
	if sent.Sub(t.confirmed) <= queue.AnswerTimeout {
		return nil
	}
	if ok, err := m.dispatcher.MayBegin(ctx, m.node.ID().Node, id); err != nil || !ok {
		return fmt.Errorf("%w: the registrars have not confirmed the run", cluster.ErrUnreachable)
	}
	t.confirmed = sent
	return nil
}
