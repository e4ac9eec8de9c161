package cluster

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/entity"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// Waiting returns how the jobs of this node wait for a free worker, sorted by name. It counts calls
// of [Node.Spread] that wait. Jobs of other nodes are counted there.
func (d nodeDoor) Waiting() []work.Waiting {
	all := []work.Waiting{}
	for _, of := range d.node.spreading.all() {
		of.mu.Lock()
		if jobs, oldest := of.machine.Waiting(); jobs > 0 {
			all = append(all, of.waiting(jobs, oldest))
		}
		of.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b work.Waiting) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// waitingWork returns an item for each job that waits on this node.
func (n *Node) waitingWork() (items []work.Item) {
	for _, d := range n.spreading.all() {
		d.mu.Lock()
		for job := range d.machine.Jobs() {
			items = append(items, n.waitingItem(searchOf(job).ctx, d.name, job.Since))
		}
		d.mu.Unlock()
	}
	for key := range n.spreading.listed.Range {
		item, _ := key.(*work.Item)
		items = append(items, *item)
	}
	return items
}

// waitingItem describes the job of ctx, which waits for an actor of that name. A job of a request is listed under the
// id of that request.
func (n *Node) waitingItem(ctx context.Context, name string, since time.Time) work.Item {
	opener := *n.engine.Caller(ctx)
	if r := work.RequestOf(ctx); r != nil {
		opener.UUID = r.ID
	}
	return work.Item{Opener: opener, Actor: identity.ActorID{Name: name}, Since: since}
}

// ListWaiting makes lists of work show that the job of ctx waits for an actor of that name, until done is called.
func (d nodeDoor) ListWaiting(ctx context.Context, name string) (done func()) {
	n := d.node
	item := n.waitingItem(ctx, name, time.Now())
	n.spreading.listed.Store(&item, nil)
	return func() { n.spreading.listed.Delete(&item) }
}

// waiting describes a number of jobs, of which the oldest has that position.
func (d *dispatch) waiting(jobs int, p spread.Position) work.Waiting {
	return work.Waiting{Name: d.name, Jobs: jobs, Ahead: p.Ahead, Busy: p.Busy, Workers: p.Of}
}

// notifyWaiting calls the function of [work.OnWaiting], at most once for each search.
func (s *search) notifyWaiting(p spread.Position) {
	if f := work.WaitingFunc(s.ctx); f != nil && !s.notified {
		s.notified = true
		f(s.dispatch.waiting(1, p))
	}
}

// notifyOfCordon returns a ctx that calls the function of [work.OnWaiting] once if the entity name has only cordoned hosts.
func notifyOfCordon(ctx context.Context, name string) context.Context {
	f := work.WaitingFunc(ctx)
	if f == nil {
		return ctx
	}
	return context.WithValue(ctx, entity.OnCordonKey{}, sync.OnceFunc(func() { f(work.Waiting{Name: name, Jobs: 1}) }))
}
