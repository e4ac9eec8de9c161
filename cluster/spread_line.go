package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
)

// These are the endpoints of pools at which jobs wait.
const (
	backlogTask = Task[spread.Demand, spread.Status, spread.Demand, spread.Status, None](spread.BacklogEndpoint)
	oldLineTask = Task[spread.Ask, spread.Place, None, spread.Place, None](spread.Endpoint)
)

// A line keeps the context of a [spread.Line] open.
type line struct {
	dispatch *dispatch
	state    *spread.Line
	pool     *Portal
	left     context.Context // Done when the line is closed.
	leave    context.CancelFunc

	send      func(spread.Demand) error // Set before the machine gets the first Status.
	isSending bool                      // A goroutine runs sendAll. The dispatch's mu guards it.
}

// open carries out the order Open. It returns false if the node is closed. d.mu is held.
func (d *dispatch) open(o spread.Order) bool {
	l := &line{dispatch: d, state: o.Line, pool: d.node.Portal(o.Actor)}
	l.left, l.leave = context.WithCancel(context.Background())
	o.Line.Data = l
	// An old pool knows a job by its caller. A shared line outlasts its first job, and has only the owner in common
	// with it.
	caller := o.Job.Caller
	if !o.Line.IsOld {
		caller.ID = o.Line.Backlog()
	}
	return d.node.spreading.begin(func() { l.run(d.as(caller)) })
}

// as returns a ctx for contexts that pools attribute to the caller.
func (d *dispatch) as(c spread.Caller) context.Context {
	return d.node.As(context.Background(), cmp.Or(c.Owner, "/"), c.ID) // A name must not be empty.
}

// recall carries out the order Recall.
func (d *dispatch) recall(s *search, pool identity.ActorID) {
	// A run is started by the manager on the pool's node, in a context that this node does not know. But whoever names
	// the endpoint has a caller for each job.
	var caller identity.UUID
	if s.isWanted {
		caller = s.job.Caller.ID
	}
	a := s.attempt.Load()
	if a == nil {
		return
	}
	if id := a.recall(caller); id != (identity.UUID{}) {
		ctx := d.as(spread.Caller{ID: identity.New(), Owner: s.job.Caller.Owner})
		d.node.spreading.begin(func() {
			// After an error, the job stays where it is.
			_, _ = backlogTask.Open(ctx, d.node.Portal(pool), spread.Demand{Recall: &id}, func(context.Context, *Parent[spread.Demand, spread.Status, None], spread.Status) error {
				return nil
			})
		})
	}
}

// flush returns the Demand that is due, if ok is true.
func (l *line) flush() (demand spread.Demand, ok bool) {
	d := l.dispatch
	d.mu.Lock()
	defer d.mu.Unlock()
	demand, ok = d.machine.Flush(time.Now(), l.state)
	l.isSending = l.isSending && ok
	return demand, ok
}

// run stays in the pool's queue until the line is closed, or the pool ends it. Leaving is not a cancel, and no job
// waits for it, because the pool may be frozen.
func (l *line) run(ctx context.Context) {
	defer l.leave()
	first, ok := l.flush()
	if !ok {
		return
	}
	var err error
	if l.state.IsOld {
		_, err = oldLineTask.Open(ctx, l.pool, first.Ask(), func(_ context.Context, c *Parent[None, spread.Place, None], p spread.Place) error {
			l.send = func(spread.Demand) error { return c.Send(l.left, None{}) }
			follow(l, p, c.All(l.left), spread.Place.Status)
			return nil
		})
	} else {
		_, err = backlogTask.Open(ctx, l.pool, first, func(_ context.Context, c *Parent[spread.Demand, spread.Status, None], s spread.Status) error {
			l.send = func(demand spread.Demand) error { return c.Send(l.left, demand) }
			if wants := l.state.Wants(); s.Lacks(wants) { // It would refuse the jobs, after the wait.
				l.end(spread.Unfit, fmt.Errorf("%w: actor %q declares %q, not %q", ErrNoEndpoint, l.dispatch.name, strings.Split(s.Endpoints, "\n"), wants[len(wants)-1]))
				return nil
			}
			follow(l, s, c.All(l.left), func(s spread.Status) spread.Status { return s })
			return nil
		})
	}
	switch _, isCanceled := errors.AsType[*Canceled](err); {
	case l.pool.Refused(err, ErrNoEndpoint):
		l.end(spread.NoEndpoint, nil)
	case l.pool.Refused(err, ErrBusy):
		l.end(spread.Busy, err)
	case isCanceled || errors.Is(err, ErrBusy) || errors.Is(err, ErrDraining):
		l.end(spread.Gone, err)
	default: // Find says why, if no other actor is left.
		l.end(spread.Gone, nil)
	}
}

// follow passes the first and all further values of the pool to the machine.
func follow[V any](l *line, first V, rest iter.Seq2[V, error], status func(V) spread.Status) {
	l.receive(status(first))
	for v, err := range rest {
		if err == nil {
			l.receive(status(v))
		}
	}
}

func (l *line) receive(s spread.Status) {
	d := l.dispatch
	var refusal error
	if s.Full {
		refusal, _ = d.node.engine.Unmarshal(s.Refusal, l.pool.id)
		if !errors.Is(refusal, ErrBusy) {
			refusal = fmt.Errorf("%w: the queue of %v is full", ErrBusy, l.pool.id)
		}
	}
	d.step(func(now time.Time) []spread.Order { return d.machine.Receive(now, l.state, &s, refusal) })
}

func (l *line) end(how spread.End, err error) {
	d := l.dispatch
	d.step(func(now time.Time) []spread.Order { return d.machine.Ended(now, l.state, how, err) })
}

// startSending carries out the order Send. Demands that become due while one is being sent are merged into one. The
// dispatch's mu is held.
func (l *line) startSending() {
	if !l.isSending {
		l.isSending = l.dispatch.node.spreading.begin(l.sendAll)
	}
}

func (l *line) sendAll() {
	for demand, ok := l.flush(); ok; demand, ok = l.flush() {
		_ = l.send(demand) // It fails only if the context has ended, which run reports.
	}
}
