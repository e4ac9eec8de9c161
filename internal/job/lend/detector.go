package lend

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

const (
	// minPause is the shortest time between two scans. Waits that end sooner cause none.
	minPause = 5 * time.Millisecond
	// maxPause is the longest, while work may be waiting for a worker.
	maxPause = 500 * time.Millisecond
	// restFactor is how many times as long as a scan the pause after it is.
	restFactor = 20
	// askTimeout is how long a scan waits for a node or a registrar.
	askTimeout = time.Second
	// confirmAfter is how long a deadlock must last before work is refused. A scan does not see all nodes at the same
	// moment, nor the answers that are on their way.
	confirmAfter = 200 * time.Millisecond
)

// A detector scans the waits of all nodes involved for lenders and deadlocks. It belongs to the goroutine of
// [Table.watch].
type detector struct {
	*Table
	suspect        identity.UUID // The work that the latest scans would refuse, or zero.
	since          time.Time     // When the first of these ended.
	lastUrgentLoan time.Time     // When a scan last found the need for an urgent loan.
}

// watch scans the work that this node's jobs wait for, until t is closed. A scan finds deadlocks, and pools that can
// run the work on an extra worker because one of their own jobs waits for it.
//
// Only work that has waited minPause for a worker, and still has not begun, causes a scan, so that short calls cost
// nothing. Younger waits are checked again after the pause.
func (t *Table) watch() {
	d := detector{Table: t}
	for pause := minPause; sleep.For(t.life, pause) == nil; {
		began, waits := time.Now(), t.copyWaits()
		// scan returns the longest time until the next scan. again stays nil without a scan, so that an idle table
		// sleeps until a wait changes.
		var again <-chan time.Time
		switch {
		case slices.ContainsFunc(waits, func(w Wait) bool { return !w.workHasBegun && began.Sub(w.since) >= minPause }):
			again = time.After(d.scan(waits))
		case slices.ContainsFunc(waits, func(w Wait) bool { return !w.workHasBegun }):
			chans.Signal(t.changed)
		}
		// A slow scan is followed by a longer pause, to limit the cost of scanning.
		pause = d.pauseAfter(time.Since(began))
		select {
		case <-t.changed:
		case <-again:
		case <-t.life.Done():
		}
	}
}

// pauseAfter returns how long to pause after a deadlock scan that lasted for took. The pause is normally restFactor
// times as long, to keep scans cheap. It is not stretched shortly after a scan asked for an extra worker to break a
// deadlock (lastUrgentLoan), because work may then advance only as fast as scans ask for such workers, one at a time.
func (d *detector) pauseAfter(took time.Duration) time.Duration {
	if time.Since(d.lastUrgentLoan) > maxPause {
		took *= restFactor
	}
	return min(max(minPause, took), maxPause)
}

// copyWaits returns a snapshot of all that this node's jobs wait for, which can be read without the lock.
func (t *Table) copyWaits() (all []Wait) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, waits := range t.byWork {
		for _, w := range waits {
			all = append(all, *w)
		}
	}
	return all
}

// describe converts waits to the form that nodes exchange to detect deadlocks: pools with their capacity (Room), each
// with its waiting jobs, each with the work that it waits for and where that was sent (At).
func describe(waits []Wait) (all []*poolView) {
	pools, jobs := map[Pool]*poolView{}, map[*Waiter]*jobView{}
	for i := range waits {
		w, j := &waits[i], waits[i].waiter
		if pools[j.Pool] == nil {
			pools[j.Pool] = &poolView{Site: siteOf(j.Job.Actor), Room: j.Pool.Room()}
			all = append(all, pools[j.Pool])
		}
		if jobs[j] == nil {
			jobs[j] = &jobView{Job: j.Job}
			pools[j.Pool].Jobs = append(pools[j.Pool].Jobs, jobs[j])
		}
		jobs[j].Waits = append(jobs[j].Waits, &waitView{Work: w.work, At: w.at, HasBegun: w.workHasBegun})
	}
	return all
}

// scan builds the wait-for graph from this node's waits and the nodes that they lead to. It returns the longest time
// until the next scan.
//
// A pool can grant an extra worker (a loan) in place of one of its jobs that is only waiting (the lender). Work gets a
// loan if a job in the pool that it needs waits for it, directly or through other jobs, because that job frees no
// worker until the work is done. If possible, a deadlock is broken by an urgent loan, which is granted even if the
// lender's place is already lent. Otherwise one wait in the cycle is ended with an error by its own node, but only
// after the deadlock has lasted, because the graph shows the nodes at different moments.
func (d *detector) scan(waits []Wait) time.Duration {
	g := newGraph()
	g.add(describe(waits))
	// The local waits are saved before explore adds those of other nodes.
	own := g.waits
	d.explore(g)
	found := g.findDeadlock()
	for _, view := range own {
		// view is the graph's copy of a wait, and w is the original.
		w, lender := d.find(view), g.lender(view)
		// This does nothing if the wait has ended and w is nil. Otherwise it also requests the loan that is set here.
		w.change(func() {
			// A caller may be holding the work back until other nodes have been searched for a lender.
			w.isScanned = true
			switch {
			case found != nil && found.wait == view && found.lender != nil:
				w.loan = &Loan{Lender: found.lender.Job, Work: w.work, IsUrgent: true}
				// This keeps scans frequent for a while, because each finds only one urgent loan.
				d.lastUrgentLoan = time.Now()
			case w.loan == nil && lender != nil:
				w.loan = &Loan{Lender: lender.Job, Work: w.work}
			}
		})
	}
	// Nothing needs to be refused, so the timing of a suspected deadlock starts over.
	if found == nil || found.lender != nil {
		d.suspect = identity.UUID{}
		return maxPause
	}
	// w is nil if the wait belongs to another node. A run that has left the queue meanwhile is not stuck.
	w := d.find(found.wait)
	if d.hasLasted(found) && w != nil && w.mayNeedWorker(d.life) {
		w.client.Refuse(found.refusal())
	}
	return confirmAfter
}

// hasLasted records the deadlock of the latest scan, and reports whether all scans for confirmAfter have chosen the
// same work to refuse. One scan proves nothing, because it sees the nodes at different moments.
func (d *detector) hasLasted(found *deadlock) bool {
	if id := found.wait.Work.ID; id != d.suspect {
		d.suspect, d.since = id, time.Now()
	}
	return time.Since(d.since) >= confirmAfter
}

// find returns this node's record that a job waits for some work, given view, its copy in the wait-for graph. It
// returns nil if the wait has ended or belongs to another node.
func (t *Table) find(view *waitView) *Wait {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.byWork[view.Work.ID] {
		if w.waiter.Job.ID == view.job.Job.ID && w.work == view.Work {
			return w
		}
	}
	return nil
}

// explore completes the wait-for graph g breadth first. For each new wait, it finds the pools that could do the work,
// and adds the waiting jobs of their nodes. Each node is asked once.
func (t *Table) explore(g *graph) {
	sites, asked := map[string][]site{}, map[identity.NodeID]bool{t.node.ID().Node: true}
	for done := 0; done < len(g.waits); {
		var nodes []identity.NodeID
		for _, w := range g.waits[done:] {
			w.targets = t.targets(w, sites)
			for _, s := range w.targets {
				if !asked[s.Node] {
					asked[s.Node] = true
					nodes = append(nodes, s.Node)
				}
			}
		}
		done = len(g.waits)
		g.add(t.ask(nodes))
	}
}

// targets returns the pools that could do the work of w. An entity that is not located yet could start on any host of
// its kind, while a located one has only its own pool. known caches the lookups by name. An entity is an actor that is
// started on demand for one key.
func (t *Table) targets(w *waitView, known map[string][]site) []site {
	name, toSite := w.Work.Actor, siteOf
	switch {
	case w.needsEntity():
		// The hosts of a kind are registered under this name.
		name, toSite = "kind:"+lease.KindOf(name), hostSite
	case lease.IsEntity(name):
		return []site{w.At}
	}
	if _, isKnown := known[name]; !isKnown {
		known[name] = t.lookUp(name, toSite)
	}
	return known[name]
}

// lookUp asks the registry for the actors with that name, and converts each with toSite to its key in the wait-for
// graph. It returns nil if the registry does not answer.
func (t *Table) lookUp(name string, toSite func(identity.ActorID) site) (sites []site) {
	ctx, stop := context.WithTimeout(t.life, askTimeout)
	defer stop()
	actors, err := t.node.QueryAll(ctx, name)
	// A draining pool is not registered, but still serves its own jobs, so the pool is assumed to be on this node.
	if errors.Is(err, cluster.ErrNotFound) {
		return []site{{name, t.node.ID().Node}}
	}
	for _, a := range actors {
		sites = append(sites, toSite(a.ID()))
	}
	return sites
}

// ask asks nodes concurrently for their pools that have waiting jobs. A node that does not answer contributes none, so
// it counts as making progress and causes no false deadlock.
func (t *Table) ask(nodes []identity.NodeID) []*poolView {
	ctx, stop := context.WithTimeout(t.life, askTimeout)
	defer stop()
	answers := make([][]*poolView, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		// The short grace keeps a silent node from delaying the scan beyond the timeout.
		p := t.node.Internal(door.Key{}).Service(node, waitsService).WithCancelGrace(minPause)
		wg.Go(func() { answers[i], _ = listWaits.Call(ctx, p, cluster.None{}) })
	}
	wg.Wait()
	return slices.Concat(answers...)
}
