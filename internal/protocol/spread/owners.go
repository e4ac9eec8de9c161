package spread

import "cmp"

// A Policy says how the owners of jobs share one pool. With the zero Policy, owners make no difference.
type Policy struct {
	// Fair lets owners take turns. A free worker goes to the waiting owner that has the fewest workers,
	// and of several, to the one that has waited longest for its turn.
	Fair bool
	// Workers is how many jobs of one owner may run at once; 0: any number.
	Workers int
	// Queue is how many jobs of one owner may wait; 0: any number; negative: none.
	Queue int
}

// manyOwners is the number of owners beyond which a position in a fair queue is only estimated.
const manyOwners = 64

// owners is what a Queue knows of the owners that have jobs.
type owners struct {
	byName map[string]*owner
	idle   *owner            // The latest owner that had no job left. It often comes back at once, so it is kept.
	ofJob  map[uint64]*owner // The owners of the jobs that run, if the Policy orders by owner.
	clock  uint64            // A counter that numbers the turns.

	// A fair queue has in turns the owners that can use a worker, and in largest those whose jobs have weight.
	turns   heap[owner, nextTurn]
	largest heap[owner, mostJobs]
	// A queue that only limits the workers of owners has them in oldest and newest instead.
	oldest heap[owner, oldestJob]
	newest heap[owner, newestJob]
}

// An owner is the state of one owner of jobs. It may change only between unrank and rank.
type owner struct {
	lane // Used if the Policy orders by owner.

	name    string
	total   totals
	running int // How many of its jobs have a worker.
	// turn is the value of the clock when the owner arrived, or when one of its jobs last began or ended. Among
	// owners with equally many workers, the lowest turn is next.
	turn uint64

	inTurns, inLargest, inOldest, inNewest int // Its positions in the heaps.
}

// workers counts the workers that run jobs of o or are held for it.
func (o *owner) workers() int { return o.running + o.total.held }

type nextTurn struct{}

func (nextTurn) position(o *owner) *int { return &o.inTurns }
func (nextTurn) before(a, b *owner) bool {
	return cmp.Or(cmp.Compare(a.workers(), b.workers()), cmp.Compare(a.turn, b.turn)) < 0
}

type mostJobs struct{}

func (mostJobs) position(o *owner) *int { return &o.inLargest }
func (mostJobs) before(a, b *owner) bool {
	more := a.total.weight - b.total.weight + int64(a.workers()-b.workers())
	return more > 0 || more == 0 && newestJob{}.before(a, b)
}

type oldestJob struct{}

func (oldestJob) position(o *owner) *int  { return &o.inOldest }
func (oldestJob) before(a, b *owner) bool { return oldestItem{}.before(a.first(), b.first()) }

type newestJob struct{}

func (newestJob) position(o *owner) *int { return &o.inNewest }
func (newestJob) before(a, b *owner) bool {
	return newestItem{}.before(a.counted.first(), b.counted.first())
}

// get returns the owner of that name. A new owner comes last, so leaving and coming back gains nothing.
func (all *owners) get(name string) *owner {
	o := all.byName[name]
	if o == nil {
		if all.byName == nil {
			all.byName, all.ofJob = make(map[string]*owner), make(map[uint64]*owner)
		}
		all.clock++
		o = &owner{name: name, turn: all.clock}
		all.byName[name] = o
	}
	return o
}

// release forgets an owner that has no jobs, once another one has none either.
func (all *owners) release(o *owner) {
	isIdle := func(o *owner) bool { return o != nil && o.running == 0 && o.total.items == 0 }
	if o == all.idle || !isIdle(o) {
		return
	}
	if isIdle(all.idle) {
		delete(all.byName, all.idle.name)
	}
	all.idle = o
}

// first returns the owner that is served next, or nil if none can be or the policy does not order by owner.
func (all *owners) first(policy Policy) *owner {
	if policy.Fair {
		return all.turns.first()
	}
	return all.oldest.first()
}

// last returns the owner that loses a job if too many wait, or nil.
func (all *owners) last(policy Policy) *owner {
	if policy.Fair {
		return all.largest.first()
	}
	return all.newest.first()
}

// unrank takes o out of the heaps.
func (all *owners) unrank(o *owner) {
	all.turns.remove(o)
	all.largest.remove(o)
	all.oldest.remove(o)
	all.newest.remove(o)
}

// rank puts o into the heaps in which it belongs.
func (q *Queue) rank(o *owner) {
	if o.first() != nil && q.hasRoom(o.workers()) {
		if q.Policy.Fair {
			q.owners.turns.add(o)
		} else {
			q.owners.oldest.add(o)
		}
	}
	if o.counted.len() > 0 {
		if q.Policy.Fair {
			q.owners.largest.add(o)
		} else {
			q.owners.newest.add(o)
		}
	}
}

// requeue moves an owner behind all others, and adds more to its number of running jobs.
func (q *Queue) requeue(o *owner, more int) {
	q.owners.unrank(o)
	q.owners.clock++
	o.running, o.turn = o.running+more, q.owners.clock
	q.rank(o)
}

// SetPolicy changes the Policy. Jobs that began under a Policy that ignored owners do not count for their owners.
func (q *Queue) SetPolicy(policy Policy) {
	var moved []*item
	for _, it := range q.items {
		if !it.isPending() { // The others are in no lane.
			q.unlink(it)
			moved = append(moved, it)
		}
	}
	q.Policy = policy
	for _, it := range moved {
		q.link(it)
	}
}

// ordersByOwner reports whether the next job depends on its owner.
func (q *Queue) ordersByOwner() bool { return q.Policy.Fair || q.Policy.Workers > 0 }

// hasRoom reports whether an owner that has this number of workers may get another one.
func (q *Queue) hasRoom(workers int) bool { return q.Policy.Workers == 0 || workers < q.Policy.Workers }

// start removes the item of a job that gets a worker, and returns its id.
func (q *Queue) start(it *item) (id uint64) {
	if q.ordersByOwner() {
		q.owners.ofJob[it.id] = it.owner
		q.requeue(it.owner, 1)
	}
	q.remove(it)
	q.declines = 0
	return it.id
}

// Ended records that a job has ended. It does nothing unless Next has given the job a worker.
func (q *Queue) Ended(id uint64) {
	if o := q.owners.ofJob[id]; o != nil {
		delete(q.owners.ofJob, id)
		q.requeue(o, -1)
		q.owners.release(o)
	}
}

// aheadInTurns implements Ahead for owners that alternate.
func (q *Queue) aheadInTurns(it *item) int64 {
	own := it.owner
	ahead, rounds := own.total.size-int64(it.size()), max(0, own.total.size-1)
	if others := int64(len(q.owners.byName) - 1); others > manyOwners {
		return ahead + min(q.total.size-own.total.size, (rounds+1)*others)
	}
	// Each other owner gets one turn for each earlier job of this owner, and one more if it is served first.
	for _, other := range q.owners.byName {
		if other == own {
			continue
		}
		if other.workers() == 0 && other.turn < own.turn {
			ahead += min(other.total.size, rounds+1)
		} else {
			ahead += min(other.total.size, rounds)
		}
	}
	return ahead
}

// RefuseOwner refuses what was just added to the item id if its owner has more waiting jobs than the Policy allows, and
// reports whether it has; see [Queue.Refuse].
func (q *Queue) RefuseOwner(id uint64) bool {
	it := q.items[id]
	return it != nil && q.Policy.Queue != 0 && q.refuseNew(it, it.owner.total.weight-int64(max(0, q.Policy.Queue)))
}
