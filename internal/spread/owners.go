package spread

import (
	"cmp"
	"maps"
)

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

// owners is what a Queue knows of the owners that have jobs. It stays empty unless the Policy needs it.
type owners struct {
	byName map[string]owner
	ofJob  map[uint64]string // The owners of the jobs that run.
	clock  uint64            // A counter that numbers the turns.
}

// An owner is the state of one owner of jobs.
type owner struct {
	running int // How many of its jobs have a worker.
	// turn is the value of the clock when the owner arrived, or when one of its jobs last began or ended. Among
	// owners with equally many workers, the lowest turn is next.
	turn uint64
}

// running returns how many jobs of an owner run.
func (o *owners) running(name string) int { return o.byName[name].running }

// requeue moves an owner behind all others, and adds more to its number of running jobs.
func (o *owners) requeue(name string, more int) {
	o.clock++
	o.byName[name] = owner{o.running(name) + more, o.clock}
}

// SetPolicy changes the Policy. Jobs that began under a Policy that ignored owners do not count for their owners.
func (q *Queue) SetPolicy(policy Policy) {
	q.Policy = policy
	for _, p := range q.places {
		q.arrive(p.caller.Owner)
	}
}

// ordersByOwner reports whether the next job depends on its owner.
func (q *Queue) ordersByOwner() bool { return q.Policy.Fair || q.Policy.Workers > 0 }

// hasRoom reports whether an owner that has this number of workers may get another one.
func (q *Queue) hasRoom(workers int) bool { return q.Policy.Workers == 0 || workers < q.Policy.Workers }

// arrive records that an owner has a place in the queue. If the owner is new, arrive also forgets the owners
// without jobs. A new owner comes last, so leaving and coming back gains nothing.
func (q *Queue) arrive(name string) {
	o := &q.owners
	if _, isKnown := o.byName[name]; isKnown || !q.ordersByOwner() {
		return
	}
	if o.byName == nil {
		o.byName, o.ofJob = make(map[string]owner), make(map[uint64]string)
	}
	waits := make(map[string]bool)
	for _, p := range q.places {
		waits[p.caller.Owner] = true
	}
	maps.DeleteFunc(o.byName, func(name string, old owner) bool { return old.running == 0 && !waits[name] })
	o.requeue(name, 0)
}

// start removes the place of a job that gets a worker, and returns its id.
func (q *Queue) start(i int) (id uint64) {
	if p := q.places[i]; q.ordersByOwner() {
		q.owners.ofJob[p.id] = p.caller.Owner
		q.owners.requeue(p.caller.Owner, 1)
	}
	return q.take(i)
}

// Ended records that a job has ended. It does nothing unless Next has given the job a worker.
func (q *Queue) Ended(id uint64) {
	if name, ok := q.owners.ofJob[id]; ok {
		delete(q.owners.ofJob, id)
		q.owners.requeue(name, -1)
	}
}

// ranking returns two functions. workers counts the workers that run jobs of an owner or are held for it.
// compare is negative if owner a is served before owner b.
func (q *Queue) ranking() (workers func(name string) int, compare func(a, b string) int) {
	held := make(map[string]int)
	for _, p := range q.places {
		if p.isHeld() {
			held[p.caller.Owner]++
		}
	}
	workers = func(name string) int { return q.owners.running(name) + held[name] }
	return workers, func(a, b string) int {
		return cmp.Or(cmp.Compare(workers(a), workers(b)), cmp.Compare(q.owners.byName[a].turn, q.owners.byName[b].turn))
	}
}

// first returns the index of the place that the Policy serves next among those that isReady accepts, or -1.
func (q *Queue) first(isReady func(*place) bool) int {
	if !q.ordersByOwner() {
		for i := range q.places {
			if isReady(&q.places[i]) {
				return i
			}
		}
		return -1
	}
	workers, compare := q.ranking()
	best := -1
	for i := range q.places {
		p := &q.places[i]
		if isReady(p) && q.hasRoom(workers(p.caller.Owner)) && (best < 0 || q.Policy.Fair && compare(p.caller.Owner, q.places[best].caller.Owner) < 0) {
			best = i
		}
	}
	return best
}

// aheadInTurns returns how many places come before the one at index i, if owners alternate.
func (q *Queue) aheadInTurns(i int) (ahead int) {
	name := q.places[i].caller.Owner
	others := make(map[string]int)
	for k, p := range q.places {
		if p.caller.Owner != name {
			others[p.caller.Owner]++
		} else if k < i {
			ahead++
		}
	}
	workers, _ := q.ranking()
	// Each other owner gets one turn for each earlier place of this owner, and one more if it is served first.
	rounds := ahead
	for other, places := range others {
		if workers(other) == 0 && q.owners.byName[other].turn < q.owners.byName[name].turn {
			ahead += min(places, rounds+1)
		} else {
			ahead += min(places, rounds)
		}
	}
	return ahead
}

// weightByOwner returns the total weight of the waiting places of each owner.
func (q *Queue) weightByOwner() map[string]int64 {
	weight := make(map[string]int64)
	for _, p := range q.places {
		weight[p.caller.Owner] += p.weight()
	}
	return weight
}

// lastOfLargest returns the index of the last waiting place of the owner with the most jobs, running or
// waiting. Some place must wait.
func (q *Queue) lastOfLargest() (last int) {
	workers, _ := q.ranking()
	weight, most := q.weightByOwner(), int64(0)
	for i, p := range q.places {
		if n := weight[p.caller.Owner] + int64(workers(p.caller.Owner))*fullWeight; p.waits() && n >= most {
			last, most = i, n
		}
	}
	return last
}

// RefuseOwner removes a job or caller that was just added if its owner now has more waiting jobs than the
// Policy allows. It reports whether it removed one. Callers in several queues count as they do for Refuse.
func (q *Queue) RefuseOwner(id uint64) bool {
	if q.Policy.Queue == 0 {
		return false
	}
	i := q.index(id)
	return i >= 0 && q.places[i].waits() && q.weightByOwner()[q.places[i].caller.Owner] > int64(max(0, q.Policy.Queue))*fullWeight && q.Remove(id)
}
