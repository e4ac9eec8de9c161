package spread

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Timing of a backlog.
const (
	hedgeAfter = 50 * time.Millisecond  // How long the first actor may take to answer before others are asked, too.
	scanEvery  = 200 * time.Millisecond // How long jobs wait before the first scan, and the time between scans.
	excludeFor = 500 * time.Millisecond // How long an actor is excluded after a refusal.
	// minScanWait is how long a job must have waited to cause a scan. Where jobs come quickly, one is always asking.
	minScanWait = 10 * time.Millisecond
	// revokeAfter is how long a prefetched job may wait at its pool. The job before it has
	// turned out to be long, and another pool may have a worker.
	revokeAfter = 250 * time.Millisecond
	// revokeFor is for how long a revocation is repeated, because the job may not have reached the pool yet.
	revokeFor = 2 * time.Second
	// lingerFor is how long an empty backlog keeps the subscriptions of a scan, because opening them again costs a lot.
	// It is also how long the backlog itself is kept.
	lingerFor = time.Second
	// wakeEvery is how often a backlog wakes another sleeping pool although enough workers seem to be starting.
	wakeEvery = time.Second
	// failureFor is how long the error with which one subscription has ended also explains the end of the others.
	failureFor = 5 * time.Second
)

// Sizes of a scan.
const (
	maxSubs    = 256 // The most subscriptions of a backlog that has fewer jobs than that.
	movedSubs  = 64  // How many subscriptions one scan moves to other pools, if it cannot have one at each.
	scanFanout = 4   // How many more pools a scan asks for each one where few callers wait.
	// manyCallers is the number of other callers at a pool from which a scan does not subscribe to it. If most
	// pools have that many, hardly any pool has none.
	manyCallers = 12
)

// A backlog holds waiting jobs that pools treat alike, and their subscriptions.
type backlog struct {
	d     *Dispatcher
	key   backlogKey
	wants []string
	inAll link[backlog]

	jobs        heap[Job, oldestWaiting]
	newest      heap[Job, newestWaiting]
	unannounced heap[Job, oldestUnannounced] // Those that have not got the order Wait.

	prefetched list[Job] // Jobs that were sent before a worker was free, and may be revoked. The oldest is first.

	targets    map[*actor]*target
	allTargets list[target]
	excluded   list[target]
	stream     *target // The latest target that has got a job while it had credit.

	subs    list[Subscription] // Those of targets, the oldest first.
	invited list[Subscription] // Those with an invitation that has no reply.
	asking  int                // Subscriptions that have no Status yet.
	sum     Position           // Of the latest Status of each target.
	soon    int                // Targets whose pool has said that a worker is being started.
	waits   bool               // A pool has said that it has no free worker.

	counts

	id identity.UUID // See [Subscription.Backlog].

	scannedAt time.Time // When it last scanned, or zero.
	movable   int       // How many more subscriptions this scan may move.
	scanAt    time.Time // When the next scan is due, or zero.
	wokeAt    time.Time // When a pool last began to start a worker for it.
	usedAt    time.Time // When it last had a job.
	due       time.Time // When it needs a tick.

	failure  error     // The latest refusal of a subscription.
	failedAt time.Time // When that came.
}

type oldestWaiting struct{}

func (oldestWaiting) position(j *Job) *int { return &j.oldest }
func (oldestWaiting) before(a, b *Job) bool {
	return a.Since.Before(b.Since) || a.Since.Equal(b.Since) && a.serial < b.serial
}

type newestWaiting struct{}

func (newestWaiting) position(j *Job) *int  { return &j.newest }
func (newestWaiting) before(a, b *Job) bool { return oldestWaiting{}.before(b, a) }

type oldestUnannounced struct{ oldestWaiting }

func (oldestUnannounced) position(j *Job) *int { return &j.unannounced }

func (d *Dispatcher) newBacklog(key backlogKey, wants []string) *backlog {
	if d.backlogs == nil {
		d.backlogs = make(map[backlogKey]*backlog)
	}
	b := &backlog{d: d, id: identity.New(), key: key, wants: wants, targets: make(map[*actor]*target)}
	d.backlogs[key] = b
	d.all.pushBack(&b.inAll, b)
	return b
}

// add adds a job. a is the actor that it asks first, or nil.
func (b *backlog) add(j *Job, a *actor) {
	b.orphans = min(b.orphans, b.jobs.len()-(b.counted-b.unacked)) // A new job is never an orphan.
	b.d.serial++
	j.backlog, j.serial = b, b.d.serial
	b.jobs.add(j)
	b.newest.add(j)
	b.unannounced.add(j)
	for id, isFinal := range j.refusedBy {
		if refuser := b.d.actors.byID[id]; refuser != nil && !refuser.isPlain {
			b.target(refuser).exclude(isFinal)
		}
	}
	switch t := b.targets[a]; {
	case t.isStreaming():
		t.useCredit()
	case t != nil && t.sub != nil:
		t.useCredit()
		if !b.isStreaming() {
			b.subscribeMore(1)
		}
	case a != nil && b.subs.len < b.subLimit():
		b.subscribe(a)
	}
}

// remove takes j out. from is the subscription whose invitation it takes, or nil.
func (b *backlog) remove(j *Job, from *Subscription) {
	b.uncount(from, b.jobs.len()-1)
	b.jobs.remove(j)
	b.newest.remove(j)
	b.unannounced.remove(j)
	j.backlog, b.usedAt = nil, b.d.now
}

// isStreaming reports whether jobs go to a pool on credit. Pools then learn the number of jobs only at each tick.
func (b *backlog) isStreaming() bool { return b.stream.isStreaming() && b.stream.running > 0 }

// subLimit returns how many subscriptions b may have.
func (b *backlog) subLimit() int { return max(maxSubs, b.jobs.len()) }

// settle does what follows from an event.
func (b *backlog) settle() {
	b.answerInvitations(false)
	if b.jobs.len() > 0 {
		b.placeJobs()
	}
	if b.jobs.len() == 0 { // The pools may just have refused the last ones.
		b.reset()
	}
	b.schedule()
}

// placeJobs finds pools at which the waiting jobs count, and announces the jobs that have to wait. A backlog that is
// streaming needs no further pools.
func (b *backlog) placeJobs() {
	if b.isStreaming() {
		b.announce(b.jobs.len(), b.d.now)
		return
	}
	if b.waits {
		b.subscribeMore(Fanout - b.subs.len)
	}
	b.count()
	if b.waits && b.asking == 0 {
		b.announce(b.counted-b.unacked, b.d.now)
	}
}

// announce orders Wait for the first n jobs, as far as they had begun to wait by the time until.
func (b *backlog) announce(n int, until time.Time) {
	for j := b.unannounced.first(); j != nil && !j.Since.After(until); j = b.unannounced.first() {
		ahead := b.jobs.len() - b.unannounced.len()
		if ahead >= n {
			return
		}
		b.unannounced.remove(j)
		j.position = Position{ahead + b.sum.Ahead, b.sum.Busy, b.sum.Of}
		b.d.order(Order{Act: Wait, Job: j, Position: j.position})
	}
}

// reset lets the next job of an empty backlog begin afresh. Subscriptions stay for a while only if they will soon be
// needed again.
func (b *backlog) reset() {
	for sub := range b.invited.all() {
		b.d.actors.prefer(sub.target.actor)
		sub.leave()
	}
	for t := range b.excluded.all() {
		t.inExcluded.remove()
	}
	b.failure, b.hasRetried = nil, false
	if !b.lingers() && !b.stream.hasCredit() {
		b.leaveAll()
	}
}

// lingers reports whether the empty backlog b keeps the subscriptions of its scans.
func (b *backlog) lingers() bool {
	return b.hasScanned() && b.d.actors.order.len > Fanout
}

func (b *backlog) leaveAll() {
	for sub := range b.subs.all() {
		sub.leave()
	}
	b.waits, b.scannedAt = false, time.Time{}
}

// trySubscribe opens a subscription to an actor that is likely to have room, if jobs wait. It may replace another one.
func (b *backlog) trySubscribe(a *actor) {
	if b.jobs.len() > 0 && b.maySubscribe(a) {
		b.subscribe(a)
	}
}

// maySubscribe reports whether b could open a subscription to a.
func (b *backlog) maySubscribe(a *actor) bool {
	if a.isPlain || a.isGone {
		return false
	}
	t := b.targets[a]
	return t == nil || t.sub == nil && !t.isExcluded()
}

// subscribeMore opens up to n more subscriptions, and returns how many.
func (b *backlog) subscribeMore(n int) (opened int) {
	for ; opened < n && b.jobs.len() > 0 && b.subs.len+b.excluded.len < b.d.actors.order.len; opened++ {
		if b.subs.len >= b.subLimit() {
			if b.movable == 0 {
				break
			}
			b.movable--
		}
		among := choices
		if b.hasScanned() { // A scan must reach every pool in turn.
			among = 1
		}
		a := b.d.pick(among, b.maySubscribe)
		if a == nil {
			break
		}
		b.subscribe(a)
	}
	return opened
}

// tick handles the passing of time.
func (b *backlog) tick() {
	now := b.d.now
	b.due = time.Time{}
	b.answerInvitations(true)
	for j := b.prefetched.first(); j != nil && !now.Before(j.revokeAt); j = b.prefetched.first() {
		j.inPrefetched.remove()
		if now.Sub(j.began) < revokeFor {
			b.revokeLater(j)
		}
		b.d.order(Order{Act: Revoke, Job: j, Actor: j.actor.id})
	}
	for t := range b.allTargets.all() {
		t.tick()
	}
	if b.jobs.len() > 0 {
		b.hedge()
	}
	if !b.scanAt.IsZero() && !now.Before(b.scanAt) {
		b.scan()
	}
	if b.jobs.len() == 0 && !b.lingers() {
		b.leaveAll()
		if now.Sub(b.usedAt) >= lingerFor && b.prefetched.len == 0 {
			delete(b.d.backlogs, b.key)
			b.inAll.remove()
			return
		}
	}
	b.settle()
}

// revokeLater has j revoked unless it ends soon.
func (b *backlog) revokeLater(j *Job) {
	j.revokeAt = b.d.now.Add(revokeAfter)
	b.prefetched.pushBack(&j.inPrefetched, j)
	b.wakeAt(j.revokeAt)
}

// hedge asks further actors if the first ones are slow to answer.
func (b *backlog) hedge() {
	late := b.d.now.Add(-hedgeAfter)
	b.count()
	if b.waits {
		b.announce(b.jobs.len(), late)
		return
	}
	for j := b.unannounced.first(); j != nil && !j.Since.After(late); j = b.unannounced.first() {
		if !b.usePlain(j) {
			b.subscribeMore(Fanout - b.subs.len)
			break
		}
	}
	// A pool that has counted jobs and invited only some of them sends no further Status.
	if j := b.jobs.first(); j != nil && !j.Since.After(late) && b.counted > b.unacked {
		b.waits, b.d.waitedAt = true, b.d.now
	}
}

// scan begins to look for a free worker at the pools where b has no subscription. The answers lead to more; see
// Receive.
func (b *backlog) scan() {
	now, j := b.d.now, b.jobs.first()
	b.scanAt = (time.Time{})
	if j != nil && b.waits && now.Sub(j.Since) >= minScanWait {
		b.scannedAt = now
		b.movable = movedSubs
		b.scanAt = now.Add(scanEvery)
		b.wakeAnother()
		b.subscribeMore(1)
	}
}

// wakeAnother lets one pool start a sleeping worker, if too few are being started. It lifts Demand.NoWake there. It
// also does so every wakeEvery, because pools do not report when such a worker has gone to another caller.
func (b *backlog) wakeAnother() {
	if b.soon >= b.jobs.len() && b.d.now.Sub(b.wokeAt) < wakeEvery {
		return
	}
	for sub := range b.subs.all() {
		if t := sub.target; sub.noWake && !t.soon && t.position.Busy < t.position.Of {
			sub.noWake = false
			t.setSoon(true)
			sub.send()
			return
		}
	}
}

// hasScanned reports whether b has scanned lately.
func (b *backlog) hasScanned() bool { return b.d.now.Sub(b.scannedAt) < lingerFor }

// usePlain gives j to a plain actor, and reports false if there is none.
func (b *backlog) usePlain(j *Job) bool {
	var a *actor
	if b.d.actors.plain > 0 {
		a = b.d.pick(choices, func(a *actor) bool { return a.isPlain && j.mayUse(a) })
	}
	if a != nil {
		b.remove(j, nil)
		b.d.use(UsePlain, j, a, nil, false)
	}
	return a != nil
}

// schedule asks for the next tick.
func (b *backlog) schedule() {
	now, after := b.d.now, lingerFor
	switch {
	case b.stream.hasCredit() && b.jobs.len()+b.subs.len > 0:
		after = creditTime / 2
	case b.unannounced.len()+b.invited.len > 0:
		after = hedgeAfter
	case b.jobs.len()+b.subs.len > 0:
		after = scanEvery
	}
	if b.jobs.len() > 0 && b.waits && b.scanAt.IsZero() {
		b.scanAt = now.Add(scanEvery)
	}
	b.wakeAt(now.Add(after))
	if j := b.prefetched.first(); j != nil {
		b.wakeAt(j.revokeAt)
	}
	if !b.scanAt.IsZero() {
		b.wakeAt(b.scanAt)
	}
}

// wakeAt asks for a tick at the time t, or earlier.
func (b *backlog) wakeAt(t time.Time) {
	if b.due.IsZero() || t.Before(b.due) {
		b.due = t
	}
	if d := b.d; d.wake.IsZero() || b.due.Before(d.wake) {
		d.wake = b.due
	}
}
