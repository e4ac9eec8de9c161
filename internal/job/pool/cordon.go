package pool

import "github.com/tandem-actors/tandem/internal/job/pool/scheduler"

// SetCordoned closes the pool to new work, or opens it again. Jobs that it has accepted go on.
func (p *Pool) SetCordoned(isCordoned bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isCordoned.Store(isCordoned)
	if !isCordoned {
		p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Uncordoned})
		return
	}
	p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Cordoned})
	// The manager of runs must stop waiting for a worker, so that it can tell the queue why it takes no run.
	for id, j := range p.jobs {
		if j.isReservation {
			p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Revoked, Job: id})
		}
	}
}

// IsCordoned reports whether the pool is closed to new work. p may be nil.
func (p *Pool) IsCordoned() bool { return p != nil && p.isCordoned.Load() }
