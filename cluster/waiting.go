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

// Waiting says how jobs of one name wait, see [Node.Waiting].
//
// Deprecated: Internal to Tandem. It keeps working, but other programs should not use it.
type Waiting struct {
	Name    string // Of the actors that they wait for.
	Jobs    int    // How many wait on this node.
	Ahead   int    // How many jobs came before the oldest of them.
	Busy    int    // How many workers were busy when the oldest began to wait.
	Workers int    // How many workers there were then.
}

// Waiting returns how the jobs of this node wait for a free worker, sorted by name. It counts calls
// of [Node.Spread] that wait. Jobs of other nodes are counted there.
//
// Deprecated: Internal to Tandem. It keeps working, but other programs should not use it.
func (n *Node) Waiting() []Waiting {
	all := []Waiting{}
	for _, d := range n.spreading.all() {
		d.mu.Lock()
		if jobs, oldest := d.machine.Waiting(); jobs > 0 {
			all = append(all, d.waiting(jobs, oldest))
		}
		d.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b Waiting) int { return strings.Compare(a.Name, b.Name) })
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
//
// Deprecated: Internal to Tandem. It keeps working, but other programs should not use it.
func (n *Node) ListWaiting(ctx context.Context, name string) (done func()) {
	item := n.waitingItem(ctx, name, time.Now())
	n.spreading.listed.Store(&item, nil)
	return func() { n.spreading.listed.Delete(&item) }
}

// waiting describes a number of jobs, of which the oldest has that position.
func (d *dispatch) waiting(jobs int, p spread.Position) Waiting {
	return Waiting{Name: d.name, Jobs: jobs, Ahead: p.Ahead, Busy: p.Busy, Workers: p.Of}
}

type waitingKey struct{}

// OnWaiting returns a ctx for [Node.Spread], which then calls f once if its job has to wait for a
// worker. f gets the position of that job. It runs on the goroutine of Spread, and must not take long.
//
// Deprecated: Internal to Tandem. It keeps working, but other programs should not use it.
func OnWaiting(ctx context.Context, f func(Waiting)) context.Context {
	return context.WithValue(ctx, waitingKey{}, f)
}

// notifyWaiting calls the function of [OnWaiting], at most once for each search.
func (s *search) notifyWaiting(p spread.Position) {
	if f, ok := s.ctx.Value(waitingKey{}).(func(Waiting)); ok && !s.notified {
		s.notified = true
		f(s.dispatch.waiting(1, p))
	}
}

// notifyOfCordon returns a ctx that calls the function of [OnWaiting] once if the entity name has only cordoned hosts.
func notifyOfCordon(ctx context.Context, name string) context.Context {
	f, ok := ctx.Value(waitingKey{}).(func(Waiting))
	if !ok {
		return ctx
	}
	return context.WithValue(ctx, entity.OnCordonKey{}, sync.OnceFunc(func() { f(Waiting{Name: name, Jobs: 1}) }))
}
