package sending

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
)

// Limit (go): Wait behind messages of which none ends: {}. A call fails with `ErrBusy`, and so does a `Send` in an endpoint or turn.
const maxStall = 10 * time.Second

// A signal wakes the goroutines that wait for a change. The mutex of the outbox guards it.
type signal struct{ waiting chan struct{} }

// next returns a channel that the next notify closes.
func (s *signal) next() <-chan struct{} {
	if s.waiting == nil {
		s.waiting = make(chan struct{})
	}
	return s.waiting
}

func (s *signal) notify() {
	if s.waiting != nil {
		close(s.waiting)
		s.waiting = nil
	}
}

// A waiter measures for how long a goroutine has waited without progress.
type waiter struct{ since time.Time }

// left returns how much of maxStall remains since progress, or since the first call if that is later.
func (w *waiter) left(progress time.Time) time.Duration {
	if w.since.IsZero() {
		w.since = time.Now()
	}
	return maxStall - min(time.Since(w.since), time.Since(progress))
}

// leftForRoom returns how long a Send may still wait for room in q, which may be nil. The mutex of the outbox is held.
func (w *waiter) leftForRoom(q *queue) time.Duration {
	if q == nil {
		return w.left(time.Time{})
	}
	return w.left(q.progressed)
}

// leftForCall returns how long a call may still wait behind q. The search for an actor does not count, because the call
// would wait for that, too. The mutex of the outbox is held.
func (w *waiter) leftForCall(q *queue) time.Duration { return w.left(cmp.Or(q.offered, time.Now())) }

// pause waits until changed is closed or ctx is done, and at most for limit if that is positive.
func pause(ctx context.Context, changed <-chan struct{}, limit time.Duration) {
	var expired <-chan time.Time
	if limit > 0 {
		expired = time.After(limit)
	}
	select {
	case <-changed:
	case <-expired:
	case <-ctx.Done():
	}
}

// mayBeAwaited reports whether a handler may wait for the code in ctx, so that waiting for that handler could deadlock.
func mayBeAwaited(ctx context.Context) bool {
	return mailbox.Chain(ctx) != nil || driver.Running(ctx) != nil
}

// stalled returns the error after maxStall. It is the node's, because an endpoint that returned a plain ErrBusy would be
// run again.
func (o *Outbox) stalled(to *Target) error {
	return o.Node.AsNode(fmt.Errorf("%w: nothing was sent to %s, because earlier messages have been stuck for %v: "+
		"their actor is missing or slow, or waits for their sender", fault.ErrBusy, to.String(), maxStall))
}

// Await returns when the messages that the sender in ctx has sent to the target so far have ended.
func (o *Outbox) Await(ctx context.Context, to *Target) error {
	me := o.Node.Caller(ctx)
	if to.isSelf(me) && holdsUpOwnMessages(ctx, me) {
		return nil
	}
	o.mu.Lock()
	q := o.queues[keyOf(me, to)]
	if q == nil {
		o.mu.Unlock()
		return nil
	}
	last := q.batches.Back().Value.(*batch)
	last.isSealed = true
	var w waiter
	for q.batches.Len() > 0 && q.batches.Front().Value.(*batch).number <= last.number {
		changed, left := q.changed.next(), w.leftForCall(q)
		o.mu.Unlock()
		if left <= 0 {
			return o.stalled(to)
		}
		pause(ctx, changed, left)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		o.mu.Lock()
	}
	o.mu.Unlock()
	return nil
}

// holdsUpOwnMessages reports whether the code in ctx has a turn, or may handle a message that its actor has sent to itself.
func holdsUpOwnMessages(ctx context.Context, me *identity.ActorID) bool {
	s := driver.Running(ctx)
	return mailbox.Chain(ctx) != nil || s != nil && s.Peer().UUID == me.UUID
}

// Close waits for pending messages, for at most CancelGrace. Then it refuses new ones, and cancels the rest.
func (o *Outbox) Close() {
	o.BeginStop()
	ctx, stop := context.WithTimeout(o.Node.Hard, o.Node.Cfg.CancelGrace)
	defer stop()
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.queues) > 0 && ctx.Err() == nil {
		changed := o.changed.next()
		o.mu.Unlock()
		pause(ctx, changed, 0)
		o.mu.Lock()
	}
	o.isClosed = true
	for _, by := range o.owners {
		by.cancel(fmt.Errorf("%w: the sender's node has closed; Drain waits for messages", fault.ErrClosed))
	}
}
