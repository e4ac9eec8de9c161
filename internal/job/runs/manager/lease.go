package manager

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
)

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

// confirm extends l, the time for which a run may go on, after the dispatcher confirmed a renewal. The lease counts
// from when the request was sent, so it never ends later here than in the store. A lease that was revoked, or that ran
// out during the work, stays ended, because the work is already being stopped. l.guard holds the deadline in the pool,
// and is nil before and after the work.
func (l *lease) confirm(sent, now process.Instant) {
	if l.isOver || l.guard != nil && now >= l.end() {
		return
	}
	l.since = max(l.since, sent)
	if l.guard != nil {
		l.guard.Extend(l.end())
	}
}

// revoke ends l for good, because the store has an end for its run. If the work is still going on, l has a guard in the
// pool, which now stops that work.
func (l *lease) revoke() {
	l.isOver = true
	if l.guard != nil {
		l.guard.Expire()
	}
}

// A leaseTable holds the leases of a node's runs, and renews them all in one request. It sends nothing while it is
// empty.
type leaseTable struct {
	node       identity.NodeID
	dispatcher *queue.Client
	now        func() process.Instant
	changed    chan struct{} // Signals that there are leases to watch.

	mu    *sync.Mutex // The manager's lock. It guards byRun and each lease.
	byRun map[identity.UUID]*lease
}

// remove stops renewing the lease of a run. t.mu is held.
func (t *leaseTable) remove(id identity.UUID) { delete(t.byRun, id) }

// endWork records that the lease of a run has no more work to kill. The lease is still renewed, so that the run does
// not count as lost before its end is stored. t.mu is held.
func (t *leaseTable) endWork(id identity.UUID) {
	if l := t.byRun[id]; l != nil {
		l.guard = nil
	}
}

// add starts to renew the lease of run, and returns it. The lease lets the run go on for LostAfter without a
// confirmation from the registrars, counted from since. add returns nil if run has no such limit. t.mu is held.
func (t *leaseTable) add(run *journal.Run, since process.Instant) *lease {
	if run.LostAfter <= 0 {
		return nil
	}
	l := &lease{length: run.LostAfter, since: since}
	t.byRun[run.ID] = l
	chans.Signal(t.changed)
	return l
}

// renewAll renews all leases whenever one is due, until ctx is done. A lease is the time for which a run may go on
// without a confirmation from the registrars.
func (t *leaseTable) renewAll(ctx context.Context) {
	// t.changed stays signaled while there are leases, so this polls only then.
	for awaitSignal(ctx, t.changed) && sleep.For(ctx, retryPause) == nil {
		for ids := range slices.Chunk(t.due(), queue.MaxRenewed) {
			t.renew(ctx, ids)
		}
	}
}

// due returns all runs with a lease if any lease needs renewal, so that they share a request. While there are leases,
// it signals t.changed to keep the renewal loop going.
func (t *leaseTable) due() []identity.UUID {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.byRun) > 0 {
		chans.Signal(t.changed)
	}
	now := t.now()
	for _, l := range t.byRun {
		if l.isDue(now) {
			return slices.Collect(maps.Keys(t.byRun))
		}
	}
	return nil
}

// renew asks the registrars once to extend the leases of the runs ids, without which these may not go on. It stops the
// runs that the registrars consider over. If it gets no answer, the leases stay due for renewal.
func (t *leaseTable) renew(ctx context.Context, ids []identity.UUID) {
	sent := t.now()
	over, err := t.dispatcher.Renew(ctx, t.node, ids)
	if err != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range over {
		// A lease that is newer than the request belongs to a later assignment of the run.
		if l := t.byRun[id]; l != nil && l.since <= sent {
			l.revoke()
		}
	}
	now := t.now()
	for _, id := range ids {
		if l := t.byRun[id]; l != nil {
			// This extends the lease, unless it was just revoked or ran out.
			l.confirm(sent, now)
		}
	}
}
