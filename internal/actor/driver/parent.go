package driver

import (
	"cmp"
	"context"
	"fmt"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/telemetry"
)

// A Parent is the side that opens a context. It runs the opener's block, cancels the child, and waits for its outcome.
type Parent struct {
	Side

	// Side.mu guards what follows.
	result     []byte                  // The endpoint's result, even if it was canceled.
	inFlight   *observe.CancelInFlight // Traces the cancel that this side sent, until its ack.
	entered    bool                    // Started has arrived, so first is set.
	sentCancel bool                    // Cancel has passed its message on for sending.
	abandoned  bool                    // The opener has stopped waiting for the child.

	isLate bool // It accepts what the child sends after a cancel. This does not change once the context is opened.
}

// NewParent returns the opener's side of a context, which is not in any table yet. kind is Open or Call, and l leads to
// the child's node. buffer limits the stream messages that the opener has received and not read.
func NewParent(h *Host, l link, kind actorcontext.Kind, about actorcontext.About, buffer actorcontext.Buffer) *Parent {
	s := &Parent{}
	s.parent = s
	s.init(h, l, kind, about, buffer)
	return s
}

// keepPayload stores the child's first value or its result from msg, to which the machine has answered with do. s.mu is
// held.
func (s *Parent) keepPayload(msg *actorcontext.Message, do actorcontext.Do) {
	if do&actorcontext.Enter != 0 {
		s.first, s.entered = msg.Payload, true
	}
	if do&actorcontext.Finish == 0 {
		return
	}
	switch msg.Kind {
	case actorcontext.Return:
		s.result = msg.Payload
	case actorcontext.Error:
		s.result = msg.Late
	default: // The context is lost, so there is no result.
	}
}

// enter waits until the child has started. A failure may arrive before Started does, since it overtakes data. Then
// the block still runs, with its ctx done (scenario B-06). outer is the opener's ctx, and ctx that of the block.
// enter returns nil if the block must run, and otherwise why the child has not started. It waits for OpenTimeout at
// most, unless the link is full.
func (s *Parent) enter(outer, ctx context.Context) (err error) {
	defer func() { s.trail.EndOpen(err) }()
	s.mu.Lock()
	entered := s.entered
	s.mu.Unlock()
	if entered { // A quick start needs no timer.
		return nil
	}
	timer := time.NewTimer(s.host.Cfg.OpenTimeout)
	defer timer.Stop()
	begun := time.Now()
	for expired := false; ; {
		s.mu.Lock()
		_, failure := s.m.Ended()
		entered := s.entered
		late := s.m.StartsLate()
		changed := s.nextChange()
		s.mu.Unlock()
		if late && !expired { // Started is still to come, and the failure has ended ctx.
			ctx, failure = outer, nil
		}
		switch {
		case entered: // If the child has failed since, the block will see that.
			return nil
		case failure != nil:
			return failure
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case expired:
			return fmt.Errorf("open %q on %v: not started after %v: %w", spread.Function(s.Endpoint()), s.Peer(), s.host.Cfg.OpenTimeout, context.DeadlineExceeded)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		case <-timer.C:
			if s.isBehindData(begun.Add(s.host.Cfg.OpenTimeout)) {
				timer.Reset(s.host.Cfg.Heartbeat)
				continue
			}
			// Check once more, in case Started has arrived at the same time.
			expired = true
		}
	}
}

// maxBehind is how long the queues of a link take to empty at 256 kbit/s.
const maxBehind = 3 * time.Minute

// isBehindData reports whether a message of the peer that was due at that time may still wait behind data on a slow
// link. A peer that dies meanwhile ends the wait by the loss of its link.
func (s *Parent) isBehindData(due time.Time) bool {
	node := s.Peer().Node.UUID
	slack := s.host.Port.Slack(node)
	isSlow := slack > time.Second && time.Since(s.host.Port.Moved(node)) < slack
	return isSlow && time.Since(due) < maxBehind && s.host.Hard.Err() == nil
}

// An earlyCancel is a cancel that was sent before the child's Started had arrived.
type earlyCancel struct {
	isAsked bool          // It was the first cancel of the context.
	waited  time.Duration // The wait for Started, if that has not come.
}

// enterLate cancels the child, and waits for a Started that the cancel has crossed. The child may have begun its work,
// and a parent with ReadLate must get what it sends. The wait ends with the child, or with the grace period.
func (s *Parent) enterLate(ctx context.Context, cause error) (early earlyCancel) {
	begun := time.Now()
	early.isAsked = s.Cancel(ctx, cause)
	grace, stop := context.WithTimeout(context.WithoutCancel(ctx), s.gracePeriod())
	defer stop()
	s.await(grace, func() bool {
		ended, _ := s.m.Ended()
		return s.entered || ended && !s.m.StartsLate()
	})
	if !s.HasStarted() {
		early.waited = time.Since(begun)
	}
	return early
}

// Leave ends the parent's side and returns the encoded result. err is what the block returned, ctx is the
// block's ctx, and outer is the ctx from which that was derived. Leave waits until the child has ended, and
// cancels it first if the block failed or outer is done. It gives up when the grace period after the cancel is
// over, or at once when the link is lost.
func (s *Parent) Leave(outer, ctx context.Context, err error) ([]byte, error) {
	return s.leave(outer, ctx, err, earlyCancel{})
}

// leave waits for the end of the child, and returns the opener's outcome. It cancels the child if the block has failed
// with err, or outer is done. early describes a cancel that was sent before the block.
func (s *Parent) leave(outer, ctx context.Context, err error, early earlyCancel) ([]byte, error) {
	if err != nil && ctx.Err() != nil && fault.IsCancellation(err, ctx.Err()) {
		err = fault.Sane(context.Cause(ctx)) // Unlike ctx.Err, the cause names the canceller.
	}
	interrupted := s.discard(err != nil)
	if err == nil {
		err = interrupted
	}
	// asked tells the machine that err caused the cancel, so err must be returned although the cancel is absorbed.
	asked := err != nil && (s.Cancel(ctx, err) || early.isAsked)
	if err == nil {
		s.stopSending(outer)
	}
	// With ReadLate, a result that crossed the cancel counts, even though outer ended during the wait.
	if waited := s.awaitChild(outer, early.waited); waited != nil && (!s.isLate || !s.State().Returned) {
		err = shutdown.Join(err, waited)
	}
	end := s.outerCause(outer, err)

	s.mu.Lock()
	ended, result, failure := s.ended()
	leaving := actorcontext.Leaving{Err: err, Asked: asked, Outer: end}
	// If the deadline has passed, the child may report it too, which is then no failure of its own.
	if isPast(outer) {
		leaving.Expired = context.DeadlineExceeded
	}
	err = s.m.Outcome(leaving)
	s.mu.Unlock()
	s.trail.RecordLeft(failure, err)
	// A side whose child was abandoned stays in the tables; see abandon.
	if ended {
		s.link.Remove(&s.Side)
	}
	s.trail.EndOpen(err) // This ends the span of a call. enter has ended that of a task.
	if err != nil {
		return nil, err
	}
	return result, nil
}

// Outcome waits for the end of the child and returns the encoded result, or the failure. If the child has
// ended, it returns that outcome even when ctx is done.
func (s *Parent) Outcome(ctx context.Context) (result []byte, err error) {
	// The task reads no messages while it waits, so a child that waits for credit could deadlock with it.
	s.step((*actorcontext.Machine).Awaits)
	if !s.await(ctx, func() (ended bool) {
		ended, result, err = s.ended()
		return ended
	}) {
		return nil, context.Cause(ctx)
	}
	return result, s.stopIfInterrupted(err)
}

// ended reports whether the context has ended, and returns its encoded result or its failure. s.mu is held.
func (s *Parent) ended() (ended bool, result []byte, failure error) {
	if ended, failure = s.m.Ended(); failure != nil {
		return ended, nil, failure
	}
	return ended, s.result, nil
}

// First returns the encoded value that the child sent with Started. It is set before the block runs.
func (s *Parent) First() []byte { return s.first }

// HasStarted reports whether the child has sent its first value.
func (s *Parent) HasStarted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entered
}

// LateResult returns what the endpoint returned although it had been canceled, if anything.
func (s *Parent) LateResult() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Without a failure, s.result is the ordinary result, or there is none yet.
	if _, failure := s.m.Ended(); failure == nil {
		return nil
	}
	return s.result
}

// stopSending ends this direction of the stream when the block has ended well. Otherwise a child
// that reads to the end would wait for the opener, which waits for the child.
func (s *Parent) stopSending(outer context.Context) {
	s.mu.Lock()
	running := s.m.State() == actorcontext.Running && !s.m.Stopped()
	s.mu.Unlock()
	if running {
		_ = s.Send(outer, actorcontext.Stop, nil) // It fails only if the context has ended or outer does.
	}
}

// isPast reports whether the deadline of ctx has passed, even if ctx is not done yet.
func isPast(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}

// outerCause returns the cause with which outer has ended, or nil. If the deadline of outer has passed, its
// timer may not have fired yet. If the block (err) or the child has failed, outerCause waits for that, but for
// a Heartbeat at most, because a user's own implementation of a ctx may never end.
func (s *Parent) outerCause(outer context.Context, err error) error {
	if isPast(outer) {
		s.mu.Lock()
		_, failure := s.m.Ended()
		s.mu.Unlock()
		if err != nil || failure != nil {
			_ = sleep.For(outer, s.host.Cfg.Heartbeat) // outer is checked below.
		}
	}
	if outer.Err() == nil {
		return nil
	}
	return fault.Sane(context.Cause(outer))
}

// awaitChild waits for the end of the child. If outer is done first, it cancels the child and returns outer's cause.
// After a cancel by any goroutine, it waits for the grace period and then abandons the child. spent is the part of that
// period that has passed already. The period begins anew if this process was frozen, and goes on while the answer may
// wait behind data.
func (s *Parent) awaitChild(outer context.Context, spent time.Duration) (err error) {
	var grace <-chan time.Time
	var overdue time.Time
	for done := outer.Done(); ; {
		s.mu.Lock()
		if ended, _ := s.m.Ended(); ended {
			s.mu.Unlock()
			return err
		}
		asked, changed := s.m.CancelCalled(), s.nextChange()
		s.mu.Unlock()
		if asked && grace == nil {
			timer := time.NewTimer(s.gracePeriod() - spent)
			defer timer.Stop()
			grace, done = timer.C, nil // From now on it does not matter whether outer is done.
		}
		select {
		case <-changed:
		case <-done: // Cancel the child, as if outer had ended during the block.
			err = fault.Sane(context.Cause(outer))
			s.Cancel(outer, err)
		case due := <-grace:
			if time.Since(due) > stallAfter {
				grace, spent = nil, 0
				continue
			}
			overdue = cmp.Or(overdue, due)
			if s.isBehindData(overdue) {
				grace = time.After(s.host.Cfg.Heartbeat)
				continue
			}
			s.abandon()
			return shutdown.Join(err, &fault.TooSlow{Actor: s.Peer(), Grace: s.gracePeriod().String()})
		}
	}
}

// abandon gives up a child that did not end in time. This side stays in the tables until the
// child does end, or the link is lost.
func (s *Parent) abandon() {
	s.host.Count.Abandoned.Add(1)
	s.trail.Record(journal.ContextAbandoned, nil)
	s.mu.Lock()
	s.abandoned = true
	ended, _ := s.m.Ended()
	s.mu.Unlock()
	if ended { // The child ended before abandoned was set, so nothing else removes this side.
		s.link.Remove(&s.Side)
	}
}

// Cancel asks the child to end because of cause, which may be nil. It does not wait for that end. Only the first call
// on a context that has not ended reports true. ctx gives only the trace and the user, so it may be done.
func (s *Parent) Cancel(ctx context.Context, cause error) bool {
	c := NewCancel(s.host.Canceller(ctx, s.Me()), cause)
	s.mu.Lock()
	if s.m.Cause() != nil { // An overrun or the close of the node has come first, and no user has asked for that.
		c.Canceller = s.Me()
	}
	seq, err := s.m.MaySend(actorcontext.Cancel)
	if err != nil || s.m.CancelCalled() {
		stop := s.stop
		ended, failure := s.m.Ended()
		s.mu.Unlock()
		if ended && failure == nil && stop != nil {
			stop(actorcontext.ErrAsked) // The child has returned, but the block may wait for its ctx.
		}
		return false
	}
	s.m.Sent(actorcontext.Cancel)
	s.broadcast() // awaitChild starts the grace period, and senders that wait for credit fail.
	s.mu.Unlock()

	// The spans are started without s.mu, because the tracer is the user's code.
	var inFlight *observe.CancelInFlight
	if !s.trail.IsQuiet() {
		inFlight = s.host.Observer.StartCancel(ctx, c, s.trail.Event(journal.CancelRequested))
	}
	s.mu.Lock()
	ended, failure := s.m.Ended()
	if !ended {
		s.inFlight = inFlight
	}
	s.mu.Unlock()
	if ended { // The child ended while the spans were started, so no cancel is needed.
		inFlight.End(failure, telemetry.AckAlreadyDone)
		return true
	}
	s.sendControlWait(actorcontext.Message{Kind: actorcontext.Cancel, Seq: seq, Payload: s.host.Marshal(c, s.Me())})
	s.mu.Lock()
	s.sentCancel = true
	s.broadcast()
	s.mu.Unlock()
	return true
}

// AwaitCancel waits until a cancel that another goroutine is sending has left, or the context has ended, or ctx is
// done. A closing node calls it before it flushes its port, so that the cancel is not lost.
func (s *Parent) AwaitCancel(ctx context.Context) {
	s.await(ctx, func() bool {
		ended, _ := s.m.Ended()
		return ended || s.sentCancel || !s.m.CancelCalled()
	})
}

// CheckBuffer returns an error if the size or the policy of b is out of range.
func CheckBuffer(b actorcontext.Buffer) error {
	if !b.IsValid() {
		return fmt.Errorf("buffer of Size %d and Overrun %d: want a Size from 0 to %d and one of the policies", b.Size, b.Overrun, actorcontext.MaxBuffer)
	}
	return nil
}

// Attend waits until the child has started, runs body, the opener's block, and leaves; see Leave. It returns the
// payload of the result, nil if there is none. The ctx of body ends with outer, and when the side is interrupted, as
// by a failure of the child. If the child does not start, body does not run.
func (s *Parent) Attend(outer context.Context, body func(context.Context, *Parent) error) (result []byte, err error) {
	ctx, stop := context.WithCancelCause(outer)
	defer stop(nil)
	s.scope = scope{ctx, &s.Side}
	s.interruptBy(stop)

	returned := false
	defer func() {
		if !returned { // body panicked or exited: the child must not outlive it.
			_, _ = s.Leave(outer, &s.scope, fmt.Errorf("%w: the opener's block did not return", fault.ErrClosed))
		}
	}()
	var early earlyCancel
	switch err = s.enter(outer, ctx); {
	case err == nil:
		err = fault.Sane(body(&s.scope, s))
	case s.isLate && outer.Err() != nil:
		early = s.enterLate(ctx, err)
		if !s.HasStarted() {
			break
		}
		// Only a result or a failure of the block takes the place of the cancel.
		if failed := fault.Sane(body(&s.scope, s)); failed != nil || s.State().Returned {
			err = failed
		}
	}
	returned = true
	return s.leave(outer, ctx, err, early)
}

// Raise allows the child at least d to end after a cancel.
func (s *Parent) Raise(d time.Duration) { shutdown.Raise(&s.grace, d) }

// Asked reports whether this side has canceled the other.
func (s *Parent) Asked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m.CancelCalled()
}
