package spread

import "time"

const (
	// maxJobs stands in for larger numbers of jobs, which would overflow.
	maxJobs = 1 << 30
	// maxOpenInvitations is how many invitations of one backlog may be without a reply.
	maxOpenInvitations = 1 << 16
	// maxDeclines is how many invitations in a row may be declined before the pool stops setting Status.MinWait. It
	// limits the messages for a job where many backlogs wait.
	maxDeclines = 4
)

// A subscriber is what a Queue knows of a backlog.
type subscriber struct {
	item  *item
	jobs  int  // See Status.Jobs.
	added int  // How many of them are new in the latest Demand.
	full  bool // The queue has refused some of those of the latest Demand.

	usesCredit, noWake, last bool // See Demand.

	invitations int       // See Status.Invitations.
	held        int       // Invitations that are in the queue.
	open        int       // Those of them that have no reply.
	late        int       // Those of them that have timed out. The backlog's node may be frozen, so it gets no more.
	isPrefetch  bool      // See Status.Prefetch.
	nextSince   time.Time // When the next item began to wait, as of the latest invitation, or zero.
}

// JoinBacklog adds the item of a backlog. [Queue.Update] must follow.
func (q *Queue) JoinBacklog(now time.Time, id uint64, owner string) {
	it := &item{id: id, kind: backlogItem, since: now, caller: Caller{Owner: owner}, subscriber: new(subscriber)}
	it.subscriber.item = it
	q.insert(it)
}

// Update applies a Demand of the backlog id. hasLeft reports whether the backlog has thereby left the queue. Otherwise,
// isAsked reports whether it expects a Status.
func (q *Queue) Update(now time.Time, id uint64, d *Demand) (hasLeft, isAsked bool) {
	it := q.items[id]
	if it == nil || it.kind != backlogItem {
		return false, false
	}
	s := it.subscriber
	before := s.jobs // Without those that it is sending.
	for _, r := range d.Replies {
		q.reply(s, r)
		if r.Caller != nil {
			before = max(0, before-1)
		}
	}
	if d.Last {
		q.dropInvitations(s, false)
	}
	if !q.Has(id) { // A reply has ended the last invitation of a backlog that was leaving.
		return true, false
	}
	q.change(it, func() {
		if s.last = s.last || d.Last; s.last {
			s.jobs, s.added = 0, 0
			return
		}
		s.jobs = min(max(0, d.Jobs), maxJobs)
		s.full = false
		s.usesCredit = d.UsesCredit
		s.noWake = d.NoWake
		s.added, it.since = max(0, s.jobs-before), now.Add(-max(0, d.Waited))
		if s.added > 0 {
			it.grew = now
		}
	})
	return q.leaveIfDone(it) != 0, !s.last && (s.added > 0 || s.usesCredit)
}

// reply applies the reply to an invitation of s.
func (q *Queue) reply(s *subscriber, r Reply) {
	invitation := q.findPending(func(it *item) bool { return it.subscriber == s && it.number == r.Invitation })
	if invitation == nil { // Its job has arrived.
		return
	}
	if !invitation.confirmed {
		q.close(invitation)
		if r.Caller == nil {
			q.declines++
		}
	}
	if r.Caller == nil {
		q.endInvitation(invitation)
	} else {
		q.confirm(invitation, *r.Caller)
	}
}

// close records that an invitation of a backlog no longer waits for a reply.
func (q *Queue) close(invitation *item) {
	s := invitation.subscriber
	q.change(s.item, func() {
		s.open--
		if invitation.late {
			s.late--
		}
	})
}

// dropInvitations removes the invitations of s that have no reply, or all of them.
func (q *Queue) dropInvitations(s *subscriber, all bool) {
	for i := len(q.pending) - 1; i >= 0 && s.held > 0; i-- {
		if invitation := q.pending[i]; invitation.subscriber == s && (all || !invitation.confirmed) {
			if !invitation.confirmed {
				q.close(invitation)
			}
			s.held--
			q.remove(invitation)
		}
	}
}

// leaveIfDone removes a backlog and returns its id, if it is leaving and no job of it is on its way.
func (q *Queue) leaveIfDone(it *item) (id uint64) {
	if !it.subscriber.last || it.subscriber.held > 0 {
		return 0
	}
	q.remove(it)
	return it.id
}

// invite holds a worker for a job of a backlog.
func (q *Queue) invite(now time.Time, it *item) {
	s := it.subscriber
	s.nextSince, s.isPrefetch = time.Time{}, q.isShort(now)
	if next := q.nextAfter(it); next != nil && q.declines < maxDeclines && !s.isPrefetch {
		s.nextSince = next.since
	}
	q.change(it, func() {
		s.invitations++
		s.held++
		s.open++
	})
	q.insert(&item{
		kind: invitationItem, since: it.since, caller: it.caller, subscriber: s, number: s.invitations, invited: now,
	})
}

// nextAfter returns the item that would be served instead of this caller if it were newer, or nil.
func (q *Queue) nextAfter(it *item) *item {
	l := q.laneOf(it.owner)
	next := earlier[item, oldestItem](l.jobs.first(), l.callers.firstBut(it))
	if other := q.owners.oldest.firstBut(it.owner); other != nil {
		next = earlier[item, oldestItem](next, other.first())
	}
	return next
}

// Status returns what the queue knows of the [Status] of the backlog id. The pool runs capacity jobs at once, and may
// take prefetch more. ok is false if the backlog is not in the queue.
func (q *Queue) Status(now time.Time, id uint64, capacity, prefetch int) (status Status, ok bool) {
	it := q.items[id]
	if it == nil || it.kind != backlogItem {
		return status, false
	}
	s := it.subscriber
	status = Status{Invitations: s.invitations, Jobs: s.jobs, Full: s.full, Ahead: q.Ahead(id)}
	status.Prefetch = s.open > 0 && s.isPrefetch
	if s.open > 0 && !s.nextSince.IsZero() {
		status.MinWait = now.Sub(s.nextSince)
	}
	// Jobs on credit overtake those of other callers, and escape the limits of owners. If several nodes send jobs,
	// credit also makes them guess where a worker is free.
	isWorthIt := q.took < tinyJob || now.Sub(q.mixedAt) >= mixedFor
	overtakesFew := jobsOf(q.total.weight-it.weight()) <= 2*prefetch
	isFair := overtakesFew && q.Policy == Policy{}
	isFaster := prefetch > 0 && isWorthIt && q.isShort(now)
	if isFaster && isFair {
		status.Credit = capacity + prefetch
	}
	if q.Policy.Workers == 0 { // Otherwise the others may not be allowed a free worker.
		status.Callers = q.total.callers
		if it.wantsInvitation() {
			status.Callers--
		}
	}
	return status, true
}
