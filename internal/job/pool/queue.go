package pool

import (
	"context"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// backlogTask is the endpoint at which callers join the queue, see package spread.
const backlogTask = cluster.Task[spread.Demand, spread.Status, spread.Demand, spread.Status, cluster.None](spread.BacklogEndpoint)

// keepCaller admits a caller that waits for a worker before it sends a job. It creates a placeholder job, which serve
// puts into the queue, and removes it when serve returns. If the pool ended the wait, for example because it is full or
// closed, that reason is the error.
func (e *Entrance) keepCaller(ctx context.Context, serve func(j *job, wg *sync.WaitGroup) error) (none cluster.None, err error) {
	// Count the caller, so that a later drain still accepts its job. This fails if e is already draining.
	if err := e.enter(&e.callers); err != nil {
		return none, err
	}
	defer e.leave(&e.callers)
	p := e.pool
	// Check that the caller has permission to use the pool.
	if err := p.Admit(ctx); err != nil {
		return none, err
	}
	state, _ := cluster.Current(ctx)
	j := &job{ctx: ctx, owner: ownerOf(state.Peer), notify: make(chan struct{}, 1), ended: make(chan struct{})}
	j.activeCtx, j.cancelActive = context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer j.cancelActive()
	err = serve(j, &wg)
	p.cancelJob(j) // The caller has left. This does nothing if j has ended.
	<-j.ended
	// JobCanceled means that the caller left, and Done that its job arrived. Neither is an error.
	if j.endReason != scheduler.JobCanceled && j.endReason != scheduler.Done {
		err = p.outcome(j)
	}
	return none, err
}

// joinQueue gives an id to j, the placeholder for a caller that waits for a worker, and adds it to the scheduler's
// queue. in describes what the caller asks for. mu is held.
func (p *Pool) joinQueue(j *job, in scheduler.Input) {
	p.lastJob++
	j.id = p.lastJob
	p.jobs[j.id] = j
	in.Event = scheduler.Joined
	in.Job = j.id
	in.Caller.Owner = j.owner
	p.tellSchedulerLocked(in)
}

// serveBacklog serves a caller that keeps its waiting jobs itself. Whenever the pool can take a job, it invites the
// caller to send one. The caller streams how many jobs it has, and gets statuses with the invitations.
//
// There are two shortcuts. A demand with Revoke only takes back a job that has no worker yet. And if the caller's only
// job is invited at once, the pool accepts the invitation in its name, and sends no further status.
func (e *Entrance) serveBacklog(ctx context.Context, c *cluster.Child[spread.Status, spread.Demand, spread.Status], d spread.Demand) (cluster.None, error) {
	p := e.pool
	if d.Revoke != nil {
		p.revoke(d.Revoke.String(), ownerOf(c.Peer()))
		return cluster.None{}, c.Started(ctx, spread.Status{})
	}
	// j holds the caller's place in the queue. Signaling it makes sendStatuses send a new status.
	return e.keepCaller(ctx, func(j *job, wg *sync.WaitGroup) (err error) {
		p.mu.Lock()
		j.backlog = c.Peer().UUID
		p.joinQueue(j, scheduler.Input{Demand: &d})
		first, ok := e.status(j)
		// Only is the identity under which the caller's only job will come. Invitations are numbered from 1, and Last
		// makes the caller leave the queue once its announced jobs have arrived.
		isDone := first.Invitations > 0 && d.Only != nil
		if isDone {
			p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Updated, Job: j.id, Demand: &spread.Demand{Replies: []spread.Reply{{Invitation: 1, Caller: d.Only}}, Last: true}})
		} else if first.Invitations == 0 {
			// A caller that must wait learns the endpoints, so that it can leave a pool that lacks the one it needs.
			first.Endpoints = e.names
		}
		p.mu.Unlock()
		if !ok { // The pool is down, or closed.
			return nil
		}
		if err = c.Started(ctx, first); err == nil && !isDone {
			wg.Go(func() { e.sendStatuses(j, c.Send) })
		}
		jobs := d.Jobs
		for next, failure := range c.All(j.activeCtx) {
			if failure != nil {
				break
			}
			// A draining pool lets the demand only shrink. If the caller asks for more, it gets a status with the
			// refusal, and at zero it leaves the queue.
			if e.isDraining() {
				if next.Jobs > jobs {
					j.signal()
				}
				if next.Jobs = min(next.Jobs, jobs); next.Jobs <= 0 {
					next.Last, err = true, e.errDraining()
				}
			}
			jobs = next.Jobs
			p.tellScheduler(scheduler.Input{Event: scheduler.Updated, Job: j.id, Demand: &next})
		}
		return err
	})
}

// revoke takes a waiting job of that owner out of the queue, so that its caller can send it elsewhere. id is that of
// the job's context or of its caller. The scheduler ignores this for a job that already has a worker.
func (p *Pool) revoke(id, owner string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, j := range p.jobs {
		if j.owner == owner && (j.info.ID == id || j.info.CallerID == id) {
			p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Revoked, Job: j.id})
			return
		}
	}
}

// sendStatuses sends a status to j, a caller with a backlog of jobs, each time the scheduler signals a change. It
// returns when j leaves the queue or a send fails. Changes during a send are merged into the next status.
func (e *Entrance) sendStatuses(j *job, send func(context.Context, spread.Status) error) {
	for {
		select {
		case <-j.notify:
		case <-j.activeCtx.Done():
			return
		}
		e.pool.mu.Lock()
		s, ok := e.status(j)
		e.pool.mu.Unlock()
		if !ok || send(j.activeCtx, s) != nil {
			return
		}
	}
}

// status returns the status to send to j, which stands in the queue for a caller that keeps its waiting jobs until the
// pool asks for them. ok is false if j has left the queue. If the pool is full or draining, the status carries the
// error for the refused jobs. The pool's mu is held.
func (e *Entrance) status(j *job) (s spread.Status, ok bool) {
	select {
	case <-j.notify: // The status has all that was signaled so far.
	default:
	}
	s, ok = e.pool.scheduler.Status(time.Now(), j.id)
	var refusal error
	switch {
	case ok && e.isDraining():
		s.Full = true
		// Credit is the number of jobs that the caller may send without being asked.
		s.Credit = 0
		refusal = e.errDraining()
	case s.Full:
		refusal = e.pool.errFull(j.owner, j.endReason)
	default:
		return s, ok
	}
	state, _ := cluster.Current(j.ctx)
	s.Refusal = fault.Marshal(refusal, state.Me)
	return s, ok
}

// signal wakes the goroutine that serves the waiting caller j, because the caller may now send a job, or must be told
// of another change in the queue. It does not block.
func (j *job) signal() {
	select {
	case j.notify <- struct{}{}:
	default: // A signal is pending.
	}
}
