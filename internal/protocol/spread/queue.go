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
// logarithmic in the number of waiting items and owners. The zero Queue is ready for use.
type Queue struct {
	Policy Policy // Once the queue is in use, only SetPolicy may change it.
	// IsPaused makes the queue invite nobody. Callers go on waiting, and jobs that have arrived are still served.
	IsPaused bool

	items   map[uint64]*item // By id.
	lane    lane             // Used unless the Policy orders by owner.
	pending []*item          // Items on their way to a worker. They are about as many as there are workers.
	total   totals
	owners  owners
	serial  uint64 // That of the latest item.

	took     time.Duration // How long jobs take, on average; 0: not known.
	tookAt   time.Time     // When the latest job ended.
	sender   identity.UUID // The node that has sent the latest job.
	mixedAt  time.Time     // When that last changed.
	declines int           // How many invitations were declined since a job last began.
}

// Add adds a job that has arrived. If its caller was invited, the job replaces the caller's item. If that caller has then
// left the queue, left is its id; otherwise left is 0.
//
// A caller may have several jobs, in one queue or in different ones, and a job does not name its item. So the
// caller confirms for which item it sends a job (see Confirm), and any of its jobs may replace that item. The
// confirmation may arrive after the job, which then waits for it.
func (q *Queue) Add(now time.Time, id uint64, caller Caller) (left uint64) {
	job := &item{id: id, since: now, caller: caller, serial: q.serial + 1}
	invitation := q.findPending(func(it *item) bool { return it.confirmed && it.caller == caller })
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
func (q *Queue) isEarly(job *item) bool {
	// These count the invitations of its caller without a job, those of its owner's backlogs, and early jobs.
	own := 0
	shared := 0
	early := 0
	for _, it := range q.pending {
		switch {
		case it.mayBeFor(job) && it.kind == invitationItem:
			shared++
		case it.mayBeFor(job):
			own++
		case it.early:
			early++
			if it.caller == job.caller {
				own--
			}
		}
	}
	return own > 0 || shared > 0 && early < q.total.held+spareEarly
}

// mayBeFor reports whether a worker is held for the item, which has not been confirmed yet, and job may be the answer.
func (it *item) mayBeFor(job *item) bool {
	if !it.isHeld() || it.confirmed || it.serial >= job.serial {
		return false
	}
	return it.caller == job.caller || it.kind == invitationItem && it.caller.Owner == job.caller.Owner
}

// Confirm records that sender, or the waiting caller if sender is zero, is sending the job of the item id. taken
// reports whether the job had already arrived.
func (q *Queue) Confirm(id uint64, sender identity.UUID) (taken bool) {
	it := q.items[id]
	return it != nil && it.kind == oneCaller && q.confirm(it, cmp.Or(sender, it.caller.ID)) != 0
}

// confirm records that a job of sender takes the place of the invitation. It returns what endInvitation does if that
// job is here, or 0.
func (q *Queue) confirm(invitation *item, sender identity.UUID) (left uint64) {
	invitation.caller.ID, invitation.confirmed = sender, true
	job := q.findPending(func(it *item) bool { return it.early && it.caller == invitation.caller })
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

// endInvitation removes an item that was invited. If its caller has thereby left the queue, it returns the caller's id.
func (q *Queue) endInvitation(invitation *item) (left uint64) {
	q.remove(invitation)
	if invitation.kind == oneCaller {
		return invitation.id
	}
	invitation.subscriber.held--
	return q.leaveIfDone(invitation.subscriber.item)
}

// Join adds a waiting caller with one job.
func (q *Queue) Join(now time.Time, id uint64, caller Caller) {
	q.insert(&item{id: id, kind: oneCaller, since: now, caller: caller})
}

// Remove removes a job or caller, and reports whether it was there.
func (q *Queue) Remove(id uint64) bool {
	it := q.items[id]
	if it == nil {
		return false
	}
	if it.kind == backlogItem {
		q.dropInvitations(it.subscriber, true)
	}
	q.remove(it)
	return true
}

// Withdraw removes a job that gets a worker in another way, and reports whether it did. It leaves a job that waits for
// the confirmation of an invitation, because a worker would stay held for it.
func (q *Queue) Withdraw(id uint64) bool {
	it := q.items[id]
	return it != nil && !it.early && q.Remove(id)
}

// Clear removes all jobs and callers, and returns their ids.
func (q *Queue) Clear() (ids []uint64) {
	ids = slices.Sorted(maps.Keys(q.items))
	for _, id := range ids {
		q.Remove(id)
	}
	return ids
}

// Next returns what the pool does next, given the number of free workers. If invite is false, the job id gets a
// worker and leaves the queue; otherwise the pool invites the caller id. prefetch is how many callers may be invited
// before a worker is free, if jobs are short. ok is false if there is nothing to do.
func (q *Queue) Next(now time.Time, free, prefetch int) (id uint64, invite, ok bool) {
	if it := q.review(now); it != nil && free > 0 {
		return q.start(it), false, true
	}
	if q.IsPaused {
		return q.nextArrived(now, free-q.total.held)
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
	var it *item
	if free > 0 {
		it = l.jobs.first()
	}
	if invitations > 0 {
		it = earlier[item, oldestItem](it, l.callers.first())
	}
	return q.serve(now, it)
}

// serve starts the item if it is a job, and invites it if it is a caller. The item may be nil. serve returns what Next
// does.
func (q *Queue) serve(now time.Time, it *item) (id uint64, invite, ok bool) {
	switch {
	case it == nil:
		return 0, false, false
	case it.kind == arrivedJob:
		return q.start(it), false, true
	case it.kind == backlogItem:
		q.invite(now, it)
	default:
		q.change(it, func() { it.invited = now })
	}
	return it.id, true, true
}

// review ends the holds that have timed out, and the waits of early jobs for which no confirmation can come any more.
// It returns the oldest job that is due and may begin, or nil.
func (q *Queue) review(now time.Time) (due *item) {
	for i := range slices.Backward(q.pending) { // Backward, because change moves an item to the end.
		if it := q.pending[i]; it.isHeld() && now.Sub(it.invited) >= holdTimeout {
			q.change(it, func() { it.late = true })
			if s := it.subscriber; s != nil && !it.confirmed {
				q.change(s.item, func() { s.late++ })
			}
		}
	}
	for i := range slices.Backward(q.pending) {
		switch it := q.pending[i]; {
		case it.early && q.findPending(func(invitation *item) bool { return invitation.mayBeFor(it) }) == nil:
			q.change(it, func() { it.early = false })
		case it.due && q.hasRoom(it.owner.running):
			due = earlier[item, oldestItem](due, it)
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
	hasShortJobs := q.took > 0 && q.took < shortJob
	return hasShortJobs && now.Sub(q.tookAt) < shortJob && !q.ordersByOwner()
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
	for _, it := range q.pending {
		if end := it.invited.Add(holdTimeout); it.isHeld() && (at.IsZero() || end.Before(at)) {
			at = end
		}
	}
	return at
}

// Refuse refuses what has just been added to the item id if more than limit jobs now wait, and reports whether it has.
// A job or a caller with one job is then removed, while a backlog stays with fewer jobs. A fair queue leaves the choice
// to Trim.
func (q *Queue) Refuse(id uint64, limit int) bool {
	it, last := q.items[id], q.lane.counted.first()
	if it == nil || q.Policy.Fair {
		return false
	}
	// A backlog that uses credit is trimmed first, because the jobs that it sends are older than those that it keeps.
	if it.kind == arrivedJob && last != nil && last.usesCredit() {
		return false
	}
	return q.refuseNew(it, q.total.weight-int64(limit))
}

// refuseNew refuses up to the weight excess of what has just been added to the item, and reports whether that is anything.
func (q *Queue) refuseNew(it *item, excess int64) bool {
	if it.kind == backlogItem {
		excess = min(excess, int64(it.subscriber.added))
	}
	isRefused := excess > 0 && it.weight() > 0
	if isRefused {
		q.cut(it, excess)
	}
	return isRefused
}

// cut removes the item or, if it is a backlog, stops counting as many of its jobs as make up the weight excess.
func (q *Queue) cut(it *item, excess int64) {
	s := it.subscriber
	if s == nil {
		q.remove(it)
		return
	}
	n := jobsOf(min(excess, it.weight()))
	q.change(it, func() {
		s.jobs -= n
		s.added = max(0, s.added-n)
		s.full = true
	})
}

// Trim refuses the newest waiting jobs of one item, as Refuse does, if more than limit jobs wait; otherwise ok is
// false. A fair queue chooses among those of the owner that has the most jobs.
func (q *Queue) Trim(limit int) (id uint64, ok bool) {
	most := int64(limit)
	if q.total.weight <= most {
		return 0, false
	}
	it, excess := q.lane.counted.first(), q.total.weight-most
	if o := q.owners.last(q.Policy); o != nil {
		it = o.counted.first()
		if q.Policy.Fair {
			excess = max(1, it.weight()-most) // After that, another owner may have the most.
		}
	}
	q.cut(it, excess)
	return it.id, true
}

// jobsOf returns weight as a number of jobs that a message can have.
func jobsOf(weight int64) int { return int(min(weight, maxJobs)) }

// Waiting returns how many jobs wait and count here.
func (q *Queue) Waiting() int { return jobsOf(q.total.weight) }

// A Waiter is a job, a caller or a backlog in a [Queue].
type Waiter struct {
	ID    uint64
	Since time.Time // When its oldest job began to wait. For a backlog, another pool may have taken that job since.
	Jobs  int       // Its part of [Queue.Waiting].
}

// Waiters yields what waits, in no order.
func (q *Queue) Waiters(yield func(Waiter) bool) {
	for id, it := range q.items {
		if !yield(Waiter{id, it.since, jobsOf(it.weight())}) {
			return
		}
	}
}

// Len returns how many jobs and callers the queue has, including those for which a worker is held.
func (q *Queue) Len() int { return len(q.items) }

// Has reports whether the job or caller id is in the queue.
func (q *Queue) Has(id uint64) bool { return q.items[id] != nil }

// Demand returns for how many jobs the pool should have workers. Unlike Waiting, it also counts the jobs for which a
// worker is held, and it is not 0 if a backlog waits whose jobs all count at other pools.
func (q *Queue) Demand() int {
	if q.IsPaused {
		return q.total.arrived + q.total.held
	}
	jobs := q.Waiting()
	for _, it := range q.pending {
		if !it.early { // Its invitation is counted.
			jobs++
		}
	}
	return max(jobs, min(1, q.total.waking))
}

// Ahead returns how many jobs of others are served before the newest job of the item id. It takes that job for the
// newest of the queue. For an unknown id, it returns the number of items.
func (q *Queue) Ahead(id uint64) int {
	switch it := q.items[id]; {
	case it == nil:
		return len(q.items)
	case q.Policy.Fair:
		return int(min(q.aheadInTurns(it), maxJobs))
	default:
		return int(min(q.total.size-int64(it.size()), maxJobs))
	}
}
