package pool

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/process"
)

// A Guard holds the job of one run to its [Deadlines]. It is safe for concurrent use.
type Guard struct {
	pool   *Pool
	caller identity.UUID

	mu         sync.Mutex // Guards what follows.
	expiry     expiry
	err        error
	isClosed   bool
	timer      *time.Timer   // For check.
	tree       *process.Tree // nil unless a shim has the deadline.
	id         uint64        // That of the deadline in tree.
	sentKillAt process.Instant
}

// Guard applies the timeout and lease in d to the next job from the caller with that id. A lease is a deadline that can
// be extended. The guard's timer cancels the job when one of them is due. The guard must be closed.
func (p *Pool) Guard(caller identity.UUID, d Deadlines) *Guard {
	g := &Guard{pool: p, caller: caller, expiry: expiry{Deadlines: d}}
	p.guards.Store(caller, g)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.timer = time.AfterFunc(g.expiry.pause(process.Now()), g.check)
	return g
}

// Extend moves the end of the job's lease, at which the job is killed, to a later moment. An expired lease stays
// expired. Extend does not wait.
func (g *Guard) Extend(lease process.Instant) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expiry.extend(process.Now(), lease)
	// Fire the timer now. Its function passes the new deadline to the process that enforces it.
	g.timer.Reset(0)
}

// Expire cancels the job with [ErrLeaseEnded], as if the node's permission to run it had run out, even if that
// permission has no time limit. It does not wait.
func (g *Guard) Expire() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expiry.isRevoked = true
	// Fire the timer now. Its function cancels the job.
	g.timer.Reset(0)
}

// Err returns [ErrLeaseEnded] or [ErrTimedOut] if the job was canceled, killed or not begun for that reason.
func (g *Guard) Err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.err
}

// Close stops the timer with which g cancels a job at its deadlines. It unregisters g, unless a newer guard of the same
// caller replaced it. A job that still runs keeps its kill deadline, which the worker's supervising process enforces.
func (g *Guard) Close() {
	g.pool.guards.CompareAndDelete(g.caller, g)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isClosed = true
	g.timer.Stop()
}

// check runs on the timer of g, and rearms it. It cancels the job if its time is up. In case the job does not stop, the
// shim, the process that supervises the worker, has a deadline at which it kills the job. If that deadline was
// extended, check sends the shim the new one.
func (g *Guard) check() {
	g.mu.Lock()
	if g.isClosed {
		g.mu.Unlock()
		return
	}
	now := process.Now()
	// why is the reason to cancel the job now, or nil. pause is the time until the next check.
	why := g.expiry.step(now)
	g.err = cmp.Or(g.err, why)
	g.timer.Reset(g.expiry.pause(now))
	kill, _ := g.expiry.killAt()
	// g.tree is nil while no shim has the deadline: before the job starts, and after it ends.
	isExtended := g.tree != nil && kill > g.sentKillAt
	tree, id := g.tree, g.id
	g.sentKillAt = kill
	g.mu.Unlock()
	if why != nil {
		g.expiry.Cancel(why)
	}
	if isExtended {
		tree.ExtendDeadline(id, kill)
	}
}

// begin starts the job under its kill deadline, or returns why its time is already up. start must register the deadline
// under id with the shim, the supervising process that enforces it even while this one is frozen, and return the
// supervised processes. g is nil for a job without deadlines, and start then gets zero.
func (g *Guard) begin(id uint64, start func(kill process.Instant) (*process.Tree, error)) error {
	if g == nil {
		_, err := start(0)
		return err
	}
	g.mu.Lock()
	kill, whyKilled := g.expiry.killAt()
	g.err = cmp.Or(g.err, g.expiry.begin(process.Now()))
	why := g.err
	g.mu.Unlock()
	if why != nil {
		return why
	}
	tree, err := start(kill)
	g.mu.Lock()
	defer g.mu.Unlock()
	// The deadline passed before the shim could register it.
	if errors.Is(err, process.ErrExpired) {
		g.err = cmp.Or(g.err, whyKilled)
		return g.err
	}
	// The deadline was extended during start. The timer recorded that in sentKillAt, but could not tell the shim
	// without g.tree, so fire it again.
	if g.sentKillAt > kill {
		g.timer.Reset(0)
	}
	g.tree, g.id = tree, id
	g.sentKillAt = kill
	return err
}

// removeDeadline withdraws the kill deadline of a job that no longer runs, so that it cannot hit the worker later. It
// may be called twice, and g may be nil.
func (g *Guard) removeDeadline() {
	if g == nil {
		return
	}
	g.mu.Lock()
	tree, id := g.tree, g.id
	// A nil tree means that no deadline is registered.
	g.tree = nil
	g.mu.Unlock()
	if tree != nil {
		tree.RemoveDeadline(id)
	}
}

// deadlineError returns the job's timeout or lease error if its deadline explains the death of w, or else nil. A lease
// is a deadline that can be extended. The shim, the process that supervises w, kills it at a deadline; a shim that is
// frozen past one dies together with w. A kill for another job's deadline adds no error here. g is nil for a job
// without deadlines.
func (g *Guard) deadlineError(w *proc) error {
	if g == nil || !w.exit.Expired && !w.exit.ShimDied {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	// kill is zero if the job has no kill deadline.
	if kill, why := g.expiry.killAt(); kill != 0 && kill <= process.Now() {
		g.err = cmp.Or(g.err, why)
	} else if w.tree.HasExpired(g.id) {
		// The lease was extended here, but the extension reached the shim too late.
		g.err = cmp.Or(g.err, ErrLeaseEnded)
	}
	return g.err
}

// registerDeadline registers the kill deadline of j with the shim, the process that supervises w. After an error, j
// must not begin. A worker with one job at a time uses a cheaper call, whose deadline may stay with the shim briefly
// after its job. So that call is made even for a job without a deadline, which the previous job's deadline could
// otherwise kill.
func (j *job) registerDeadline(w *proc) error {
	// The guard keeps the returned process tree, so that it can extend or remove the deadline later.
	return j.guard.begin(j.id, func(kill process.Instant) (*process.Tree, error) {
		switch {
		case w.cfg.Concurrency <= 1:
			return w.tree, w.tree.AddLoneDeadline(j.id, kill)
		// The job has no deadline, so there is nothing to register.
		case kill == 0:
			return nil, nil
		}
		return w.tree, w.tree.AddDeadline(j.id, kill)
	})
}

// deadline returns when j times out, and whether it has a deadline. The timeout of a run is in j.guard, as an instant
// on a machine clock that cannot be set, and is converted here. Any other job has the deadline of its context.
func (j *job) deadline() (_ time.Time, ok bool) {
	if j.guard == nil || j.guard.expiry.Timeout == 0 {
		return j.ctx.Deadline()
	}
	return time.Now().Add(j.guard.expiry.Timeout.Sub(process.Now())), true
}

// cancelTime returns when j is canceled, for its deadline or for a lease that is not extended any more.
func (j *job) cancelTime() (_ time.Time, ok bool) {
	deadline, ok := j.deadline()
	if j.guard == nil {
		return deadline, ok
	}
	j.guard.mu.Lock()
	defer j.guard.mu.Unlock()
	at, why := j.guard.expiry.cancelAt()
	due := time.Now().Add(at.Sub(process.Now()))
	if why == nil || ok && deadline.Before(due) {
		return deadline, ok
	}
	return due, true
}

// isExpiry reports whether err is that of a job whose time is over.
func isExpiry(err error) bool { return errors.Is(err, ErrLeaseEnded) || errors.Is(err, ErrTimedOut) }
