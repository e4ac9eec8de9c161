package manager

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// The store ends a silent run by its lease or its timeout only if the run says that these are enforced. A manager says
// so only for work that a shim kills, and for Go endpoints; see goactor_lease.go. Other work has no lease, and a run
// that asks for one is refused.

// An enforcer ends the work of an actor at its deadlines.
type enforcer interface {
	RunPolicy(endpoint string) pool.RunPolicy
	HasWorker(run identity.UUID) bool
	guard(run identity.UUID, d pool.Deadlines) guard
}

// A guard holds the deadlines of one run; see [pool.Guard].
type guard interface {
	Extend(process.Instant)
	Expire()
	Err() error
	Close()
}

type poolEnforcer struct{ *pool.Pool }

func (p poolEnforcer) guard(run identity.UUID, d pool.Deadlines) guard { return p.Guard(run, d) }

// WithLostAfter sets the lease of the machine, for runs that have no other. Zero is unset, and negative is never.
func WithLostAfter(d time.Duration) Option { return func(m *Manager) { m.actors.lostAfter = d } }

// enforceDeadlines sets the timeout and the lease of the new run r, and gives both deadlines to its pool. A lease is
// how long the run may work without contact to the registrars. They declare the run lost after these deadlines, so
// nothing is set unless r runs in a pool of this node that can kill the work even while the node is frozen.
//
// Only a run from the queue has an assignment, with the limits that the registrars have stored for it. These override
// the pool's current settings, and a late start does not postpone them. m.mu is held.
func (m *Manager) enforceDeadlines(r *run, spec *job.Spec) {
	if r.inGo != nil {
		m.enforceInGo(r, spec)
		return
	}
	var policy pool.RunPolicy
	if r.pool != nil {
		policy = r.pool.RunPolicy(spec.Wanted())
	}
	if !policy.IsEnforced {
		return
	}
	timeout := timeoutOf(spec)
	// The lease is the first that is set of the run's, the endpoint's and the machine's.
	r.Run.LostAfter = spec.Lease(policy.LostAfter, cmp.Or(policy.PoolLostAfter, m.actors.lostAfter))
	// Grace is the time to clean up between the timeout and the kill. If the sum overflows, zero means no limit.
	r.Run.KilledAfter = max(0, timeout+policy.Grace)
	start := m.now()
	confirmed := start
	if t := r.assignment; t != nil {
		r.Run.LostAfter = cmp.Or(t.lostAfter, r.Run.LostAfter)
		r.Run.KilledAfter = cmp.Or(t.killedAfter, r.Run.KilledAfter)
		// The lease counts from the dispatcher's last confirmation. The store expects the start within BeginWithin of
		// it.
		confirmed = t.confirmed
		start = min(start, confirmed.Add(queue.BeginWithin))
	}
	r.timeout = start.Add(timeout)
	d := pool.Deadlines{Timeout: r.timeout, Grace: policy.Grace, LostAfter: r.Run.LostAfter}
	// The pool calls Cancel with an error that says which deadline passed.
	d.Cancel = func(passed error) { r.stop(causeOf(passed, new(m.snapshot(r)), spec)) }
	if r.Run.KilledAfter > 0 {
		// The kill must come at KilledAfter, which the assignment may have changed.
		d.Grace = max(0, r.Run.KilledAfter-timeout)
	}
	// l is nil if the run has no lease. Otherwise each renewal extends the guard, which holds the deadlines in the
	// pool.
	l := m.leases.add(&r.Run, confirmed)
	if l != nil {
		d.Lease = l.end()
	}
	r.guard = r.pool.guard(r.id, d)
	if l != nil {
		l.guard = r.guard
	}
}

// checkLimits refuses a run with a lease or a promised kill time, unless its actor enforces these. Otherwise the store
// could declare the run lost while it still works. local is nil unless the actor is a pool of this node, and t is nil
// unless the run is from the queue. A lease (LostAfter) is how long a run may work without contact to the registrars.
func checkLimits(local enforcer, inGo *goworker.Endpoint, s *runs.StartRequest, t *assignment) error {
	switch {
	case inGo != nil, local != nil && local.RunPolicy(s.Spec.Wanted()).IsEnforced:
		return nil
	// The pool promised these limits when it asked for the run, but a reload removed it since. ErrDraining sends the
	// run back to the queue.
	case t != nil && (t.lostAfter > 0 || t.killedAfter > 0):
		return cluster.ErrDraining
	// The client asked for a lease.
	case s.Spec.LostAfter > 0:
		return &runs.NoLeaseError{Actor: s.Actor}
	}
	return nil
}

// unguard removes the deadlines of r from its pool, after the work has ended. It adds to a whether the timeout or the lease
// has run out. A lease is how long a run may work without contact to the registrars.
func (m *Manager) unguard(r *run, spec *job.Spec, a *answer) {
	if deadline, ok := r.ctx.Deadline(); ok {
		a.isOverdue = !time.Now().Before(deadline)
	}
	// Only a run whose pool enforces its deadlines has a guard.
	if r.guard == nil {
		return
	}
	defer r.guard.Close()
	// passed says which deadline passed, or is nil.
	passed := r.guard.Err()
	m.mu.Lock()
	defer m.mu.Unlock()
	// The lease has no more work to kill. It is still renewed, so that the run does not count as lost before its end is
	// stored.
	m.leases.endWork(r.id)
	if r.inGo == nil {
		a.isOverdue = m.now() >= r.timeout
	}
	if passed != nil {
		a.expired = causeOf(passed, &r.Run, spec)
	}
}

// causeOf returns the cause with which to cancel run. passed is the pool's error, which says what ran out: the timeout,
// or the lease, which lets the run work for LostAfter without contact to the registrars.
func causeOf(passed error, run *journal.Run, spec *job.Spec) error {
	if errors.Is(passed, pool.ErrLeaseEnded) {
		return &leaseError{node: run.Node, length: run.LostAfter}
	}
	return timeoutCause(spec)
}

// A leaseError ends a run whose lease has run out.
type leaseError struct {
	node   identity.NodeID
	length time.Duration
}

func (e *leaseError) Error() string {
	return fmt.Sprintf("its node %v has stopped it, because the registrars have not renewed its lease of %v; "+
		"check what the job has done before you run it again, and raise --lost-after if it should outlast such an outage",
		e.node, runopt.LostAfter(e.length))
}
