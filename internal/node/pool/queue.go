package pool

import (
	"context"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/node/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/spread"
)

// waiting is the pool's end of a context with a caller in the queue.
type waiting = cluster.Child[spread.Place, cluster.None, spread.Place]

// queueTask is the endpoint at which callers join the queue, see package spread.
const queueTask = cluster.Task[spread.Ask, spread.Place, cluster.None, spread.Place, cluster.None](spread.Endpoint)

// serveQueue keeps a caller in the queue until it leaves, or its job has arrived. It sends the caller its place
// at once, and again when the machine calls it.
func (e *Entrance) serveQueue(ctx context.Context, c *waiting, a spread.Ask) (none cluster.None, err error) {
	if err := e.enter(&e.callers); err != nil {
		return none, err
	}
	defer e.leave(&e.callers)
	p := e.pool
	if err := p.Admit(ctx); err != nil {
		return none, err
	}
	j := &job{ctx: ctx, owner: ownerOf(c.Peer()), called: make(chan struct{}), ended: make(chan struct{})}
	j.active, j.endActive = context.WithCancel(ctx)
	defer j.endActive()
	p.mu.Lock()
	p.lastJob++
	j.id = p.lastJob
	p.jobs[j.id] = j
	p.advance(scheduler.Input{Event: scheduler.Joined, Job: j.id, Caller: spread.Caller{ID: c.Peer().UUID, Owner: j.owner}, Ask: a})
	now := p.machine.Stats()
	place := spread.Place{Called: j.isCalled(), Ahead: p.machine.Ahead(j.id), Busy: now.Running, Of: now.Capacity, Pass: p.machine.Pass()}
	if !place.Called {
		place.Endpoints = e.names
	}
	p.mu.Unlock()
	select {
	case <-j.ended: // The pool is full, or closed.
		return none, p.outcome(j)
	default:
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	if err = c.Started(ctx, place); err == nil && !place.Called {
		wg.Go(func() {
			select {
			case <-j.called:
				place.Called = true
				_ = c.Send(j.active, place) // It fails only if the caller has left.
			case <-j.active.Done():
			}
		})
	}
	for _, err := range c.All(j.active) {
		if err == nil { // The only message says that the caller sends its job.
			p.step(scheduler.Input{Event: scheduler.Confirmed, Job: j.id})
		}
	}
	p.giveUp(j) // The caller has left. This does nothing if its job has taken the place.
	if <-j.ended; j.reason != scheduler.JobCanceled {
		err = p.outcome(j)
	}
	j.endActive()
	return none, err
}

// isCalled reports whether the machine has called the waiting caller j.
func (j *job) isCalled() bool {
	select {
	case <-j.called:
		return true
	default:
		return false
	}
}
