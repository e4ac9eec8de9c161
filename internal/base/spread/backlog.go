package spread

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Timing of a backlog.
const (
	hurryAfter = 50 * time.Millisecond  // How long the first actor may take to answer before others are asked, too.
	sweepEvery = 200 * time.Millisecond // How long jobs wait before the first sweep, and the time between sweeps.
	barredFor  = 500 * time.Millisecond // How long an actor that has refused a line or a job is left alone.
	// minSweepWait is how long a job must have waited to cause a sweep. Where jobs come quickly, one is always asking.
	minSweepWait = 10 * time.Millisecond
	// recallAfter is how long a job that was sent before a worker was free may stay without one. The job before it has
	// turned out to be long, and another pool may have a worker.
	recallAfter = 250 * time.Millisecond
	// recallFor is for how long a recall is repeated, because the job may not have reached the pool yet.
	recallFor = 2 * time.Second
	// lingerFor is how long an empty backlog keeps the lines of a sweep, because opening them again costs a lot. It is
	// also how long the backlog itself is kept.
	lingerFor = time.Second
	// wakeEvery is how often a backlog wakes another sleeping pool although enough workers seem to be starting.
	wakeEvery = time.Second
	// failureFor is how long the error with which one line has ended also explains the end of the others.
	failureFor = 5 * time.Second
)

// Sizes of a sweep.
const (
	wideLines  = 256 // The most lines of a backlog that has fewer jobs than that.
	movedLines = 64  // How many lines one sweep moves to other pools, if there are more pools than lines.
	sweepFan   = 4   // How many more pools a sweep asks for each one where few callers wait.
	// crowd is the number of other callers at a pool from which a sweep needs no line there. Where most pools have so
	// many, hardly any has none.
	crowd = 12
)

// A backlog holds waiting jobs that pools treat alike, and their lines.
type backlog struct {
	d     *Dispatcher
	key   backlogKey
	wants []string
	inAll link[backlog]

	jobs   heap[Job, oldestWaiting]
	newest heap[Job, newestWaiting] // Those that have no ticket.
	untold heap[Job, oldestUntold]  // Those that have not got the order Wait.

	ahead list[Job] // Jobs that were sent early and may be recalled, the oldest first.

	targets    map[*actor]*target
	allTargets list[target]
	barred     list[target]
	stream     *target // The latest target that has got a job while it had a pass.

	lines  list[Line] // Those of targets, the oldest first.
	called list[Line] // Those with a call that has no reply.
	asking int        // Lines that have no Status yet.
	sum    Position   // Of the latest Status of each target.
	soon   int        // Targets whose pool has said that a worker is being started.
	waits  bool       // A pool has said that it has no free worker.

	counts

	id identity.UUID // See [Line.Backlog].

	sweptAt time.Time // When it last swept, or zero.
	movable int       // How many more lines this sweep may move.
	sweepAt time.Time // When the next sweep is due, or zero.
	wokeAt  time.Time // When a pool last began to start a worker for it.
	usedAt  time.Time // When it last had a job.
	due     time.Time // When it needs a tick.

	failure  error     // The latest refusal of a line.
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

type oldestUntold struct{ oldestWaiting }

func (oldestUntold) position(j *Job) *int { return &j.untold }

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
	b.excused = min(b.excused, b.jobs.len()-(b.counted-b.unheard)) // A new job must not inherit an excuse.
	b.d.serial++
	j.backlog, j.serial = b, b.d.serial
	b.jobs.add(j)
	b.newest.add(j)
	b.untold.add(j)
	for id, isFinal := range j.refusedBy {
		if refuser := b.d.actors.byID[id]; refuser != nil && refuser.kind != plain {
			b.target(refuser).bar(isFinal)
		}
	}
	switch s := b.targets[a]; {
	case s.isStreaming():
		s.feed()
	case s != nil && s.line != nil:
		if s.feed(); !b.isStreaming() {
			b.widen(1)
		}
	case a != nil && b.lines.len < b.maxLines():
		b.join(a)
	}
}

// remove takes j out. from is the line whose call it takes, or nil.
func (b *backlog) remove(j *Job, from *Line) {
	if t := j.ticket; t != nil && t != from {
		t.leave()
	}
	if b.lines.len <= MaxLines { // With more, that costs too much. Such a line is then replaced when it is called.
		for l := range b.lines.all() {
			if l.IsOld && l.job == j && l != from { // The next job needs a line in its own name.
				l.leave()
			}
		}
	}
	b.uncount(from, b.jobs.len()-1)
	b.jobs.remove(j)
	b.newest.remove(j)
	b.untold.remove(j)
	j.backlog, b.usedAt = nil, b.d.now
}

// isStreaming reports whether jobs flow to a pool by a pass. Pools then learn the number of jobs only at each tick.
func (b *backlog) isStreaming() bool { return b.stream.isStreaming() && b.stream.running > 0 }

// maxLines returns how many lines b may have.
func (b *backlog) maxLines() int { return max(wideLines, b.jobs.len()) }

// settle does what follows from an event.
func (b *backlog) settle() {
	b.answerCalls(false)
	switch {
	case b.jobs.len() == 0:
	case b.isStreaming():
		b.announce(b.jobs.len(), b.d.now)
	default:
		if b.waits {
			b.widen(MaxLines - b.lines.len)
		}
		if b.count(); b.waits && b.asking == 0 {
			b.announce(b.counted-b.unheard, b.d.now)
		}
	}
	if b.jobs.len() == 0 {
		b.rest()
	}
	b.schedule()
}

// announce orders Wait for the first n jobs, as far as they had begun to wait by the time until.
func (b *backlog) announce(n int, until time.Time) {
	for j := b.untold.first(); j != nil && !j.Since.After(until); j = b.untold.first() {
		ahead := b.jobs.len() - b.untold.len()
		if ahead >= n {
			return
		}
		b.untold.remove(j)
		j.position = Position{ahead + b.sum.Ahead, b.sum.Busy, b.sum.Of}
		b.d.order(Order{Act: Wait, Job: j, Position: j.position})
	}
}

// rest lets the next job of an empty backlog begin afresh. Lines stay for a while only if they will soon be needed
// again.
func (b *backlog) rest() {
	for l := range b.called.all() {
		b.d.actors.prefer(l.target.actor)
		l.leave()
	}
	for s := range b.barred.all() {
		s.inBarred.remove()
	}
	b.failure, b.hasRetried = nil, false
	if !b.lingers() && !b.stream.hasPass() {
		b.leaveAll()
	}
}

// lingers reports whether the empty backlog b keeps the lines of its sweeps.
func (b *backlog) lingers() bool {
	return b.isWide() && b.d.actors.order.len > MaxLines
}

func (b *backlog) leaveAll() {
	for l := range b.lines.all() {
		l.leave()
	}
	b.waits, b.sweptAt = false, time.Time{}
}

// offer opens a line to an actor that is likely to have room, if jobs wait. Another line gives way if need be.
func (b *backlog) offer(a *actor) {
	if b.jobs.len() > 0 && b.mayJoin(a) {
		b.join(a)
	}
}

// mayJoin reports whether b could open a line to a.
func (b *backlog) mayJoin(a *actor) bool {
	s := b.targets[a]
	return a.kind != plain && !a.isGone && (s == nil || s.line == nil && !s.isBarred())
}

// widen opens up to n more lines, and returns how many.
func (b *backlog) widen(n int) (opened int) {
	for ; opened < n && b.jobs.len() > 0 && b.lines.len+b.barred.len < b.d.actors.order.len; opened++ {
		if b.lines.len >= b.maxLines() {
			if b.movable == 0 {
				break
			}
			b.movable--
		}
		among := choices
		if b.isWide() { // A sweep must reach every pool in turn.
			among = 1
		}
		a := b.d.pick(among, b.mayJoin)
		if a == nil {
			break
		}
		b.join(a)
	}
	return opened
}

// tick handles the passing of time.
func (b *backlog) tick() {
	now := b.d.now
	b.due = time.Time{}
	b.answerCalls(true)
	for j := b.ahead.first(); j != nil && !now.Before(j.recallAt); j = b.ahead.first() {
		if j.inAhead.remove(); now.Sub(j.began) < recallFor {
			b.recallLater(j)
		}
		b.d.order(Order{Act: Recall, Job: j, Actor: j.actor.id})
	}
	for s := range b.allTargets.all() {
		s.tick()
	}
	if b.jobs.len() > 0 {
		b.hurry()
	}
	if !b.sweepAt.IsZero() && !now.Before(b.sweepAt) {
		b.sweep()
	}
	if b.jobs.len() == 0 && !b.lingers() {
		if b.leaveAll(); now.Sub(b.usedAt) >= lingerFor && b.ahead.len == 0 {
			delete(b.d.backlogs, b.key)
			b.inAll.remove()
			return
		}
	}
	b.settle()
}

// recallLater has j recalled unless it ends soon.
func (b *backlog) recallLater(j *Job) {
	j.recallAt = b.d.now.Add(recallAfter)
	b.ahead.pushBack(&j.inAhead, j)
	b.wakeAt(j.recallAt)
}

// hurry stops waiting for pools that are slow to answer.
func (b *backlog) hurry() {
	late := b.d.now.Add(-hurryAfter)
	if b.count(); b.waits {
		b.announce(b.jobs.len(), late)
		return
	}
	for j := b.untold.first(); j != nil && !j.Since.After(late); j = b.untold.first() {
		if !b.usePlain(j) {
			b.widen(MaxLines - b.lines.len)
			break
		}
	}
	// A pool that has counted jobs and called for only some of them sends no further Status.
	if j := b.jobs.first(); j != nil && !j.Since.After(late) && b.counted > b.unheard {
		b.waits, b.d.waitedAt = true, b.d.now
	}
}

// sweep begins to look for a free worker at the pools where b has no line. The answers lead to more; see Receive.
func (b *backlog) sweep() {
	now, j := b.d.now, b.jobs.first()
	if b.sweepAt = (time.Time{}); j != nil && b.waits && now.Sub(j.Since) >= minSweepWait {
		b.sweptAt, b.movable, b.sweepAt = now, movedLines, now.Add(sweepEvery)
		b.wakeAnother()
		b.widen(1)
	}
}

// wakeAnother lets one pool that has a modest line start a sleeping worker, if too few are being started. It also does
// so from time to time, because pools do not tell when such a worker has gone to another caller.
func (b *backlog) wakeAnother() {
	if b.soon >= b.jobs.len() && b.d.now.Sub(b.wokeAt) < wakeEvery {
		return
	}
	for l := range b.lines.all() {
		if s := l.target; l.modest && !l.IsOld && !s.soon && s.told.Busy < s.told.Of {
			l.modest = false
			s.setSoon(true)
			l.send()
			return
		}
	}
}

// isWide reports whether b has swept lately.
func (b *backlog) isWide() bool { return b.d.now.Sub(b.sweptAt) < lingerFor }

// usePlain gives j to a plain actor, and reports false if there is none.
func (b *backlog) usePlain(j *Job) bool {
	var a *actor
	if b.d.actors.plain > 0 {
		a = b.d.pick(choices, func(a *actor) bool { return a.kind == plain && j.mayUse(a) })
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
	case b.stream.hasPass() && b.jobs.len()+b.lines.len > 0:
		after = passTime / 2
	case b.untold.len()+b.called.len > 0:
		after = hurryAfter
	case b.jobs.len()+b.lines.len > 0:
		after = sweepEvery
	}
	if b.jobs.len() > 0 && b.waits && b.sweepAt.IsZero() {
		b.sweepAt = now.Add(sweepEvery)
	}
	b.wakeAt(now.Add(after))
	if j := b.ahead.first(); j != nil {
		b.wakeAt(j.recallAt)
	}
	if !b.sweepAt.IsZero() {
		b.wakeAt(b.sweepAt)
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
