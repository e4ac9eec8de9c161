package pool

import (
	"context"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/spread"
)

// waiting is the pool's end of a context with a caller in the queue.
type waiting = cluster.Child[spread.Place, cluster.None, spread.Place]

// queueEndpoint returns the endpoint at which callers join the queue, see package spread. It also sets
// p.endpoints. mu is held.
func (p *Pool) queueEndpoint() cluster.Endpoint {
	var names []string
	for _, d := range p.serves {
		if names = append(names, d.Name); p.cfg.Protocol == Lines {
			names = append(names, string(ExecOf(d.Name)))
		}
	}
	p.endpoints = strings.Join(names, "\n")
	return cluster.Task[spread.Ask, spread.Place, cluster.None, spread.Place, cluster.None](spread.Endpoint).Serve(p.serveQueue)
}

// serveQueue keeps a caller in the queue until it leaves, or its job has arrived. It sends the caller its place
// at once, and again when the machine calls it.
func (p *Pool) serveQueue(ctx context.Context, c *waiting, a spread.Ask) (none cluster.None, err error) {
	if err := p.admit(ctx); err != nil {
		return none, err
	}
	j := &job{ctx: ctx, owner: ownerOf(c.Peer()), called: make(chan struct{}), ended: make(chan reason, 1)}
	j.active, j.endActive = context.WithCancel(ctx)
	defer j.endActive()
	p.mu.Lock()
	p.lastJob++
	j.id = p.lastJob
	p.jobs[j.id] = j
	p.advance(input{event: joined, job: j.id, caller: spread.Caller{ID: c.Peer().UUID, Owner: j.owner}, ask: a})
	of := p.machine.count()
	place := spread.Place{Called: j.isCalled(), Ahead: p.machine.queue.Ahead(j.id), Busy: of[busy] + of[asked], Of: p.cfg.Workers}
	if !place.Called {
		place.Endpoints = p.endpoints
	}
	p.mu.Unlock()
	select {
	case why := <-j.ended: // The pool is full, or closed.
		return none, p.outcome(j, why)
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
			p.step(input{event: confirmed, job: j.id})
		}
	}
	j.giveUp(p)() // The caller has left. This does nothing if its job has taken the place.
	if why := <-j.ended; why != jobCanceled {
		err = p.outcome(j, why)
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
