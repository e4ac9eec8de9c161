package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// backlogTask is the endpoint of pools at which jobs wait.
const backlogTask = Task[spread.Demand, spread.Status, spread.Demand, spread.Status, None](spread.BacklogEndpoint)

// A subscription keeps the context of a [spread.Subscription] open.
type subscription struct {
	dispatch *dispatch
	state    *spread.Subscription
	pool     *Portal
	left     context.Context // Done when the subscription is closed.
	leave    context.CancelFunc

	send      func(spread.Demand) error // Set before the machine gets the first Status.
	isSending bool                      // A goroutine runs sendAll. The dispatch's mu guards it.
}

// open carries out the order Open. It returns false if the node is closed. d.mu is held.
func (d *dispatch) open(o spread.Order) bool {
	sub := &subscription{dispatch: d, state: o.Subscription, pool: d.node.Portal(o.Actor)}
	sub.left, sub.leave = context.WithCancel(context.Background())
	o.Subscription.Data = sub
	// A subscription outlasts its first job, and has only the owner in common with it.
	caller := spread.Caller{ID: o.Subscription.Backlog(), Owner: o.Job.Caller.Owner}
	return d.node.spreading.begin(func() { sub.run(d.as(caller)) })
}

// as returns a ctx for contexts that pools attribute to the caller.
func (d *dispatch) as(c spread.Caller) context.Context {
	return d.node.Internal(door.Key{}).As(context.Background(), cmp.Or(c.Owner, "/"), c.ID) // A name must not be empty.
}

// revoke carries out the order Revoke.
func (d *dispatch) revoke(s *search, pool identity.ActorID) {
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
	if id := a.revoke(caller); id != (identity.UUID{}) {
		ctx := d.as(spread.Caller{ID: identity.New(), Owner: s.job.Caller.Owner})
		d.node.spreading.begin(func() {
			// After an error, the job stays where it is.
			_, _ = backlogTask.Open(ctx, d.node.Portal(pool), spread.Demand{Revoke: &id}, func(context.Context, *Parent[spread.Demand, spread.Status, None], spread.Status) error {
				return nil
			})
		})
	}
}

// flush returns the Demand that is due, if ok is true.
func (sub *subscription) flush() (demand spread.Demand, ok bool) {
	d := sub.dispatch
	d.mu.Lock()
	defer d.mu.Unlock()
	demand, ok = d.machine.Flush(time.Now(), sub.state)
	sub.isSending = sub.isSending && ok
	return demand, ok
}

// run stays in the pool's queue until the subscription is closed, or the pool ends it. Leaving is not a cancel, and no
// job waits for it, because the pool may be frozen.
func (sub *subscription) run(ctx context.Context) {
	defer sub.leave()
	first, ok := sub.flush()
	if !ok {
		return
	}
	_, err := backlogTask.Open(ctx, sub.pool, first, func(_ context.Context, c *Parent[spread.Demand, spread.Status, None], s spread.Status) error {
		sub.send = func(demand spread.Demand) error { return c.Send(sub.left, demand) }
		if wants := sub.state.Wants(); s.Lacks(wants) { // It would refuse the jobs, after the wait.
			sub.end(spread.Unfit, fmt.Errorf("%w: actor %q declares %q, not %q", ErrNoEndpoint, sub.dispatch.name, strings.Split(s.Endpoints, "\n"), wants[len(wants)-1]))
			return nil
		}
		sub.receive(s)
		for next, err := range c.All(sub.left) {
			if err == nil {
				sub.receive(next)
			}
		}
		return nil
	})
	switch _, isCanceled := errors.AsType[*Canceled](err); {
	case sub.pool.Refused(err, ErrNoEndpoint):
		sub.end(spread.NoEndpoint, nil)
	case isCanceled || errors.Is(err, ErrBusy) || errors.Is(err, ErrDraining):
		sub.end(spread.Gone, err)
	default: // Find says why, if no other actor is left.
		sub.end(spread.Gone, nil)
	}
}

func (sub *subscription) receive(s spread.Status) {
	d := sub.dispatch
	var refusal error
	if s.Full {
		refusal, _ = d.node.engine.Unmarshal(s.Refusal, sub.pool.id)
		if !errors.Is(refusal, ErrBusy) {
			refusal = fmt.Errorf("%w: the queue of %v is full", ErrBusy, sub.pool.id)
		}
	}
	d.step(func(now time.Time) []spread.Order { return d.machine.Receive(now, sub.state, &s, refusal) })
}

func (sub *subscription) end(how spread.End, err error) {
	d := sub.dispatch
	d.step(func(now time.Time) []spread.Order { return d.machine.Ended(now, sub.state, how, err) })
}

// startSending carries out the order Send. Demands that become due while one is being sent are merged into one. The
// dispatch's mu is held.
func (sub *subscription) startSending() {
	if !sub.isSending {
		sub.isSending = sub.dispatch.node.spreading.begin(sub.sendAll)
	}
}

func (sub *subscription) sendAll() {
	for demand, ok := sub.flush(); ok; demand, ok = sub.flush() {
		_ = sub.send(demand) // It fails only if the context has ended, which run reports.
	}
}
