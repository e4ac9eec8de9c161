package lend

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
)

// This file is pure. It finds lenders and cycles in what the nodes say about their waiting jobs.

// A site names a pool. Unlike the id of its actor, it outlasts a reload.
type site struct {
	Name string
	Node identity.NodeID
}

func siteOf(actor identity.ActorID) site { return site{actor.Name, actor.Node} }

// hostSite names all keys that host has started. After a reload, old keys take no room from the new host.
func hostSite(host identity.ActorID) site { return site{host.UUID.String(), host.Node} }

// A poolView describes a pool in which jobs wait for other work. Nodes send it to each other.
type poolView struct {
	Site site
	Room Room
	Jobs []*jobView // Only those that wait.
}

// A jobView describes a job that waits.
type jobView struct {
	Job   Job
	Waits []*waitView

	pool    *poolView
	isStuck bool
}

// A waitView describes a [Wait].
type waitView struct {
	Work     Work
	At       site // Where the work was sent, or zero.
	HasBegun bool // If false, it may still have begun: a function does not say so.

	job     *jobView
	targets []site // The pools that could do the work; nil if they are not known.
}

// needsEntity reports whether the work is for an entity that has not been found or started yet.
func (w *waitView) needsEntity() bool { return lease.IsEntity(w.Work.Actor) && w.At == site{} }

// A graph says which jobs wait for which.
type graph struct {
	pools   map[site]*poolView
	waits   []*waitView
	waiters map[identity.UUID]*jobView // By the id of the work for which they wait.
	doers   map[identity.UUID]*jobView // By the id of the work that they do.

	ignoresPolls bool
}

func newGraph() *graph {
	return &graph{pools: map[site]*poolView{}, waiters: map[identity.UUID]*jobView{}, doers: map[identity.UUID]*jobView{}}
}

// add adds pools with their waiting jobs to g, and sets the back pointers, which nodes do not send. The pool of an
// entity, an actor that is started for one key, is also counted at the host that starts it, which has room for only so
// many entities.
func (g *graph) add(pools []*poolView) {
	for _, p := range pools {
		g.pools[p.Site] = p
		// Keys is the host's limit on entities, and is set only for the pool of an entity.
		if p.Room.Keys > 0 {
			g.addKey(p)
		}
		for _, j := range p.Jobs {
			j.pool = p
			// Caller is the id of the work that j does, under which other jobs wait for j.
			g.doers[j.Job.Caller] = j
			for _, w := range j.Waits {
				w.job = j
				g.waiters[w.Work.ID] = j
				g.waits = append(g.waits, w)
			}
		}
	}
}

// addKey counts the pool of an entity at its host. An entity is an actor that the host starts for one key, and a host
// has room for only Room.Keys of them. This reveals the deadlock in which a new entity cannot start because all
// existing ones wait.
//
// The host is modeled as a full pool with one running job for each entity that it may have. It thus blocks work only if
// that many jobs are listed as waiting. An entity's jobs are listed only if all of them wait; otherwise the entity
// still makes progress.
func (g *graph) addKey(key *poolView) {
	s := hostSite(key.Room.Host)
	if g.pools[s] == nil {
		g.pools[s] = &poolView{Site: s, Room: Room{Running: key.Room.Keys, IsFull: true}}
	}
	// Jobs has only the running jobs that wait for other work.
	if key.Room.Running == len(key.Jobs) {
		g.pools[s].Jobs = append(g.pools[s].Jobs, key.Jobs...)
	}
}

// chain returns the job of w, the one that waits for that job, and so on.
//
// The length is bounded by the number of waits, so that a cycle cannot cause an endless loop. Job.Caller is the id of
// the work that a job does, and g.waiters maps that id to the job that awaits it.
func (g *graph) chain(w *waitView) (jobs []*jobView) {
	for j := w.job; j != nil && len(jobs) <= len(g.waits); j = g.waiters[j.Job.Caller] {
		jobs = append(jobs, j)
	}
	return jobs
}

// lender returns the nearest job that waits for the work of w, directly or through other jobs, and runs in the pool
// which that work needs. The work can borrow that job's place. lender returns nil if there is no such job.
func (g *graph) lender(w *waitView) *jobView {
	for _, j := range g.chain(w) {
		if j.Job.Actor.Name == w.Work.Actor {
			return j
		}
	}
	return nil
}

// blockers returns the jobs that hold up w, the wait of a job for work that it asked for. They are all waiting too, and
// one of them must end before w can. The result is nil if w may end by itself.
//
// If the job that does the work is itself waiting, that job is the blocker. Other started work makes progress. Work
// that needs a worker is blocked only if every pool that could do it is full, and all jobs there wait. A pool that is
// missing from g has no known waiting job.
func (g *graph) blockers(w *waitView) (jobs []*jobView) {
	// ignoresPolls is set when only failing some work could break a deadlock. A job that merely polls does not justify
	// that, because it may stop at any time.
	if w.Work.IsPolled && g.ignoresPolls {
		return nil
	}
	if j := g.doers[w.Work.ID]; j != nil {
		return []*jobView{j}
	}
	if w.HasBegun {
		return nil
	}
	for _, s := range w.targets {
		p := g.pools[s]
		if p == nil || !p.Room.IsFull || p.Room.Running != len(p.Jobs) {
			return nil
		}
		jobs = append(jobs, p.Jobs...)
	}
	return jobs
}

// isStuck reports whether w waits only for stuck jobs.
func (g *graph) isStuck(w *waitView) bool {
	jobs := g.blockers(w)
	return len(jobs) > 0 && !slices.ContainsFunc(jobs, func(j *jobView) bool { return !j.isStuck })
}

// markStuck marks the jobs that can never end. It first marks all waiting jobs, and then unmarks those without a stuck
// wait until nothing changes. A wait is stuck if it is blocked only by marked jobs.
func (g *graph) markStuck() {
	for _, w := range g.waits {
		w.job.isStuck = true
	}
	for hasChanged := true; hasChanged; {
		hasChanged = false
		for _, p := range g.pools {
			for _, j := range p.Jobs {
				if j.isStuck && !slices.ContainsFunc(j.Waits, g.isStuck) {
					j.isStuck, hasChanged = false, true
				}
			}
		}
	}
}

// A deadlock is a cycle of waiting jobs, with the wait at which it is to be broken.
type deadlock struct {
	wait   *waitView
	depth  int
	lender *jobView   // A job of a pool that has a further worker for the work. If nil, the work must be refused.
	cycle  []*jobView // From a job that is in the way to the job of the wait.
}

// findDeadlock returns where to break a deadlock, or nil. A deadlock is broken by starting an extra worker, or else by
// refusing the work that a job waits for. A job that only polls a run may stop at any time, so its wait justifies an
// extra worker but no refusal. If no pool has such a worker, the search is therefore repeated without polls.
func (g *graph) findDeadlock() *deadlock {
	// d.lender is set if a pool can break the deadlock with an extra worker.
	if d := g.chooseDeadlock(); d == nil || d.lender != nil {
		return d
	}
	g.ignoresPolls = true
	return g.chooseDeadlock()
}

// chooseDeadlock returns where to break a deadlock, or nil if there is none. With g.ignoresPolls, polling a run does
// not count as waiting for it. Nodes that see the same waits make the same choice.
//
// Starting an extra worker for the awaited work is better than refusing that work. The deepest work comes first,
// because it is the closest to freeing a worker.
func (g *graph) chooseDeadlock() *deadlock {
	// A job is stuck if it can never end, because it waits for work that only other stuck jobs could make way for.
	g.markStuck()
	var lendable, others []*deadlock
	for _, w := range g.waits {
		// Only stuck work that still needs a worker is a candidate. Work in g.doers has one.
		if g.doers[w.Work.ID] != nil || !g.isStuck(w) {
			continue
		}
		// The depth is the number of nested callers that wait for the work. The blockers are the jobs that fill the
		// pools which could do it.
		d, jobs := &deadlock{wait: w, depth: len(g.chain(w))}, g.blockers(w)
		// A pool without an Obstacle can start an extra worker. d.lender is a job in that pool.
		if i := slices.IndexFunc(jobs, func(j *jobView) bool { return j.pool.Room.Obstacle == "" }); i >= 0 {
			d.lender = jobs[i]
			lendable = append(lendable, d)
		} else {
			others = append(others, d)
		}
	}
	for _, deadlocks := range [][]*deadlock{lendable, others} {
		slices.SortFunc(deadlocks, func(a, b *deadlock) int {
			return cmp.Or(cmp.Compare(b.depth, a.depth), slices.Compare(a.wait.Work.ID[:], b.wait.Work.ID[:]))
		})
		for _, d := range deadlocks {
			// A stuck wait may only be behind a cycle. It is part of one if it leads back to its own job.
			if d.cycle = g.path(d.wait, d.wait.job, map[*jobView]bool{}); d.cycle != nil {
				return d
			}
		}
	}
	return nil
}

// path returns the stuck jobs through which w waits for goal, ending with goal, or nil. It searches the wait-for graph
// depth first, and seen holds the jobs already visited. A job or a wait is stuck if it can never end, because all the
// jobs that block it are stuck too.
func (g *graph) path(w *waitView, goal *jobView, seen map[*jobView]bool) []*jobView {
	if !g.isStuck(w) {
		return nil
	}
	jobs := g.blockers(w)
	if slices.Contains(jobs, goal) {
		return []*jobView{goal}
	}
	for _, j := range jobs {
		if seen[j] {
			continue
		}
		seen[j] = true
		for _, next := range j.Waits {
			if rest := g.path(next, goal, seen); rest != nil {
				return append([]*jobView{j}, rest...)
			}
		}
	}
	return nil
}

// refusal returns the error for the work that is refused to break d. The error lists the cycle, and says which limit to
// raise. Jobs of other owners stay anonymous, because an actor's name may contain the key that it serves, such as a
// user's id.
func (d *deadlock) refusal() *CycleError {
	var steps []string
	for _, j := range d.cycle {
		if j.Job.Owner == d.wait.job.Job.Owner {
			steps = append(steps, j.Job.Actor.Name+"/"+j.Job.Endpoint)
		} else {
			steps = append(steps, "a job of another owner")
		}
	}
	// The cycle starts at a job that occupies the needed pool. Obstacle says why that pool cannot add a worker.
	full := d.cycle[0].pool
	name, obstacle := full.Site.Name, full.Room.Obstacle
	// The work is for an entity, an actor per key, that cannot start. So the limit is that on the number of entities.
	if d.wait.needsEntity() {
		name = d.wait.Work.Actor
		obstacle = "there is no room for another key, because all are in calls that wait; raise workers for this kind of entity"
	}
	// The endpoint may be empty.
	steps = append(steps, strings.TrimSuffix(name+"/"+d.wait.Work.Endpoint, "/"))
	return &CycleError{Steps: steps, Obstacle: obstacle}
}

// A CycleError refuses work that could never begin, because all workers that could do it wait for it or for each other.
type CycleError struct {
	Steps    []string // Each waits for the next, and the last needs the worker of the first.
	Obstacle string   // See [Room].
}

// Error names the cycle, and says what to do.
func (e *CycleError) Error() string {
	return "these calls would wait for each other forever: " + strings.Join(e.Steps, " -> ") + "; " + e.Obstacle
}
