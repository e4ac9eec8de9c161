package spread

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Timing of a queue.
const (
	// holdTimeout limits how long a worker is held for a caller that was called, because the caller may be
	// frozen.
	holdTimeout = time.Second
	// shortJob is the average job duration below which holding a worker costs too much. Callers are then called
	// before a worker is free.
	shortJob = 50 * time.Millisecond
	// averageWindow is roughly the number of jobs that the moving average of durations covers.
	averageWindow = 16
)

// fullWeight is the weight of a job that waits in this queue only. A caller in n queues weighs fullWeight/n in
// each. The value is divisible by all numbers from 1 to MaxLines, so sums are exact.
const fullWeight = 720720

// A Queue holds what waits for the workers of one pool: jobs that have arrived, and callers that keep their job
// until they are called. The longest wait is served first, unless the Policy says otherwise. The zero Queue is
// ready for use.
type Queue struct {
	Policy Policy // Once the queue is in use, only SetPolicy may change it.

	owners owners
	places []place       // Sorted by since.
	took   time.Duration // How long jobs take, on average; 0: not known.
}

// A Caller identifies the sender of a job.
type Caller struct {
	ID    identity.UUID
	Owner string // Several callers may have the same owner, see [Policy].
}

// A place is an entry of a Queue: a job that has arrived or, if lines is not 0, a waiting caller.
type place struct {
	id        uint64
	since     time.Time // When it began to wait, perhaps elsewhere.
	caller    Caller
	lines     int       // In how many queues the caller waits.
	called    time.Time // When the caller was called; zero: not yet.
	late      bool      // The call is older than holdTimeout, so no worker is held any more.
	confirmed bool      // The caller has confirmed the call, so its next job takes this place.
	early     bool      // The job may belong to a call that its caller has not confirmed yet.
	due       bool      // The job has taken the place of its called caller, so it runs next.
}

// Add adds a job that has arrived. If its caller was called, the job takes the caller's place, and line is the
// id that the place had; otherwise line is 0.
//
// A caller may have several jobs, in one queue or in different ones, and a job does not name its place. So the
// caller confirms at the place that it sends a job (see Confirm), and any of its jobs may take that place. The
// confirmation may arrive after the job, which then waits for it.
func (q *Queue) Add(now time.Time, id uint64, caller Caller) (line uint64) {
	for i := range q.places {
		if p := &q.places[i]; p.confirmed && !p.called.IsZero() && p.caller == caller {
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

// Confirm records that the caller at place id is sending its job. taken reports whether the job had arrived
// already and has now taken the place.
func (q *Queue) Confirm(id uint64) (taken bool) {
	i := q.index(id)
	if i < 0 {
		return false
	}
	p := &q.places[i]
	p.confirmed = true
	for k, job := range q.places {
		if job.early && job.caller == p.caller {
			*p = place{id: job.id, since: p.since, caller: p.caller, due: true}
			q.places = slices.Delete(q.places, k, k+1)
			return true
		}
	}
	return false
}

// called returns how many workers are held for calls that caller has not confirmed yet.
func (q *Queue) called(caller Caller) (n int) {
	for _, p := range q.places {
		if p.caller == caller && !p.called.IsZero() && !p.confirmed && !p.late {
			n++
		}
	}
	return n
}

// Join adds a waiting caller. The time that it has waited elsewhere counts for its position.
func (q *Queue) Join(now time.Time, id uint64, caller Caller, a Ask) {
	q.insert(place{
		id: id, since: now.Add(-max(0, a.Waited)), caller: caller, lines: min(max(1, a.Lines), MaxLines), confirmed: a.Single,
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

// Clear removes all jobs and callers, and returns their ids.
func (q *Queue) Clear() (ids []uint64) {
	for _, p := range q.places {
		ids = append(ids, p.id)
	}
	q.places = nil
	return ids
}

// Next returns what the pool does next, given the number of free workers. If call is false, the job id gets a
// worker and leaves the queue; otherwise the pool calls the caller id. ahead is how many callers may be called
// before a worker is free, if jobs are short. ok is false if there is nothing to do.
func (q *Queue) Next(now time.Time, free, ahead int) (id uint64, call, ok bool) {
	if i := slices.IndexFunc(q.places, func(p place) bool { return p.due && q.hasRoom(q.owners.running(p.caller.Owner)) }); i >= 0 && free > 0 {
		return q.start(i), false, true
	}
	held, here := 0, 0 // Callers for which a worker is held, and jobs that have arrived.
	for i := range q.places {
		p := &q.places[i]
		p.late = !p.called.IsZero() && now.Sub(p.called) >= holdTimeout
		switch {
		case p.lines == 0:
			here++
		case p.isHeld():
			held++
		}
	}
	calls := free - held // How many more callers may be called.
	if q.isShort() {
		calls += ahead - here
	} else {
		free = calls // The other workers are held.
	}
	// A job needs a free worker, and an early one also waits for the confirmation. A caller is called only
	// once.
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

// isShort reports whether jobs are so short that callers are called before a worker is free. That is never done
// if owners matter: such a caller would get ahead of an owner that arrives later, and could take its own owner
// over the limit.
func (q *Queue) isShort() bool {
	return q.took > 0 && q.took < shortJob && !q.ordersByOwner()
}

// Pass returns [Place].Pass for a pool that runs capacity jobs at once, and calls that many more ahead of time.
func (q *Queue) Pass(capacity, ahead int) int {
	if !q.isShort() || ahead == 0 || q.Waiting() > 2*ahead {
		return 0
	}
	return capacity + ahead
}

// Took adds the duration of a job to the moving average.
func (q *Queue) Took(d time.Duration) {
	if q.took == 0 {
		q.took = d
	}
	q.took = max(1, q.took+(d-q.took)/averageWindow)
}

// Wake returns when the next hold of a worker times out, or the zero time if no worker is held.
func (q *Queue) Wake() (at time.Time) {
	for _, p := range q.places {
		if end := p.called.Add(holdTimeout); !p.called.IsZero() && !p.late && (at.IsZero() || end.Before(at)) {
			at = end
		}
	}
	return at
}

// Refuse removes a job or caller that was just added if more than limit jobs now wait, and reports whether it
// removed one. A caller in several queues counts as a fraction of a job in each, so all pools together hold as
// many jobs as the sum of their limits. A fair queue leaves the choice to Trim.
func (q *Queue) Refuse(id uint64, limit int) bool {
	i := q.index(id)
	return !q.Policy.Fair && i >= 0 && q.places[i].waits() && q.weight() > int64(limit)*fullWeight && q.Remove(id)
}

// Trim removes the last waiting job or caller if more than limit jobs wait; otherwise ok is false. A fair queue
// removes the last one of the owner that has the most jobs.
func (q *Queue) Trim(limit int) (id uint64, ok bool) {
	if q.weight() <= int64(limit)*fullWeight {
		return 0, false
	}
	if q.Policy.Fair {
		return q.take(q.lastOfLargest()), true
	}
	for i := len(q.places) - 1; ; i-- { // The loop ends: the weight is not 0, so some place waits.
		if q.places[i].waits() {
			return q.take(i), true
		}
	}
}

// waits reports whether no worker is held for p.
func (p *place) waits() bool { return p.called.IsZero() && !p.early && !p.due }

// Waiting returns how many jobs wait, rounded up. A caller in n queues counts as 1/n of a job.
func (q *Queue) Waiting() int { return int((q.weight() + fullWeight - 1) / fullWeight) }

// Len returns how many jobs and callers the queue has, including those for which a worker is held.
func (q *Queue) Len() int { return len(q.places) }

// Demand is like Waiting, but also counts the jobs and callers for which a worker is held.
func (q *Queue) Demand() int {
	var weight int64
	for _, p := range q.places {
		if p.waits() {
			weight += p.weight()
		} else {
			weight += fullWeight
		}
	}
	return int((weight + fullWeight - 1) / fullWeight)
}

// Share is Waiting without rounding, so that the sum over all pools of a name counts each job once.
func (q *Queue) Share() float64 { return float64(q.weight()) / fullWeight }

// weight returns the total weight of the waiting places.
func (q *Queue) weight() (weight int64) {
	for _, p := range q.places {
		weight += p.weight()
	}
	return weight
}

// weight returns how much p counts toward the limits of the queue; see fullWeight.
func (p *place) weight() int64 {
	if !p.waits() {
		return 0
	}
	return int64(fullWeight / max(1, p.lines))
}

// Ahead returns how many places are served before id. For an unknown id, it returns the number of places.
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
