package lend

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lease"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

const (
	// minPause is the shortest time between two surveys. Waits that end sooner cause none.
	minPause = 5 * time.Millisecond
	// maxPause is the longest, while work may be waiting for a worker.
	maxPause = 500 * time.Millisecond
	// restFactor is how many times as long as a survey the pause after it is.
	restFactor = 20
	// askTimeout is how long a survey waits for a node or a registrar.
	askTimeout = time.Second
	// confirmAfter is how long a deadlock must last before work is refused. A survey does not see all nodes at the same
	// moment, nor the answers that are on their way.
	confirmAfter = 200 * time.Millisecond
)

// A surveyor belongs to the goroutine of [Table.watch].
type surveyor struct {
	*Table
	suspect identity.UUID // The work that the latest surveys would refuse, or zero.
	since   time.Time     // When the first of these ended.
	urgedAt time.Time     // When a survey last found the need for an urgent loan.
}

// watch makes surveys while work may be waiting for a worker, until t is closed.
func (t *Table) watch() {
	s := surveyor{Table: t}
	for pause := minPause; sleep.For(t.life, pause) == nil; {
		began, waits := time.Now(), t.copyWaits()
		var again <-chan time.Time
		switch {
		case slices.ContainsFunc(waits, func(w Wait) bool { return !w.hasBegun && began.Sub(w.since) >= minPause }):
			again = time.After(s.survey(waits))
		case slices.ContainsFunc(waits, func(w Wait) bool { return !w.hasBegun }):
			signal(t.changed)
		}
		pause = s.pauseAfter(time.Since(began))
		select {
		case <-t.changed:
		case <-again:
		case <-t.life.Done():
		}
	}
}

// pauseAfter returns the pause after a survey. It is short while work goes on only by urgent loans.
func (s *surveyor) pauseAfter(took time.Duration) time.Duration {
	if time.Since(s.urgedAt) > maxPause {
		took *= restFactor
	}
	return min(max(minPause, took), maxPause)
}

// copyWaits returns the state of all waits.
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

// describe groups waits by their jobs and pools.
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
		jobs[j].Waits = append(jobs[j].Waits, &waitView{Work: w.work, At: w.at, HasBegun: w.hasBegun})
	}
	return all
}

// survey finds lenders for waits, and undoes a deadlock. It returns when the next survey is due at the latest.
func (s *surveyor) survey(waits []Wait) time.Duration {
	g := newGraph()
	g.add(describe(waits))
	own := g.waits
	s.explore(g)
	k := g.findKnot()
	for _, view := range own {
		w, lender := s.find(view), g.lender(view)
		w.change(func() {
			w.isSurveyed = true
			switch {
			case k != nil && k.wait == view && k.lender != nil:
				w.loan = &Loan{Lender: k.lender.Job, Work: w.work, IsUrgent: true}
				s.urgedAt = time.Now()
			case w.loan == nil && lender != nil:
				w.loan = &Loan{Lender: lender.Job, Work: w.work}
			}
		})
	}
	if k == nil || k.lender != nil {
		s.suspect = identity.UUID{}
		return maxPause
	}
	w := s.find(k.wait)
	if s.hasLasted(k) && w != nil && w.mayNeedWorker(s.life) {
		w.client.Refuse(k.refusal())
	}
	return confirmAfter
}

// hasLasted records that a survey has found k, and reports whether all surveys have for confirmAfter.
func (s *surveyor) hasLasted(k *knot) bool {
	if id := k.wait.Work.ID; id != s.suspect {
		s.suspect, s.since = id, time.Now()
	}
	return time.Since(s.since) >= confirmAfter
}

// find returns the wait that view describes, or nil if that has ended or belongs to another node.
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

// explore adds to g the nodes to which its waits lead, and so on.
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

// targets returns the pools that could do the work of w. known keeps the results of lookUp.
func (t *Table) targets(w *waitView, known map[string][]site) []site {
	name, toSite := w.Work.Actor, siteOf
	switch {
	case w.needsKey():
		name, toSite = "kind:"+lease.KindOf(name), hostSite
	case lease.IsEntity(name):
		return []site{w.At}
	}
	if _, isKnown := known[name]; !isKnown {
		known[name] = t.lookUp(name, toSite)
	}
	return known[name]
}

// lookUp returns the pools with that name, or nil if they are not known.
func (t *Table) lookUp(name string, toSite func(identity.ActorID) site) (sites []site) {
	ctx, stop := context.WithTimeout(t.life, askTimeout)
	defer stop()
	actors, err := t.node.QueryAll(ctx, name)
	if errors.Is(err, cluster.ErrNotFound) { // A pool that drains is not registered, but still serves its own jobs.
		return []site{{name, t.node.ID().Node}}
	}
	for _, a := range actors {
		sites = append(sites, toSite(a.ID()))
	}
	return sites
}

// ask returns the pools of those nodes that answer.
func (t *Table) ask(nodes []identity.NodeID) []*poolView {
	ctx, stop := context.WithTimeout(t.life, askTimeout)
	defer stop()
	answers := make([][]*poolView, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		p := t.node.Service(node, waitsService).WithCancelGrace(minPause)
		wg.Go(func() { answers[i], _ = listWaits.Call(ctx, p, cluster.None{}) }) // A silent node counts as making progress.
	}
	wg.Wait()
	return slices.Concat(answers...)
}
