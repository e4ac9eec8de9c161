package spread

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Timing of a queue.
const (
	// holdTimeout limits how long a worker is held for a caller that was invited, because the caller may be
	// frozen.
	holdTimeout = time.Second
	// shortJob is the average job duration below which holding a worker costs too much. The pool then prefetches:
	// it invites callers before a worker is free.
	shortJob = 50 * time.Millisecond
	// tinyJob is the average duration below which an invitation costs more than a wait at the wrong pool.
	tinyJob = 2 * time.Millisecond
	// mixedFor is how long a pool counts as used by several nodes.
	mixedFor = time.Second
	// averageWindow is roughly the number of jobs that the moving average of durations covers.
	averageWindow = 16
)

// spareEarly is how many more jobs may wait for the confirmation of an invitation than there are such invitations.
// Nobody can tell which of an owner's jobs the invitations of its backlogs are for.
const spareEarly = 64

// A Queue holds what waits for the workers of one pool: jobs that have arrived, and callers that keep their jobs
// until they are invited. The longest wait is served first, unless the Policy says otherwise. Each step takes time
// logarithmic in the number of waiting places and owners. The zero Queue is ready for use.
type Queue struct {
	Policy Policy // Once the queue is in use, only SetPolicy may change it.

	places  map[uint64]*place // By id.
	lane    lane              // Used unless the Policy orders by owner.
	pending []*place          // Places on their way to a worker. They are about as many as there are workers.
	total   totals
	owners  owners
	serial  uint64 // That of the latest place.

	took     time.Duration // How long jobs take, on average; 0: not known.
	tookAt   time.Time     // When the latest job ended.
	sender   identity.UUID // The node that has sent the latest job.
	mixedAt  time.Time     // When that last changed.
	declines int           // How many invitations were declined since a job last began.
}

// Add adds a job that has arrived. If its caller was invited, the job takes the caller's place. If that caller has then
// left the queue, left is its id; otherwise left is 0.
//
// A caller may have several jobs, in one queue or in different ones, and a job does not name its place. So the
// caller confirms at the place that it sends a job (see Confirm), and any of its jobs may take that place. The
// confirmation may arrive after the job, which then waits for it.
func (q *Queue) Add(now time.Time, id uint64, caller Caller) (left uint64) {
	job := &place{id: id, since: now, caller: caller, serial: q.serial + 1}
	invitation := q.findPending(func(p *place) bool { return p.confirmed && p.caller == caller })
	if invitation != nil {
		job.since, job.due = invitation.since, true
		q.insert(job)
		return q.endInvitation(invitation)
	}
	job.early = q.isEarly(job)
	q.insert(job)
	return 0
}

// isEarly reports whether a new job shall wait for the confirmation of an invitation.
func (q *Queue) isEarly(job *place) bool {
	// These count the invitations of its caller without a job, those of its owner's backlogs, and early jobs.
	own := 0
	shared := 0
	early := 0
	for _, p := range q.pending {
		switch {
		case p.mayBeFor(job) && p.kind == invitationPlace:
			shared++
		case p.mayBeFor(job):
			own++
		case p.early:
			early++
			if p.caller == job.caller {
				own--
			}
		}
	}
	return own > 0 || shared > 0 && early < q.total.held+spareEarly
}

// mayBeFor reports whether a worker is held for p, which has not been confirmed yet, and job may be the answer.
func (p *place) mayBeFor(job *place) bool {
	return p.isHeld() && !p.confirmed && p.serial < job.serial &&
		(p.caller == job.caller || p.kind == invitationPlace && p.caller.Owner == job.caller.Owner)
}

// Confirm records that the caller at place id is sending its job. taken reports whether the job had arrived
// already and has now taken the place.
func (q *Queue) Confirm(id uint64) (taken bool) { return q.ConfirmFor(id, identity.UUID{}) }

// ConfirmFor is Confirm for the job of another sender than the one who has waited, unless sender is zero.
func (q *Queue) ConfirmFor(id uint64, sender identity.UUID) (taken bool) {
	p := q.places[id]
	return p != nil && p.kind == oneCaller && q.confirm(p, cmp.Or(sender, p.caller.ID)) != 0
}

// confirm records that a job of sender takes the place of the invitation. It returns what endInvitation does if that
// job is here, or 0.
func (q *Queue) confirm(invitation *place, sender identity.UUID) (left uint64) {
	invitation.caller.ID, invitation.confirmed = sender, true
	job := q.findPending(func(p *place) bool { return p.early && p.caller == invitation.caller })
	if job == nil {
		return 0
	}
	q.change(job, func() {
		job.since = invitation.since
		job.early = false
		job.due = true
	})
	return q.endInvitation(invitation)
}

// endInvitation removes a place that was invited. If its caller has thereby left the queue, it returns the caller's id.
func (q *Queue) endInvitation(invitation *place) (left uint64) {
	q.remove(invitation)
	if invitation.kind == oneCaller {
		return invitation.id
	}
	invitation.subscriber.held--
	return q.leaveIfDone(invitation.subscriber.place)
}

// Join adds a waiting caller with one job. The time that it has waited elsewhere counts for its position.
func (q *Queue) Join(now time.Time, id uint64, caller Caller, a Ask) {
	q.insert(&place{
		id: id, kind: oneCaller, since: now.Add(-max(0, a.Waited)), caller: caller,
		queues: min(max(1, a.Queues), Fanout), confirmed: a.Single,
	})
}

// Remove removes a job or caller, and reports whether it was there.
func (q *Queue) Remove(id uint64) bool {
	p := q.places[id]
	if p == nil {
		return false
	}
	if p.kind == backlogPlace {
		q.dropInvitations(p.subscriber, true)
	}
	q.remove(p)
	return true
}

// Withdraw is Remove for a job that gets a worker in another way. It leaves a job that waits for the confirmation of an
// invitation, because a worker would stay held for it.
func (q *Queue) Withdraw(id uint64) bool {
	p := q.places[id]
	return p != nil && !p.early && q.Remove(id)
}

// Clear removes all jobs and callers, and returns their ids.
func (q *Queue) Clear() (ids []uint64) {
	ids = slices.Sorted(maps.Keys(q.places))
	for _, id := range ids {
		q.Remove(id)
	}
	return ids
}

// Next returns what the pool does next, given the number of free workers. If invite is false, the job id gets a
// worker and leaves the queue; otherwise the pool invites the caller id. prefetch is how many callers may be invited
// before a worker is free, if jobs are short. ok is false if there is nothing to do.
func (q *Queue) Next(now time.Time, free, prefetch int) (id uint64, invite, ok bool) {
	if p := q.review(now); p != nil && free > 0 {
		return q.start(p), false, true
	}
	invitations := free - q.total.held // How many more callers may be invited.
	if q.isShort(now) {
		invitations += prefetch - q.total.arrived
	} else {
		free = invitations // The other workers are held.
	}
	l := &q.lane
	if o := q.owners.first(q.Policy); o != nil {
		l = &o.lane
	}
	var p *place
	if free > 0 {
		p = l.jobs.first()
	}
	if invitations > 0 {
		p = earlier[place, oldestPlace](p, l.callers.first())
	}
	return q.serve(now, p)
}

// serve gives a worker to p, which may be nil. It returns what Next does.
func (q *Queue) serve(now time.Time, p *place) (id uint64, invite, ok bool) {
	switch {
	case p == nil:
		return 0, false, false
	case p.kind == arrivedJob:
		return q.start(p), false, true
	case p.kind == backlogPlace:
		q.invite(now, p)
	default:
		q.change(p, func() { p.invited = now })
	}
	return p.id, true, true
}

// review ends the holds that have timed out, and the waits of early jobs for which no confirmation can come any more.
// It returns the oldest job that is due and may begin, or nil.
func (q *Queue) review(now time.Time) (due *place) {
	for i := range slices.Backward(q.pending) { // Backward, because change moves a place to the end.
		if p := q.pending[i]; p.isHeld() && now.Sub(p.invited) >= holdTimeout {
			q.change(p, func() { p.late = true })
			if s := p.subscriber; s != nil && !p.confirmed {
				q.change(s.place, func() { s.late++ })
			}
		}
	}
	for i := range slices.Backward(q.pending) {
		switch p := q.pending[i]; {
		case p.early && q.findPending(func(invitation *place) bool { return invitation.mayBeFor(p) }) == nil:
			q.change(p, func() { p.early = false })
		case p.due && q.hasRoom(p.owner.running):
			due = earlier[place, oldestPlace](due, p)
		}
	}
	return due
}

// Held returns for how many callers a worker is held.
func (q *Queue) Held() int { return q.total.held }

// isShort reports whether jobs are so short that callers are invited before a worker is free. One must just have ended,
// because those that run may be long. It is never done if owners matter: such a caller would get ahead of an owner that
// arrives later, and could take its own owner over the limit.
func (q *Queue) isShort(now time.Time) bool {
	return q.took > 0 && q.took < shortJob && now.Sub(q.tookAt) < shortJob && !q.ordersByOwner()
}

// SentBy records the node that has sent a job.
func (q *Queue) SentBy(now time.Time, node identity.UUID) {
	if node != q.sender && q.sender != (identity.UUID{}) {
		q.mixedAt = now
	}
	q.sender = node
}

// Took adds the duration of a job that has just ended to the moving average.
func (q *Queue) Took(now time.Time, d time.Duration) {
	q.tookAt = now
	if q.took == 0 {
		q.took = d
	}
	q.took = max(1, q.took+(d-q.took)/averageWindow)
}

// Wake returns when the next hold of a worker times out, or the zero time if no worker is held.
func (q *Queue) Wake() (at time.Time) {
	for _, p := range q.pending {
		if end := p.invited.Add(holdTimeout); p.isHeld() && (at.IsZero() || end.Before(at)) {
			at = end
		}
	}
	return at
}

// Refuse refuses what has just been added at the place id if more than limit jobs now wait, and reports whether it has.
// A job or a caller with one job is then removed, while a backlog stays with fewer jobs. A fair queue leaves the choice
// to Trim.
func (q *Queue) Refuse(id uint64, limit int) bool {
	p, last := q.places[id], q.lane.counted.first()
	if p == nil || q.Policy.Fair || p.kind == arrivedJob && last != nil && last.usesCredit() { // See newestPlace.
		return false
	}
	return q.refuseNew(p, q.total.weight-int64(limit)*fullWeight)
}

// refuseNew refuses up to the weight excess of what has just been added at p, and reports whether that is anything.
func (q *Queue) refuseNew(p *place, excess int64) bool {
	if p.kind == backlogPlace {
		excess = min(excess, int64(p.subscriber.added)*fullWeight)
	}
	isRefused := excess > 0 && p.weight() > 0
	if isRefused {
		q.cut(p, excess)
	}
	return isRefused
}

// cut removes p or, if it is a backlog, stops counting as many of its jobs as make up the weight excess.
func (q *Queue) cut(p *place, excess int64) {
	s := p.subscriber
	if s == nil {
		q.remove(p)
		return
	}
	n := jobsOf(min(excess, p.weight()))
	q.change(p, func() {
		s.jobs -= n
		s.added = max(0, s.added-n)
		s.full = true
	})
}

// Trim refuses the newest waiting jobs of one place, as Refuse does, if more than limit jobs wait; otherwise ok is
// false. A fair queue chooses among those of the owner that has the most jobs.
func (q *Queue) Trim(limit int) (id uint64, ok bool) {
	most := int64(limit) * fullWeight
	if q.total.weight <= most {
		return 0, false
	}
	p, excess := q.lane.counted.first(), q.total.weight-most
	if o := q.owners.last(q.Policy); o != nil {
		p = o.counted.first()
		if q.Policy.Fair {
			excess = max(1, p.weight()-most) // After that, another owner may have the most.
		}
	}
	q.cut(p, excess)
	return p.id, true
}

// jobsOf returns how many jobs have that weight, rounded up.
func jobsOf(weight int64) int { return int(min((weight+fullWeight-1)/fullWeight, maxJobs)) }

// Waiting returns how many jobs wait and count here, rounded up. A caller in n queues counts as 1/n of a job.
func (q *Queue) Waiting() int { return jobsOf(q.total.weight) }

// Share is Waiting without rounding, so that the sum over all pools of a name counts each job once.
func (q *Queue) Share() float64 { return float64(q.total.weight) / fullWeight }

// A Waiter is a job, a caller or a backlog in a [Queue].
type Waiter struct {
	ID    uint64
	Since time.Time // When its oldest job began to wait. For a backlog, another pool may have taken that job since.
	Jobs  float64   // Its part of [Queue.Share].
}

// Waiters yields what waits, in no order.
func (q *Queue) Waiters(yield func(Waiter) bool) {
	for id, p := range q.places {
		if !yield(Waiter{id, p.since, float64(p.weight()) / fullWeight}) {
			return
		}
	}
}

// Len returns how many jobs and callers the queue has, including those for which a worker is held.
func (q *Queue) Len() int { return len(q.places) }

// Has reports whether the job or caller id is in the queue.
func (q *Queue) Has(id uint64) bool { return q.places[id] != nil }

// Demand returns for how many jobs the pool should have workers. Unlike Waiting, it also counts the jobs for which a
// worker is held, and it is not 0 if a backlog waits whose jobs all count at other pools.
func (q *Queue) Demand() int {
	jobs := q.Waiting()
	for _, p := range q.pending {
		if !p.early { // Its invitation is counted.
			jobs++
		}
	}
	return max(jobs, min(1, q.total.waking))
}

// Ahead returns how many jobs of others are served before the newest job of the place id. It takes that job for the
// newest of the queue. For an unknown id, it returns the number of places.
func (q *Queue) Ahead(id uint64) int {
	switch p := q.places[id]; {
	case p == nil:
		return len(q.places)
	case q.Policy.Fair:
		return int(min(q.aheadInTurns(p), maxJobs))
	default:
		return int(min(q.total.size-int64(p.size()), maxJobs))
	}
}
