package spread

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Line is the place of a backlog in the queue of one pool. Its driver keeps a context open for it.
type Line struct {
	// IsOld says that the line goes to [Endpoint], in the name of one job. Its Ask follows from its first Demand, and a
	// Demand with a reply stands for the confirmation.
	IsOld bool
	Data  any

	target *target
	job    *Job // The only job that may take its call, or nil.
	state  lineState
	modest bool // See Demand.

	count, heard int // How many jobs count at the pool, and how many of those the pool has confirmed.

	calls, replied int           // The number of the latest call, and of the latest one that has a reply.
	rival          time.Duration // See Status.
	isEarly        bool          // Status.Early of that call.
	users          int           // Jobs that have taken a call and have not ended.

	replies []Reply // Those that are not sent yet.
	isDirty bool    // The pool needs a new Demand.
	isMuted bool    // As in the latest Demand.

	inLines, inCalled, inLoaded link[Line]
}

type lineState int

const (
	opening lineState = iota // It has no Status yet.
	standing
	leaving // It is open only until the jobs that have taken its calls arrive.
	closed
)

// An End is the way in which the context of a line has ended.
type End int

// The ends.
const (
	Gone       End = iota // The actor has ended, cannot be reached, or has refused for another reason than those below.
	Busy                  // The actor has refused with ErrBusy.
	NoEndpoint            // The actor lacks the endpoint of the line.
	Unfit                 // The actor lacks the endpoint of the jobs.
)

// join opens the line to a. The oldest line gives way if b has too many.
func (b *backlog) join(a *actor) {
	if b.lines.len >= b.maxLines() {
		oldest := b.lines.first()
		b.excused += oldest.heard
		oldest.leave()
	}
	s, first := b.target(a), b.jobs.first()
	l := first.ticket
	if l == nil || l.target != s {
		l = s.open(first, a.kind == old && l == nil && b.counted < b.jobs.len())
	}
	s.adopt(l)
}

// adopt makes l the line by which the backlog waits at the pool of s.
func (s *target) adopt(l *Line) {
	s.line = l
	s.backlog.lines.pushBack(&l.inLines, l)
	s.backlog.open.pushFront(&s.inTurn, s)
}

// open opens a line to the pool of s. If the pool is old, the line is for j, and isTicket says whether j counts there.
func (s *target) open(j *Job, isTicket bool) *Line {
	b := s.backlog
	// A sweep must not wake every sleeping pool for one job.
	l := &Line{IsOld: s.actor.kind == old, target: s, isDirty: true, modest: b.lines.len >= MaxLines && b.soon >= b.jobs.len()}
	if l.IsOld {
		l.job = j
	}
	if isTicket {
		l.setCount(1, 0)
		s.tickets.pushBack(&l.inLines, l)
	}
	b.asking++
	b.d.order(Order{Act: Open, Line: l, Job: j, Actor: s.actor.id})
	return l
}

// Wants returns the endpoints of which the jobs of l need one, as far as they are known.
func (l *Line) Wants() []string { return l.target.backlog.wants }

// Backlog returns the id of the caller in whose name l is opened, unless it is old. All lines of a backlog have the same,
// so that the reports of their pools can be compared.
func (l *Line) Backlog() identity.UUID { return l.target.backlog.id }

// Flush returns the Demand that l must send, if ok is true. The first call returns the argument of its context.
func (d *Dispatcher) Flush(now time.Time, l *Line) (demand Demand, ok bool) {
	if !l.isDirty || l.state == closed {
		return demand, false
	}
	d.now = now
	b := l.target.backlog
	l.isMuted = l.state != leaving && l.target.isStreaming()
	demand = Demand{Jobs: l.count, Replies: l.replies, Muted: l.isMuted, Modest: l.modest || b.jobs.len() == 0, Last: l.state == leaving}
	l.isDirty, l.replies = false, nil
	first := b.jobs.first()
	if l.IsOld {
		first = l.job
	}
	if first != nil {
		demand.Waited = now.Sub(first.Since)
	}
	if l.state == opening && b.jobs.len() == 1 && !l.IsOld && !l.isMuted {
		l.job, demand.Only = first, new(first.Caller.ID)
	}
	return demand, true
}

// Ask returns the Ask of an old line whose first Demand is d.
func (d *Demand) Ask() Ask {
	if d.Jobs > 0 {
		return Ask{Lines: 1, Waited: d.Waited}
	}
	return Ask{Lines: MaxLines, Waited: d.Waited} // The job counts elsewhere, so it weighs as little as it can.
}

// send has the pool get a new Demand. An old pool gets only the confirmation.
func (l *Line) send() {
	if l.isDirty || l.IsOld && len(l.replies) == 0 {
		return
	}
	if l.isDirty = true; l.state != opening {
		l.target.backlog.d.order(Order{Act: Send, Line: l})
	}
}

// Receive handles a Status of l. refusal is its decoded Refusal.
func (d *Dispatcher) Receive(now time.Time, l *Line, status *Status, refusal error) []Order {
	d.begin(now)
	if l.state >= leaving {
		return d.orders
	}
	s, b, isFirst := l.target, l.target.backlog, l.state == opening
	if isFirst {
		l.state = standing
		b.asking--
		if status.Calls == 0 && !l.IsOld {
			l.job = nil // See Demand.Only.
		}
		if l.isDirty && l.job == nil {
			d.order(Order{Act: Send, Line: l})
		}
	}
	s.tell(status)
	s.pass, s.passAt = status.Pass, now
	if status.Full {
		s.setFull(refusal)
	}
	if status.Full && l.count > status.Jobs {
		l.setCount(max(0, status.Jobs), status.Jobs)
		l.send()
	} else {
		l.setCount(l.count, status.Jobs)
	}
	if status.Calls > l.replied {
		l.calls, l.rival, l.isEarly = min(status.Calls, l.replied+maxOpenCalls), status.Rival, status.Early
		b.called.pushBack(&l.inCalled, l)
	} else if b.jobs.len() > 0 {
		b.waits, d.waitedAt = true, now
	}
	b.answerCalls(false)
	s.feed()
	switch {
	case !isFirst:
	case status.Callers < crowd && b.isWide():
		b.widen(sweepFan)
	case status.Callers >= crowd && b.lines.len > MaxLines && l.count == 0 && l.calls == 0 && !status.Full:
		l.leave()
	}
	b.settle()
	return d.orders
}

// answerCalls replies to calls while jobs wait. Jobs that have been offered to pools which have not answered yet are
// kept for those, so that the nearest pool does not get them all, unless isUrgent is set.
func (b *backlog) answerCalls(isUrgent bool) {
	for l := b.called.first(); l != nil && b.jobs.len() > 0; l = b.called.first() {
		if l.count == 0 && b.jobs.len() <= b.unheard && l.job == nil && !isUrgent {
			if l = b.calledWithCount(); l == nil {
				return
			}
		}
		if l.replied++; l.replied >= l.calls {
			l.inCalled.remove()
		}
		switch j := b.jobs.first(); {
		case l.job != nil:
			l.answerFor(l.job)
		case b.d.now.Sub(j.Since) < l.rival:
			l.reply(l.replied, nil)
		default:
			l.reply(l.replied, new(j.Caller.ID))
			l.take(j)
		}
	}
}

// calledWithCount returns a line that has a call and for which a job is meant, or nil.
func (b *backlog) calledWithCount() *Line {
	for l := range b.called.all() {
		if l.count > 0 || l.job != nil {
			return l
		}
	}
	return nil
}

// answerFor answers the call of a line that is only for j. Another line takes over if jobs are left.
func (l *Line) answerFor(j *Job) {
	s, b := l.target, l.target.backlog
	l.isDirty = true // A pool that has called for Demand.Only wants no more messages, so send must order none.
	if j.backlog == b {
		if l.IsOld {
			l.isDirty = false
			l.reply(l.replied, new(j.Caller.ID))
		}
		l.take(j)
	} else {
		b.d.actors.prefer(s.actor)
	}
	l.leave()
	if !s.isStreaming() {
		b.offer(s.actor)
	}
}

func (l *Line) reply(call int, caller *identity.UUID) {
	l.replies = append(l.replies, Reply{call, caller})
	l.send()
}

// take gives j to the pool for its latest call that has a reply.
func (l *Line) take(j *Job) {
	s := l.target
	l.users++
	s.backlog.remove(j, l)
	j.line, j.call = l, l.replied
	s.backlog.d.use(Use, j, s.actor, s, l.isEarly)
}

// release records the end of a job that had taken a call of l. The job may never have reached the pool, which then
// still holds a worker.
func (l *Line) release(call int) {
	if l.users--; l.state == leaving && l.users == 0 {
		l.close()
	} else if l.state != closed {
		l.reply(call, nil)
	}
}

// leave takes l out of its backlog. Its context stays open until the jobs that have taken its calls have arrived.
func (l *Line) leave() {
	if l.state >= leaving {
		return
	}
	s, b := l.target, l.target.backlog
	if l.state == opening {
		b.asking--
	}
	l.setCount(0, 0)
	l.inLines.remove()
	l.inCalled.remove()
	if s.line == l {
		s.line = nil
		s.inTurn.remove()
		if s.pass == 0 {
			s.tell(&Status{})
		}
	}
	if l.state = leaving; l.users == 0 {
		l.close()
	} else {
		l.send()
	}
}

func (l *Line) close() {
	l.state = closed
	l.target.backlog.d.order(Order{Act: Close, Line: l})
}

// Ended handles the end of the context of l. err, which may be nil, is what jobs get if no other actor takes them.
func (d *Dispatcher) Ended(now time.Time, l *Line, end End, err error) []Order {
	d.begin(now)
	s, b, a := l.target, l.target.backlog, l.target.actor
	if end == NoEndpoint {
		d.actors.demote(a, l.IsOld)
	}
	if l.state >= leaving {
		l.state = closed
		return d.orders
	}
	switch count := l.count; {
	case end == NoEndpoint && a.kind == old:
		l.leave()
		b.offer(a)
	case end == NoEndpoint:
		l.leave()
		for ; count > 0 && !b.waits && b.usePlain(b.jobs.first()); count-- {
		}
	case end == Busy && l.IsOld && l != s.line:
		l.leave()
		s.setFull(err)
	case end == Busy && l.IsOld && s.tickets.len > 0: // Another line stands for the backlog there.
		l.leave()
		s.adopt(s.tickets.first())
		s.setFull(err)
	case end == Unfit:
		s.unfit = err
		s.bar(true)
	default:
		if err != nil {
			b.failure, b.failedAt = err, now
		}
		s.bar(false)
		b.widen(1)
	}
	l.state = closed
	b.settle()
	return d.orders
}
