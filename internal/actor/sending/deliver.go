package sending

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

const (
	firstPause = 2 * time.Millisecond // After a busy actor has refused. It doubles up to maxPause.
	maxPause   = 250 * time.Millisecond
	warnAfter  = time.Minute // Without progress.
	// Limit (go): Wait of messages whose actor is missing or refuses all of them: {}. They fail with `ErrNotFound` or `ErrBusy`.
	maxWait = 5 * time.Minute
)

// deliverAll delivers the batches of q until it is empty.
func (o *Outbox) deliverAll(q *queue) {
	o.mu.Lock()
	for q.batches.Len() > 0 {
		b := q.batches.Front().Value.(*batch)
		b.isSealed = true
		buffer := b.list[:0]
		o.mu.Unlock()
		(&delivery{batch: b, outbox: o, window: b.pending}).run()
		o.mu.Lock()
		o.remove(b)
		if cap(buffer) <= 2*maxBatchBytes {
			q.spare = buffer
		}
	}
	o.mu.Unlock()
}

// A delivery is the state of the first batch of a queue.
type delivery struct {
	*batch
	outbox    *Outbox
	window    int           // How many messages the next call takes. It shrinks if the actor hands many back.
	isExpired bool          // It has waited for maxWait.
	backoff   time.Duration // The wait before the next call.
	warning   *time.Timer
}

// run returns when each message has succeeded, or its failure is reported.
func (d *delivery) run() {
	d.warning = time.AfterFunc(warnAfter, func() {
		// Log: No [message](actors.md#messages-without-an-answer) of `sender` to `actor` has ended for a minute. The
		// actor is busy, or no actor has the name.
		d.outbox.Node.Cfg.Logger.Warn("messages wait", d.attrs()...)
	})
	defer d.warning.Stop()
	ctx, end := refusals.Probing(d.senderCtx()) // Refusals are mostly repeated, and fail reports the others.
	defer end()
	for d.pending > 0 {
		if d.backoff > 0 {
			_ = sleep.For(ctx, d.backoff/2+rand.N(d.backoff/2)) // The next statement looks at ctx.
		}
		left := maxWait - min(time.Since(d.created), time.Since(d.queue.progressed))
		switch {
		case d.owner.isCanceled() || ctx.Err() != nil:
			d.end(d.pending, context.Cause(ctx))
		case left <= 0:
			d.expire()
		case d.to.Route == nil:
			_, _ = d.offer(ctx, d.to.Actor, nil) // Only the actor of a name can move.
		default:
			d.follow(ctx, left)
		}
	}
}

// senderCtx returns the ctx in which the messages are sent.
func (d *delivery) senderCtx() context.Context {
	return d.carried.Into(context.WithValue(d.owner.ctx, driver.SelfKey{}, &d.queue.sender))
}

// record gives the history a failed call for each of count messages, unless their sender was canceled.
func (d *delivery) record(count int, err error) {
	if d.owner.isCanceled() {
		return
	}
	ctx := d.senderCtx()
	for range count {
		d.outbox.Node.RecordFailure(ctx, d.to.Actor, d.endpoint, d.created, err)
	}
}

// follow offers the next messages to the actor of their name, unless it finds none within timeout.
func (d *delivery) follow(ctx context.Context, timeout time.Duration) {
	search, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	err := d.outbox.Router.Follow(search, d.to.Route, d.endpoint, func(to identity.ActorID, sent func()) (bool, error) {
		return d.offer(ctx, to, sent)
	})
	if err != nil && search.Err() == nil {
		d.end(d.pending, err)
	}
}

// expire ends the messages after maxWait. The error is the node's, so that it cannot pass as a refusal.
func (d *delivery) expire() {
	why := fault.ErrBusy
	if d.queue.offered.IsZero() {
		why = fault.ErrNotFound
	}
	d.isExpired = true
	d.end(d.pending, d.outbox.Node.AsNode(fmt.Errorf("%w: no message was taken for %v", why, maxWait)))
}

// offer makes one call, and ends the messages whose outcome it shows. It returns an error only if the actor has moved.
func (d *delivery) offer(ctx context.Context, to identity.ActorID, sent func()) (hasMoved bool, refusal error) {
	d.setOffered(true)
	failed, err := d.call(ctx, engine.Call{Actor: to, Endpoint: d.endpoint, Options: d.to.Options, Sent: sent})
	if err == nil {
		return false, nil
	}
	isGone := engine.IsRefusal(err, fault.ErrNotFound, to) || engine.IsRefusal(err, fault.ErrDraining, to)
	switch {
	case isGone && d.owner.isCanceled(): // The same cancel has probably ended the actor.
		d.end(d.pending, context.Cause(ctx))
	case isGone && d.to.Route != nil:
		d.setOffered(false)
		return true, err
	case engine.IsRefusal(err, fault.ErrBusy, to):
		d.backoff, d.window = min(max(2*d.backoff, firstPause), maxPause), 1
	case failed > 1 && !isGone && !engine.IsRefusal(err, fault.ErrWrongKind, to):
		d.end(failed, fmt.Errorf("some may have run: %w", err))
	case isOfHandler(err, to):
		d.finish(failed, err, true)
	default:
		d.end(failed, err)
	}
	return false, nil
}

// isOfHandler reports whether err, the error of a call, shows that a handler of actor has run to its end.
func isOfHandler(err error, actor identity.ActorID) bool {
	remote, isRemote := errors.AsType[*fault.RemoteError](err)
	if _, isCancel := fault.Cancellation(err); isCancel || !isRemote || !slices.ContainsFunc(remote.Path, actor.Equal) {
		return false
	}
	if remote.Source.Equal(actor) && errors.As(err, new(*fault.BadMessage)) {
		return false
	}
	return !engine.IsAnyRefusal(err, actor)
}

// call sends the next messages, and ends those that have succeeded. An error concerns the failed ones after them.
func (d *delivery) call(ctx context.Context, c engine.Call) (failed int, err error) {
	count := min(d.window, d.pending)
	if count == 1 || d.queue.plain == c.Actor.UUID {
		if err = d.callOne(ctx, c); err == nil {
			d.window = 2
			d.end(1, nil)
		}
		return 1, err
	}
	c.Arg = append(engine.AppendItem(d.queue.arg[:0], []byte(d.endpoint)), d.list[:d.sizeOf(count)]...)
	d.queue.arg = c.Arg
	progress, err := d.outbox.Node.CallBatch(ctx, c, count)
	switch {
	case progress == nil && !engine.IsRefusal(err, fault.ErrNoEndpoint, c.Actor):
		return count, err
	case progress == nil:
		d.queue.plain = c.Actor.UUID
		return 0, nil
	}
	d.window = 2*progress.Done + 1
	d.end(progress.Done, nil)
	if progress.HasFailed {
		return 1, err
	}
	return 0, nil
}

// callOne sends the next message as a plain call.
func (d *delivery) callOne(ctx context.Context, c engine.Call) error {
	c.Arg, _, _ = engine.CutItem(d.list)
	result, _, err := d.outbox.Node.Call(ctx, &c)
	if err != nil || !value.IsAskForJSON(result) {
		return err
	}
	form := d.json[d.next]
	switch {
	case form == nil:
		return fmt.Errorf("%w: the endpoint has asked for JSON without a reason", fault.ErrMisuse)
	case form.Err != nil:
		return form.Err
	}
	c.Arg = form.Arg
	_, _, err = d.outbox.Node.Call(work.WithFormat(ctx, tagged.FormatGo), &c)
	return err
}

// sizeOf returns how many bytes of the list the next count messages take.
func (d *delivery) sizeOf(count int) int {
	if count == d.pending {
		return len(d.list)
	}
	rest := d.list
	for range count {
		_, rest, _ = engine.CutItem(rest)
	}
	return len(d.list) - len(rest)
}

// end removes the next count messages, which have succeeded if err is nil.
func (d *delivery) end(count int, err error) { d.finish(count, err, false) }

// finish is end, where hasRun says that err is the result of the handler.
func (d *delivery) finish(count int, err error, hasRun bool) {
	if count == 0 {
		return
	}
	if err != nil {
		d.record(count, err) // It comes first, because fail may cancel the sender.
		d.outbox.fail(d.batch, count, err, hasRun)
	}
	size := d.sizeOf(count)
	d.backoff = 0
	d.warning.Reset(warnAfter)
	d.outbox.mu.Lock()
	defer d.outbox.mu.Unlock()
	d.list = d.list[size:]
	d.next += count
	d.pending -= count
	d.outbox.charge(d.batch, -size)
	d.queue.messages -= count
	if !d.isExpired { // Otherwise each later batch would wait as long again.
		d.queue.offered, d.queue.progressed = time.Time{}, time.Now()
	}
	d.queue.changed.notify()
}

// setOffered records whether an actor is asked to run the next message.
func (d *delivery) setOffered(isOffered bool) {
	d.outbox.mu.Lock()
	defer d.outbox.mu.Unlock()
	if !isOffered {
		d.queue.offered = time.Time{}
	} else if d.queue.offered.IsZero() {
		d.queue.offered = time.Now()
	}
}
