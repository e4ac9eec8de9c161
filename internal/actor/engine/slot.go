package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// progressPause is the shortest time between two reports that have only new progress.
const progressPause = 50 * time.Millisecond

var errLeaseEnded = errors.New("the lease of its run has ended")

// A Slot is the right to do one run. It is granted, bound to an attempt, and then claimed by the call of that attempt.
// It is free again when the handler has returned, or when it is closed before the handler has begun.
type Slot struct {
	table      *SlotTable
	changed    chan struct{} // Signals that report must be sent. A local slot has it only for a wait.
	progressed chan struct{} // The same if only its progress is new. Nil for a local slot.

	taking context.Context // Nil unless it is a [localSlot].

	// The mutex of table guards what follows.
	key      callKey
	lane     *lane // Nil without a limit, and once the slot is free.
	attempt  *goworker.Attempt
	call     *driver.Child
	turn     *mailbox.Turn
	lease    *time.Timer
	report   goworker.Report
	isClosed bool
	stream   *driver.Child   // The side on which Serve runs, or nil.
	handler  context.Context // That of the handler while it runs.
	boundAt  time.Time       // Zero if it was granted by then.

	// Only a local slot has these.
	follower goworker.Follower // It is set before the call arrives.
	unwatch  func()            // Undoes watchForStop, or is nil.
	isUsed   bool
}

func (s *Slot) grant() (wantsMore bool) {
	s.report.IsGranted = true
	chans.Signal(s.changed)
	return false
}

// Serve passes the reports of s to send. It returns when ctx is done or the node closes.
func (s *Slot) Serve(ctx context.Context, send func(goworker.Report) error) error {
	n := s.table.node
	var actorEnds <-chan struct{}
	stream := driver.Running(ctx)
	s.change(func() {
		s.stream = stream
		if s.lane != nil {
			actorEnds = s.key.actor.Canceled()
		}
	})
	drains, progressed := n.notDraining.Done(), s.progressed
	var paused <-chan time.Time
	var last goworker.Report
	for isOpen := true; isOpen; {
		select {
		case <-drains:
			drains = nil
			s.change(s.revoke)
		case <-actorEnds:
			actorEnds = nil
			s.change(s.revoke)
		case <-progressed:
			progressed, paused = nil, time.After(progressPause)
		case <-paused:
			progressed = s.progressed
		case <-s.changed:
		case <-ctx.Done():
			isOpen = false
		case <-n.monitor.closed:
			isOpen = false
		}
		if next := s.Report(); next != last {
			last = next
			if err := send(next); err != nil {
				return err
			}
		}
	}
	return nil
}

// change calls f under the lock, and has the report sent.
func (s *Slot) change(f func()) {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	f()
	chans.Signal(s.changed)
}

// Report returns the current state of s.
func (s *Slot) Report() goworker.Report {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	return s.report
}

// Apply carries out an order of the manager.
func (s *Slot) Apply(o goworker.Order) {
	if o.IsOverdue {
		s.reportStop()
	}
	s.change(func() {
		if o.Attempt != nil && !s.report.IsBound {
			s.bind(o.Attempt)
		}
		if o.Lease > 0 && !s.report.HasEnded {
			s.stopLease()
			s.lease = time.AfterFunc(o.Lease, s.expire)
		}
		if o.Revoke {
			s.revoke()
		}
		if o.IsOverdue && s.stream != nil {
			s.stream.MarkWaiting()
		}
	})
}

// reportStop tells the manager which cancel the handler ignores, because nobody may live to see it return.
func (s *Slot) reportStop() {
	s.table.mu.Lock()
	handler, isKnown := s.handler, s.report.Stop != nil
	s.table.mu.Unlock()
	if handler == nil || isKnown {
		return
	}
	canceled, ok := errors.AsType[*fault.Canceled](context.Cause(handler))
	if !ok {
		return
	}
	stop, isClosing := fault.Marshal(canceled, s.key.actor.ID), s.table.node.IsClosed()
	s.change(func() {
		if !s.report.HasEnded {
			s.report.Stop, s.report.IsClosing = &stop, isClosing
		}
	})
}

// bind lets the call of a claim s. The lock is held.
func (s *Slot) bind(a *goworker.Attempt) {
	s.attempt, s.key.run = a, a.Run
	s.report.IsBound = true
	if !s.report.IsGranted {
		s.boundAt = time.Now()
	}
	s.table.expect(s)
}

// Close follows Serve and the last Apply. A handler that still runs keeps the slot.
func (s *Slot) Close() { s.change(s.close) }

// close is Close while the lock is held. It may be repeated.
func (s *Slot) close() {
	if s.isClosed {
		return
	}
	s.isClosed = true
	s.revoke()
	s.table.forget(s)
	s.table.open--
	if s.unwatch != nil {
		s.unwatch()
	}
	if !s.report.HasBegun {
		s.stopLease()
		s.table.leave(s)
	}
}

// revoke refuses the call of s, unless its handler has begun. The lock is held.
func (s *Slot) revoke() {
	if !s.report.HasBegun {
		s.report.IsRevoked = true
		s.turn.Refuse(fault.ErrDraining)
	}
}

// stopLease stops the timer of the lease. The lock is held.
func (s *Slot) stopLease() {
	if s.lease != nil {
		s.lease.Stop()
	}
}

// expire cancels the handler at the end of its lease. The manager does so too, but it may be cut off or frozen.
func (s *Slot) expire() {
	var call *driver.Child
	s.change(func() {
		s.revoke()
		if s.report.HasBegun && !s.report.HasEnded {
			s.report.IsExpired, call = true, s.call
		}
	})
	if call != nil {
		call.InterruptFirst(driver.NewCancel(s.table.node.ID, errLeaseEnded))
	}
}

// run starts j, the call that has claimed s.
func (s *Slot) run(j job) {
	e := *j.endpoint
	if e.Task != nil {
		e.Task = inSlot(s, e.Task)
	} else {
		e.Func = inSlot(s, e.Func)
	}
	j.endpoint, e.Inline = &e, false
	s.table.node.workers.run(j)
	s.change(func() {
		s.turn = j.turn
		if s.report.IsRevoked { // That has happened before the turn was in its mailbox.
			s.revoke()
		} else if s.taking != nil && e.Mailbox != nil {
			s.watchForStop()
		}
	})
}

// inSlot returns an endpoint that runs endpoint as the attempt of s.
func inSlot[P driver.Peer](s *Slot, endpoint func(context.Context, P, []byte) ([]byte, error)) func(context.Context, P, []byte) ([]byte, error) {
	return func(ctx context.Context, peer P, arg []byte) (_ []byte, err error) {
		a := s.attempt
		run := &runContext{Context: ctx, slot: s, attempt: attempt.Attempt{
			Run: a.Run, By: s.call.Peer().Name, Number: a.Number, Retries: a.Retries, Tick: a.Tick, After: a.After, Report: s.setProgress,
			Awaited: a.Awaited, ReadAfter: s.table.ReadAfter, Decode: value.DecodeStored,
			MayMove: a.MayMove, IsStrict: a.IsStrict,
		}}
		run.attempt.OnReturn = run.noteReturn
		// The gate of a term may still hold the call back or refuse it, so its guard begins the run.
		if s.key.actor.term == nil {
			if err := beginRun(run); err != nil {
				return nil, err
			}
		}
		defer func() { run.end(err) }()
		result, err := endpoint(run, peer, arg)
		if err != nil {
			err = markSnooze(ctx, err)
		}
		return result, err
	}
}

// markSnooze returns the error of a run's handler, which is no failure if it is a snooze. A cancel wins over that.
func markSnooze(ctx context.Context, err error) error {
	s, ok := errors.AsType[*attempt.Snooze](fault.Sane(err))
	switch {
	case !ok:
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return &attempt.Snooze{Delay: s.Delay, IsInRun: true}
}

// setProgress passes p to the follower, or else keeps it for the next report.
func (s *Slot) setProgress(p attempt.Progress) {
	p.Text = strings.ToValidUTF8(fmt.Sprintf("%.256s", p.Text), "\uFFFD")
	s.table.mu.Lock()
	isFollowed := !s.report.HasEnded && !s.isClosed
	if isFollowed && s.follower == nil {
		s.report.Progress = new(p)
		chans.Signal(s.progressed)
	}
	s.table.mu.Unlock()
	if isFollowed && s.follower != nil {
		s.follower.Progressed(p)
	}
}

// A runContext is the ctx of the handler of a run.
type runContext struct {
	context.Context
	slot     *Slot
	attempt  attempt.Attempt
	began    time.Time
	deadline time.Time // Zero unless the timeout counts from the begin. The manager enforces it.

	hasReturned bool // The facts say whether a stop had reached the handler.
}

// Value implements [context.Context].
func (c *runContext) Value(key any) any {
	if _, ok := key.(attempt.Key); ok {
		return &c.attempt
	}
	return c.Context.Value(key)
}

// Deadline implements [context.Context].
func (c *runContext) Deadline() (time.Time, bool) {
	if c.deadline.IsZero() {
		return c.Context.Deadline()
	}
	return c.deadline, true
}

// String keeps package fmt from reading fields that change concurrently when a program prints its ctx.
func (*runContext) String() string { return "attempt of a run" }

// beginRun records that the handler of a run begins in ctx, or returns its refusal. It does nothing for a plain call.
func beginRun(ctx context.Context) (refusal error) {
	c, isRun := ctx.(*runContext)
	if !isRun {
		return nil
	}
	if refusal = c.begin(); refusal == nil && c.slot.follower != nil {
		c.slot.follower.Begun() // It takes the manager's lock, which comes before that of the table.
	}
	return refusal
}

func (c *runContext) begin() (refusal error) {
	s := c.slot
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	s.noticeStop()
	if s.report.IsRevoked || !s.report.IsGranted {
		return fault.ErrDraining
	}
	if err := s.table.exclude(s.attempt); err != nil {
		return err
	}
	c.began = time.Now()
	s.call.Began(c.began, s.attempt.Due)
	if timeout := s.attempt.Timeout; timeout > 0 {
		c.deadline = c.began.Add(timeout)
	}
	s.report.HasBegun, s.handler = true, c.Context
	chans.Signal(s.changed)
	return nil
}

// noteStop records whether a stop has reached the handler by now.
func (c *runContext) noteStop() {
	f := &c.attempt.Facts
	if canceled, ok := errors.AsType[*fault.Canceled](context.Cause(c.Context)); ok {
		f.Stop, f.IsClosing = canceled, c.slot.table.node.IsClosed()
	}
	// The handler may see its deadline before the cancel arrives.
	if deadline, ok := c.Deadline(); ok && !time.Now().Before(deadline) {
		f.IsLate = true
	}
}

// noteReturn records that the handler has returned err. It implements [attempt.Attempt].OnReturn.
func (c *runContext) noteReturn(err error) {
	c.hasReturned = true
	c.noteStop()
	f := &c.attempt.Facts
	isUndisturbed := c.Err() == nil && !f.IsLate
	// With these very values, a handler says that it has done nothing. A wrapped one may be from halfway through its work.
	isRefusal := err == fault.ErrBusy || err == fault.ErrDraining //nolint:errorlint // Must not unwrap.
	f.IsDone = isUndisturbed && err == nil
	f.HasFailed = isUndisturbed && err != nil && !isRefusal
}

// end frees the slot after its endpoint has returned err, and reports how the handler has ended.
func (c *runContext) end(err error) {
	s := c.slot
	if !c.hasReturned {
		c.noteStop()
	}
	facts := c.attempt.Facts
	if hint, ok := errors.AsType[attempt.Hint](fault.Sane(err)); ok {
		facts.NoRetry, facts.RetryIn = hint.RetryHint()
	}
	var stop *[]byte
	if facts.Stop != nil {
		stop = new(fault.Marshal(facts.Stop, s.key.actor.ID))
	}
	s.change(func() {
		if !s.report.HasBegun {
			return
		}
		s.report.HasEnded, s.report.Took = true, time.Since(c.began)
		s.report.SetFacts(facts, stop)
		s.handler = nil
		s.noteLoss(&facts)
		s.stopLease()
		s.table.leave(s)
		s.table.readmit(s.attempt)
	})
}
