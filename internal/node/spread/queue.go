package spread

import (
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Limits of a line.
const (
	// hold is how long a worker is held for a caller that was called. The caller may be frozen.
	hold = time.Second
	// short is how long jobs take, on average, for which it is not worth to hold a worker. Their
	// callers are called before a worker is free.
	short = 50 * time.Millisecond
	// memory is over how many jobs that average goes, more or less.
	memory = 16
)

// part is how much the place of a caller in one line counts. It can be divided by 1 to MaxLines.
const part = 720720

// A Queue holds what waits for the workers of one pool: jobs that have come, and callers that wait
// with theirs. Those that have waited longest are first, unless the Policy says otherwise. The zero Queue
// is ready for use.
type Queue struct {
	Policy Policy // It must not change once the queue is in use.

	owners owners
	places []place
	took   time.Duration // How long jobs take, on average; 0: not known.
}

// A Caller is who has a job.
type Caller struct {
	ID    identity.UUID
	Owner string // Several callers may have the same owner, see [Policy].
}

// A place is that of a job or, if lines is not 0, of a caller in line.
type place struct {
	id     uint64
	since  time.Time // When it began to wait, perhaps elsewhere.
	caller Caller
	lines  int       // In how many lines the caller stands.
	called time.Time // When the caller was called; zero: not yet.
	late   bool      // That was too long ago: no worker is held any more.
	comes  bool      // The next job of the caller is the one that waits for this place.
	early  bool      // The job may be one that was called, but no caller has answered yet.
	due    bool      // The job was called, so it is next.
}

// Add adds a job that has come. If its caller was called, the job gets that place, and line is the id
// that the place had; otherwise line is 0.
//
// A caller may have several jobs, in one line or in different ones, and jobs do not say to which
// place they belong. So the caller says at the place that a job comes, and any of its jobs may have
// the place. What it says there may arrive after the job, which then waits for it.
func (q *Queue) Add(now time.Time, id uint64, caller Caller) (line uint64) {
	for i := range q.places {
		if p := &q.places[i]; p.comes && !p.called.IsZero() && p.caller == caller {
			line = p.id
			*p = place{id: id, since: p.since, caller: p.caller, due: true}
			return line
		}
	}
	early := 0
	for _, p := range q.places {
		if p.early && p.caller == caller {
			early++
		}
	}
	q.insert(place{id: id, since: now, caller: caller, early: q.called(caller) > early})
	return 0
}

// Comes says that the caller in line sends its job now. taken reports whether the job is here
// already, and has got the place.
func (q *Queue) Comes(id uint64) (taken bool) {
	i := q.index(id)
	if i < 0 {
		return false
	}
	p := &q.places[i]
	p.comes = true
	for k, job := range q.places {
		if job.early && job.caller == p.caller {
			*p = place{id: job.id, since: p.since, caller: p.caller, due: true}
			q.places = slices.Delete(q.places, k, k+1)
			return true
		}
	}
	return false
}

// called returns how many workers are held for a caller that has not answered yet.
func (q *Queue) called(caller Caller) (n int) {
	for _, p := range q.places {
		if p.caller == caller && !p.called.IsZero() && !p.comes && !p.late {
			n++
		}
	}
	return n
}

// Join adds a caller in line.
func (q *Queue) Join(now time.Time, id uint64, caller Caller, a Ask) {
	q.insert(place{
		id: id, since: now.Add(-max(0, a.Waited)), caller: caller, lines: min(max(1, a.Lines), MaxLines), comes: a.Single,
	})
}

// insert adds p behind all that have waited for as long, or longer.
func (q *Queue) insert(p place) {
	i, _ := slices.BinarySearchFunc(q.places, p.since, func(p place, since time.Time) int {
		if p.since.After(since) {
			return 1
		}
		return -1
	})
	q.places = slices.Insert(q.places, i, p)
	q.arrive(p.caller.Owner)
}

// Remove removes a job or caller, and reports whether it was there.
func (q *Queue) Remove(id uint64) bool {
	i := q.index(id)
	if i >= 0 {
		q.places = slices.Delete(q.places, i, i+1)
	}
	return i >= 0
}

func (q *Queue) index(id uint64) int {
	return slices.IndexFunc(q.places, func(p place) bool { return p.id == id })
}

// Clear removes all, and returns their ids.
func (q *Queue) Clear() (ids []uint64) {
	for _, p := range q.places {
		ids = append(ids, p.id)
	}
	q.places = nil
	return ids
}

// Next returns what to do next if so many workers are free: give one of them to a job, which leaves
// the queue, or call a caller. ahead is how many may be called before a worker is free, if jobs are
// short. ok is false if there is nothing to do.
func (q *Queue) Next(now time.Time, free, ahead int) (id uint64, call, ok bool) {
	if i := slices.IndexFunc(q.places, func(p place) bool { return p.due && q.hasRoom(q.owners.running(p.caller.Owner)) }); i >= 0 && free > 0 {
		return q.start(i), false, true
	}
	held, here := 0, 0 // Callers that were called, and jobs.
	for i := range q.places {
		p := &q.places[i]
		p.late = !p.called.IsZero() && now.Sub(p.called) >= hold
		switch {
		case p.lines == 0:
			here++
		case p.isHeld():
			held++
		}
	}
	calls := free - held
	if q.isShort() {
		calls += ahead - here
	} else {
		free = calls // The other workers are held.
	}
	i := q.first(func(p *place) bool {
		return p.lines == 0 && free > 0 && (!p.early || q.called(p.caller) == 0) || p.lines > 0 && p.called.IsZero() && calls > 0
	})
	switch {
	case i < 0:
		return 0, false, false
	case q.places[i].lines == 0:
		return q.start(i), false, true
	}
	q.places[i].called = now
	return q.places[i].id, true, true
}

// isHeld reports whether a worker is held for p.
func (p *place) isHeld() bool { return !p.called.IsZero() && !p.late }

// Held returns for how many callers a worker is held.
func (q *Queue) Held() (n int) {
	for _, p := range q.places {
		if p.isHeld() {
			n++
		}
	}
	return n
}

// take removes a place, and returns its id.
func (q *Queue) take(i int) (id uint64) {
	id = q.places[i].id
	q.places = slices.Delete(q.places, i, i+1)
	return id
}

// isShort reports whether callers are called before a worker is free. Such a caller would get ahead of
// an owner that comes later, and could take its owner over the limit.
func (q *Queue) isShort() bool {
	return q.took > 0 && q.took < short && !q.ordersByOwner()
}

// Took records how long a job took.
func (q *Queue) Took(d time.Duration) {
	if q.took == 0 {
		q.took = d
	}
	q.took = max(1, q.took+(d-q.took)/memory)
}

// Wake returns when a worker will have been held for too long, or the zero time.
func (q *Queue) Wake() (at time.Time) {
	for _, p := range q.places {
		if end := p.called.Add(hold); !p.called.IsZero() && !p.late && (at.IsZero() || end.Before(at)) {
			at = end
		}
	}
	return at
}

// Refuse removes a job or caller that was just added if more wait than limit, and reports whether it
// has. A caller in several lines counts as a part of a job in each, so all pools together hold
// as many as their limits say. A fair queue leaves the choice to Trim.
func (q *Queue) Refuse(id uint64, limit int) bool {
	i := q.index(id)
	return !q.Policy.Fair && i >= 0 && q.places[i].waits() && q.parts() > int64(limit)*part && q.Remove(id)
}

// Trim removes the last job or caller that waits, if more wait than limit. ok is false if not. A fair
// queue removes the last one of the owner that has the most.
func (q *Queue) Trim(limit int) (id uint64, ok bool) {
	if q.parts() <= int64(limit)*part {
		return 0, false
	}
	if q.Policy.Fair {
		return q.take(q.lastOfLargest()), true
	}
	for i := len(q.places) - 1; ; i-- { // One waits, since parts is not 0.
		if q.places[i].waits() {
			return q.take(i), true
		}
	}
}

// waits reports whether no worker is held for p.
func (p *place) waits() bool { return p.called.IsZero() && !p.early && !p.due }

// Waiting returns how many jobs wait. Of those that wait at their callers, each pool counts its
// part.
func (q *Queue) Waiting() int { return int((q.parts() + part - 1) / part) }

// Share returns the same without rounding, so that the sum over all pools of a name counts each job
// once.
func (q *Queue) Share() float64 { return float64(q.parts()) / part }

func (q *Queue) parts() (parts int64) {
	for _, p := range q.places {
		parts += p.parts()
	}
	return parts
}

// parts returns how much p counts toward the limits of the queue.
func (p *place) parts() int64 {
	if !p.waits() {
		return 0
	}
	return int64(part / max(1, p.lines))
}

// Ahead returns how many are before id; if that is not there, how many there are.
func (q *Queue) Ahead(id uint64) int {
	switch i := q.index(id); {
	case i < 0:
		return len(q.places)
	case q.Policy.Fair:
		return q.aheadInTurns(i)
	default:
		return i
	}
}

// Clone returns an independent copy.
func (q *Queue) Clone() Queue {
	c := *q
	c.places, c.owners.byName, c.owners.ofJob = slices.Clone(q.places), maps.Clone(q.owners.byName), maps.Clone(q.owners.ofJob)
	return c
}
