package spread

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Subscription represents a backlog in the queue of one pool. Its driver keeps a context open for it.
type Subscription struct {
	Data any

	target *target
	job    *Job // The only job that may take its invitation, or nil.
	state  subState
	noWake bool // See Demand.

	count, acked int // How many jobs count at the pool, and how many of those the pool has acknowledged.

	invitations int           // The number of the latest invitation.
	replied     int           // The number of the latest one that has a reply.
	minWait     time.Duration // See Status.
	isPrefetch  bool          // See Status.Prefetch.
	users       int           // Jobs that have taken an invitation and have not ended.

	replies    []Reply // Those that are not sent yet.
	isDirty    bool    // The pool needs a new Demand.
	usesCredit bool    // As in the latest Demand.

	inSubs, inInvited, inLoaded link[Subscription]
}

type subState int

const (
	opening subState = iota // It has no Status yet.
	active
	leaving // It is open only until the jobs that have taken its invitations arrive.
	closed
)

// An End is the way in which the context of a subscription has ended.
type End int

// The ends.
const (
	Gone       End = iota // The actor has ended, cannot be reached, or has refused for another reason than those below.
	NoEndpoint            // The actor lacks BacklogEndpoint.
	Unfit                 // The actor lacks the endpoint of the jobs.
)

// subscribe opens a subscription to a. If b has too many, it closes the oldest.
func (b *backlog) subscribe(a *actor) {
	if b.subs.len >= b.subLimit() {
		oldest := b.subs.first()
		b.orphans += oldest.acked
		oldest.leave()
	}
	t := b.target(a)
	noWake := b.subs.len >= Fanout && b.soon >= b.jobs.len() // A scan must not wake every sleeping pool for one job.
	t.sub = &Subscription{target: t, isDirty: true, noWake: noWake}
	b.asking++
	b.subs.pushBack(&t.sub.inSubs, t.sub)
	b.open.pushFront(&t.inTurn, t)
	b.d.order(Order{Act: Open, Subscription: t.sub, Job: b.jobs.first(), Actor: a.id})
}

// Wants returns the endpoints of which the jobs of sub need one, as far as they are known.
func (sub *Subscription) Wants() []string { return sub.target.backlog.wants }

// Backlog returns the id of the caller in whose name sub is opened. All subscriptions of a backlog
// have the same, so that the reports of their pools can be compared.
func (sub *Subscription) Backlog() identity.UUID { return sub.target.backlog.id }

// Flush returns the Demand that sub must send, if ok is true. The first call returns the argument of its context.
func (d *Dispatcher) Flush(now time.Time, sub *Subscription) (demand Demand, ok bool) {
	if !sub.isDirty || sub.state == closed {
		return demand, false
	}
	d.now = now
	b := sub.target.backlog
	sub.usesCredit = sub.state != leaving && sub.target.isStreaming()
	demand = Demand{
		Jobs:       sub.count,
		Replies:    sub.replies,
		UsesCredit: sub.usesCredit,
		NoWake:     sub.noWake || b.jobs.len() == 0,
		Last:       sub.state == leaving,
	}
	sub.isDirty, sub.replies = false, nil
	first := b.jobs.first()
	if first != nil {
		demand.Waited = now.Sub(first.Since)
	}
	if sub.state == opening && b.jobs.len() == 1 && !sub.usesCredit {
		sub.job, demand.Only = first, new(first.Caller.ID)
	}
	return demand, true
}

// send has the pool get a new Demand.
func (sub *Subscription) send() {
	if sub.isDirty {
		return
	}
	sub.isDirty = true
	if sub.state != opening {
		sub.target.backlog.d.order(Order{Act: Send, Subscription: sub})
	}
}

// Receive handles a Status of sub. refusal is its decoded Refusal.
func (d *Dispatcher) Receive(now time.Time, sub *Subscription, status *Status, refusal error) []Order {
	d.begin(now)
	if sub.state >= leaving {
		return d.orders
	}
	t := sub.target
	b := sub.target.backlog
	isFirst := sub.state == opening
	if isFirst {
		sub.state = active
		b.asking--
		if status.Invitations == 0 {
			sub.job = nil // See Demand.Only.
		}
		if sub.isDirty && sub.job == nil {
			d.order(Order{Act: Send, Subscription: sub})
		}
	}
	t.record(status)
	t.credit, t.creditAt = status.Credit, now
	if status.Full {
		t.setFull(refusal)
	}
	if status.Full && sub.count > status.Jobs {
		sub.setCount(max(0, status.Jobs), status.Jobs)
		sub.send()
	} else {
		sub.setCount(sub.count, status.Jobs)
	}
	if status.Invitations > sub.replied {
		sub.invitations = min(status.Invitations, sub.replied+maxOpenInvitations)
		sub.minWait, sub.isPrefetch = status.MinWait, status.Prefetch
		b.invited.pushBack(&sub.inInvited, sub)
	} else if b.jobs.len() > 0 {
		b.waits, d.waitedAt = true, now
	}
	b.answerInvitations(false)
	t.useCredit()
	if isFirst {
		isCrowded := status.Callers >= manyCallers
		isUnused := sub.count == 0 && sub.invitations == 0 && !status.Full
		switch {
		case !isCrowded && b.hasScanned():
			b.subscribeMore(scanFanout)
		case isCrowded && isUnused && b.subs.len > Fanout:
			sub.leave()
		}
	}
	b.settle()
	return d.orders
}

// answerInvitations replies to invitations while jobs wait. Jobs that count at pools which have not answered yet are
// kept for those, so that the nearest pool does not get them all, unless isUrgent is set.
func (b *backlog) answerInvitations(isUrgent bool) {
	for sub := b.invited.first(); sub != nil && b.jobs.len() > 0; sub = b.invited.first() {
		hasNoOwnJob := sub.count == 0 && sub.job == nil
		if hasNoOwnJob && b.jobs.len() <= b.unacked && !isUrgent {
			if sub = b.invitedWithCount(); sub == nil {
				return
			}
		}
		if sub.replied++; sub.replied >= sub.invitations {
			sub.inInvited.remove()
		}
		switch j := b.jobs.first(); {
		case sub.job != nil:
			sub.answerFor(sub.job)
		case b.d.now.Sub(j.Since) < sub.minWait:
			sub.reply(sub.replied, nil)
		default:
			sub.reply(sub.replied, new(j.Caller.ID))
			sub.take(j)
		}
	}
}

// invitedWithCount returns a subscription that has an invitation and for which a job is meant, or nil.
func (b *backlog) invitedWithCount() *Subscription {
	for sub := range b.invited.all() {
		if sub.count > 0 || sub.job != nil {
			return sub
		}
	}
	return nil
}

// answerFor answers the invitation of a subscription that is only for j. Another subscription takes over if jobs are
// left.
func (sub *Subscription) answerFor(j *Job) {
	t, b := sub.target, sub.target.backlog
	sub.isDirty = true // After an invitation for Demand.Only, the pool wants no message, so send must order none.
	if j.backlog == b {
		sub.take(j)
	} else {
		b.d.actors.prefer(t.actor)
	}
	sub.leave()
	if !t.isStreaming() {
		b.trySubscribe(t.actor)
	}
}

func (sub *Subscription) reply(invitation int, caller *identity.UUID) {
	sub.replies = append(sub.replies, Reply{invitation, caller})
	sub.send()
}

// take gives j to the pool for its latest invitation that has a reply.
func (sub *Subscription) take(j *Job) {
	t := sub.target
	sub.users++
	t.backlog.remove(j, sub)
	j.sub, j.invitation = sub, sub.replied
	t.backlog.d.use(Use, j, t.actor, t, sub.isPrefetch)
}

// release records the end of a job that had taken an invitation of sub. The job may never have reached the pool, which
// then still holds a worker.
func (sub *Subscription) release(invitation int) {
	if sub.users--; sub.state == leaving && sub.users == 0 {
		sub.close()
	} else if sub.state != closed {
		sub.reply(invitation, nil)
	}
}

// leave takes sub out of its backlog. Its context stays open until the jobs that have taken its invitations have
// arrived.
func (sub *Subscription) leave() {
	if sub.state >= leaving {
		return
	}
	t, b := sub.target, sub.target.backlog
	if sub.state == opening {
		b.asking--
	}
	sub.setCount(0, 0)
	sub.inSubs.remove()
	sub.inInvited.remove()
	t.sub = nil
	t.inTurn.remove()
	if t.credit == 0 {
		t.record(&Status{})
	}
	sub.state = leaving
	if sub.users == 0 {
		sub.close()
	} else {
		sub.send()
	}
}

func (sub *Subscription) close() {
	sub.state = closed
	sub.target.backlog.d.order(Order{Act: Close, Subscription: sub})
}

// Ended handles the end of the context of sub. err, which may be nil, is what jobs get if no other actor takes them.
func (d *Dispatcher) Ended(now time.Time, sub *Subscription, end End, err error) []Order {
	d.begin(now)
	t := sub.target
	b := sub.target.backlog
	if end == NoEndpoint {
		d.actors.markPlain(t.actor)
	}
	if sub.state >= leaving {
		sub.state = closed
		return d.orders
	}
	count := sub.count
	switch end {
	case NoEndpoint:
		sub.leave()
		for ; count > 0 && !b.waits && b.usePlain(b.jobs.first()); count-- {
		}
	case Unfit:
		t.unfit = err
		t.exclude(true)
	case Gone:
		if err != nil {
			b.failure, b.failedAt = err, now
		}
		t.exclude(false)
		b.subscribeMore(1)
	}
	sub.state = closed
	b.settle()
	return d.orders
}
