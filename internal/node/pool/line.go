package pool

import (
	"context"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/node/spread"
)

// waiting is the pool's end of a context with a caller in line.
type waiting = cluster.Child[spread.Place, cluster.None, spread.Place]

// line returns the endpoint at which callers stand in line, see package spread. mu is held.
func (p *Pool) line() cluster.Endpoint {
	var names []string
	for _, d := range p.serves {
		if names = append(names, d.Name); p.cfg.Protocol == Lines {
			names = append(names, string(ExecOf(d.Name)))
		}
	}
	p.endpoints = strings.Join(names, "\n")
	return cluster.Task[spread.Ask, spread.Place, cluster.None, spread.Place, cluster.None](spread.Endpoint).Serve(p.stand)
}

// stand keeps a caller in line until it leaves, or its job has come.
func (p *Pool) stand(ctx context.Context, c *waiting, a spread.Ask) (none cluster.None, err error) {
	if err := p.admit(ctx); err != nil {
		return none, err
	}
	j := &job{ctx: ctx, owner: ownerOf(c.Peer()), called: make(chan struct{}), ended: make(chan reason, 1)}
	j.talk, j.endTalk = context.WithCancel(ctx)
	defer j.endTalk()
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
				_ = c.Send(j.talk, place) // It fails only if the caller has left.
			case <-j.talk.Done():
			}
		})
	}
	for _, err := range c.All(j.talk) {
		if err == nil { // The only message says that the caller sends its job.
			p.step(input{event: comes, job: j.id})
		}
	}
	j.giveUp(p)() // The caller has left, unless the job has come.
	if why := <-j.ended; why != jobCanceled {
		err = p.outcome(j, why)
	}
	j.endTalk()
	return none, err
}

func (j *job) isCalled() bool {
	select {
	case <-j.called:
		return true
	default:
		return false
	}
}
