package pool

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/worker"
)

// An Entrance is the set of endpoints with which an actor offers a pool. A pool gets a new one when a reload
// changes its endpoints. All its entrances lead to the same queue and workers.
type Entrance struct {
	pool    *Pool
	serves  []worker.Declared
	isLines bool
	isMCP   bool
	names   string        // The names of all endpoints, as in [spread.Status].
	grace   time.Duration // How long a job may take to end after a cancel.
	empty   chan struct{} // Closed when it is draining and has no job or caller.

	mu       sync.Mutex // Guards what follows.
	jobs     int        // Jobs that wait or run.
	callers  int        // Callers in the queue.
	draining bool
}

// newEntrance returns the set of endpoints for the settings s. A plain program (Lines) has a second name for each
// endpoint, which tandem exec calls.
func newEntrance(p *Pool, s *settings) *Entrance {
	e := &Entrance{pool: p, serves: s.serves, isLines: s.Protocol == Lines, isMCP: s.Protocol == MCP, grace: s.cancelGrace(), empty: make(chan struct{})}
	var names []string
	for _, d := range e.serves {
		names = append(names, d.Name)
		if e.isLines {
			names = append(names, string(jobs.ExecOf(d.Name)))
		}
	}
	// Callers may line up for a worker before they send a job. They get the names as one text, so that they do not wait
	// at a pool that lacks their endpoint.
	e.names = strings.Join(names, "\n")
	return e
}

// fits reports whether the actor of e can stay after a reload to the settings s. An actor cannot change its endpoints,
// so they must be the same, including the one that lists the tools of an MCP server, and their grace period for cancels
// must still suffice.
func (e *Entrance) fits(s *settings) bool {
	isNew := func(d worker.Declared) bool { return !slices.Contains(e.serves, d) }
	hasSameEndpoints := len(s.serves) == len(e.serves) && !slices.ContainsFunc(s.serves, isNew)
	return hasSameEndpoints && s.cancelGrace() <= e.grace && e.isMCP == (s.Protocol == MCP)
}

// currentEntrance returns the set of endpoints that matches the current settings.
func (p *Pool) currentEntrance() *Entrance {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.entrance
}

// Endpoints returns the endpoints of the pool's actor, for [cluster.Node.Spawn]: those that run jobs, the list of tools
// of an MCP server, and the one at which callers wait for a worker. After Close they fail
// with [cluster.ErrClosed].
func (p *Pool) Endpoints() []cluster.Endpoint {
	e := p.currentEntrance()
	all := e.jobEndpoints()
	if e.isMCP {
		all = append(all, Tools.Serve(p.listTools))
	}
	return append(all, backlogTask.Serve(e.serveBacklog))
}

// jobEndpoints returns the endpoints that run jobs. A plain program (Lines) also gets the variants for tandem exec,
// which stream raw bytes. Each endpoint allows a canceled job the time that stopping its processes may take.
func (e *Entrance) jobEndpoints() (all []cluster.Endpoint) {
	for _, d := range e.serves {
		all = append(all, e.endpoint(d))
	}
	if e.isLines {
		all = append(all, e.execs()...)
	}
	for i := range all {
		all[i] = all[i].WithCancelGrace(e.grace)
	}
	return all
}

// endpoint returns the endpoint of the actor for the worker's endpoint d.
func (e *Entrance) endpoint(d worker.Declared) cluster.Endpoint {
	s := served{e, d.Name}
	if d.Streams {
		// A worker is slower than an actor in Go, so senders wait for it.
		task := cluster.Task[value.Undecoded, payload, value.Undecoded, payload, payload](d.Name)
		return task.Serve(s.acceptJob).WithBuffer(cluster.Buffer{Overrun: cluster.OverrunBlocks})
	}
	return cluster.Func[value.Undecoded, payload](d.Name).Serve(s.acceptCall)
}

// A served is an endpoint of an entrance.
type served struct {
	*Entrance
	name string
}

func (s served) acceptCall(ctx context.Context, arg value.Undecoded) (payload, error) {
	return s.acceptJob(ctx, nil, arg)
}

// acceptJob serves a call or a stream: it decodes the argument, and runs the job unless the actor is draining. The Hold
// hook may first delay or refuse the job, for example while changed code is reloaded. That does not apply to a plain
// program (isLines), which starts anew for each job. opener is the stream to the caller, or nil for a call.
func (s served) acceptJob(ctx context.Context, opener *child, sent value.Undecoded) (payload, error) {
	takeOver(ctx)
	format := formatOf(ctx, sent)
	arg, err := s.decodeArgument(sent, opener)
	if err != nil {
		return null, badArgument(s.name, err)
	}
	if err := s.enterJob(ctx); err != nil {
		return null, err
	}
	defer s.leave(&s.jobs)
	if hold := s.pool.config().Hold; hold != nil && !s.isLines {
		if err := hold(ctx); err != nil {
			return null, err
		}
	}
	// An entity is a worker that keeps the state of one key. Count its stream as a running call, so that it is not
	// stopped as idle, and a drain waits for it.
	if s.pool.entity != nil && opener != nil {
		defer cluster.KeepAlive(ctx)()
	}
	return s.pool.runJob(ctx, s.name, arg, format, opener)
}

// Drain drains the current endpoints of the pool, see [Entrance.Drain].
func (p *Pool) Drain(ctx context.Context) error { return p.currentEntrance().Drain(ctx) }

// Drain refuses new jobs with [cluster.ErrBusy], so that they go to another actor. It returns when the jobs that
// run or wait have ended, or ctx is done.
func (e *Entrance) Drain(ctx context.Context) error {
	e.mu.Lock()
	// If nothing is active, the first Drain closes empty. Otherwise the last job or waiting caller to leave does.
	if !e.draining && e.jobs+e.callers == 0 {
		close(e.empty)
	}
	e.draining = true
	e.mu.Unlock()
	select {
	case <-e.empty:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// enter adds one to count, which points to e.jobs or to e.callers, the callers that wait for a worker before they send
// a job. A draining e refuses new callers. It still takes jobs while earlier callers wait, because these have yet to
// send theirs.
func (e *Entrance) enter(count *int) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.draining && (count == &e.callers || e.callers == 0) {
		return e.errDraining()
	}
	*count++
	return nil
}

// enterJob counts the job of ctx as active, or refuses it because e is draining. Work that a running job of this pool
// waits for is still admitted, because that job needs it to finish.
func (e *Entrance) enterJob(ctx context.Context) error {
	refusal := e.enter(&e.jobs)
	if refusal == nil || !e.pool.hasLoan(ctx) {
		return refusal
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	// Without a job, the drain is complete, and must not be reopened.
	if e.jobs == 0 {
		return refusal
	}
	e.jobs++
	return nil
}

func (e *Entrance) isDraining() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.draining
}

func (e *Entrance) errDraining() error {
	return fmt.Errorf("%w: the pool of %s was reloaded or removed, and this actor takes no more jobs", cluster.ErrBusy, e.pool.config().commandLine())
}

// leave subtracts one from count, which is e.jobs or e.callers. The last to leave a draining entrance completes the
// drain.
func (e *Entrance) leave(count *int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	*count--
	if e.draining && e.jobs+e.callers == 0 {
		close(e.empty)
	}
}
