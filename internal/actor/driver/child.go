package driver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/fxamacker/cbor/v2"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/actor/stacks"
	"github.com/tandem-actors/tandem/internal/base/joboutput"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/telemetry"
)

// A Child is the side of a context that runs the endpoint. It sends the endpoint's outcome exactly once, and abandons an
// endpoint that ignores its cancel.
type Child struct {
	Side

	owner       owner         // The actor that runs the endpoint.
	label       atomic.Uint64 // The [stacks.Label] of the endpoint's goroutine.
	keepsResult atomic.Bool   // The endpoint has returned, so a cancel of its actor must not replace the result.
	extraCalls  atomic.Int32  // See CountAs.
	watch       *stopwatch    // ownWatch, or that of the LocalCall from which it has expanded.
	ownWatch    stopwatch
	waitedMS    atomic.Int64 // One more than the wait of its run; see Began.
	// counted is set while the child counts toward MaxTasks. Only the goroutine that starts or ends the child
	// uses it, so it needs no lock.
	counted bool
	// ownsResult says that a local parent needs no copy of the result. Only the goroutine of the endpoint uses it.
	ownsResult bool

	// Side.mu guards what follows.
	settled   bool          // The outcome is decided: the endpoint has returned, or was refused or abandoned.
	isPartial bool          // The result accompanies an error, too.
	overdue   *time.Timer   // Abandons the endpoint if it ignores its cancel.
	killed    chan struct{} // Closed when the endpoint must stop without cleaning up. It is created on first use.
	reported  *error        // A failure to record although the endpoint returns a result. A pointer saves space.
	output    *string       // What the job has printed. It is sent along with an error.
}

// NewChild returns the side that runs e, an endpoint of the actor o, for the sender of msg, which is an Open or a
// Call. series holds the actor's metrics, and may be nil. localPeer is the opener's side if that is on this node, and
// otherwise nil. If the protocol forbids msg, NewChild returns an error, and the side must not be used.
func NewChild(h *Host, l link, o owner, series *observe.Series, e *Endpoint, msg *actorcontext.Message, localPeer *Parent) (*Child, error) {
	s := &Child{owner: o}
	s.child, s.watch = s, &s.ownWatch
	s.init(h, l, msg.Kind, actorcontext.About{
		Side: actorcontext.Child, Me: *o.Self(), Peer: msg.Caller, Context: msg.Context, Endpoint: e.Name,
	}, cmp.Or(e.Buffer, h.Cfg.Buffer))
	s.trail.Series = series
	s.trail.Task = e.Task != nil
	s.grace.Store(int64(shutdown.Clamp(e.Grace)))
	if localPeer != nil { // Two sides on one node share a lock, so that each can pass messages straight to the other.
		s.localPeer = &localPeer.Side
		s.mu = localPeer.mu
		localPeer.localPeer = &s.Side
	}
	// init has set Born if the opener is on another node. Within a node, only tasks get it: most calls are so short
	// that reading the clock would slow them down.
	if localPeer != nil && s.trail.Task {
		s.trail.Born = time.Now()
	}
	_, err := s.m.Receive(msg)
	if err == nil {
		s.taskContext(msg)
	}
	return s, err
}

// taskContext creates the ctx in which the endpoint runs. It is done when the actor is canceled, the opener cancels,
// the opener's deadline passes, or the link is lost; its cause says which.
//
// The deadline timer runs a Heartbeat longer than the opener's. It matters only if the opener is gone, because a live
// opener cancels first and gives its reason. If both timers expired together, a race would decide which error each
// side gets.
func (s *Child) taskContext(msg *actorcontext.Message) {
	ctx, stop := context.WithCancelCause(context.Background())
	s.stop = stop
	if msg.Timeout > 0 && msg.Timeout < never { // The sum below must not overflow.
		limited, release := context.WithTimeoutCause(ctx, msg.Timeout+s.host.Cfg.Heartbeat, s.expiry())
		ctx, s.stop = limited, func(cause error) {
			stop(cause)
			release()
		}
	}
	ctx, baggage := work.CutDescent(ctx, msg.Baggage)
	state, baggage := work.CutTracestate(baggage)
	s.trail.Ctx = s.trail.StartRun(telemetry.ExtractBaggage(ctx, baggage), msg.Trace, state)
	s.scope = scope{s.trail.Ctx, &s.Side}
}

// expiry returns the cancel that ends the endpoint when its opener's deadline has passed. The opener is the
// canceller, because it set the deadline.
func (s *Child) expiry() *fault.Canceled {
	return &fault.Canceled{Canceller: s.Peer(), Cause: context.DeadlineExceeded, Source: s.Me(), Wave: identity.New(), Hop: 1}
}

// Run runs the endpoint and sends its outcome. A panic or a runtime.Goexit in the endpoint counts as its
// failure.
//
// label identifies the goroutine, so that its stack can be found if the endpoint is abandoned. arg is the encoded argument.
// t is the endpoint's turn, or nil.
func (s *Child) Run(label stacks.Label, e *Endpoint, t *mailbox.Turn, arg []byte) {
	s.label.Store(uint64(label))
	s.trail.RecordOpened()
	s.watch.start(s.host, 1)
	var result []byte
	shutdown.Guard(func() (err error) {
		result, err = e.run(&s.scope, t, s, s, arg)
		return err
	}, func(err error) {
		_ = s.discard(false) // finish gets the cause from the machine.
		if s.ownsResult = e.ownsResult(); !s.ownsResult {
			result = s.cloneLarge(result)
		}
		s.end(result, err)
	})
}

// LeaveForCaller ends the parent's side after an inline endpoint has called runtime.Goexit. The endpoint ran on
// the caller's goroutine, so the caller cannot call Leave itself.
func (s *Child) LeaveForCaller() {
	// The caller's ctx is not known here. With Hard in its place, only an abort of the node cuts the wait short.
	_, _ = s.localPeer.parent.Leave(s.host.Hard, s.host.Hard, nil) // The caller is gone, so the error is dropped.
}

// end handles the return of the endpoint. If the endpoint was abandoned meanwhile, its outcome is only logged.
func (s *Child) end(result []byte, err error) {
	if err != nil {
		err = s.owner.AsDrained(err)
	} else if value.IsAskForJSON(result) {
		s.CountAs(0) // The caller repeats the call.
	}
	if !s.finish(result, err) { // It was abandoned.
		s.endedLate(err)
	}
}

// finish sends the endpoint's outcome to the opener and releases the side's resources. It does nothing and
// reports false if the outcome was decided before.
func (s *Child) finish(result []byte, err error) bool {
	s.mu.Lock()
	if !s.settle() {
		s.mu.Unlock()
		return false
	}
	stop := s.stop // sendLater may replace s.stop, but this one ends the endpoint's ctx.
	// The deadline's timer cancels the ctx without informing the machine, so do that now.
	expired := context.Cause(s.scope.Context)
	if expired == nil || s.m.Interrupt(expired) == 0 || s.recorded {
		// expired is kept only if the deadline ended the task and that is not in the journal yet.
		expired = nil
	}
	s.recorded = s.recorded || expired != nil
	if large := s.host.CheckSize(result); err == nil && large != nil {
		err = fmt.Errorf("result of %q: %w", s.Endpoint(), large)
	}
	ended, _ := s.m.Ended()
	sent, _ := s.m.MaySend(actorcontext.Error) // It is 0 until the task has sent Started (rule R5).
	// The machine decides whether the opener gets a Return or an Error. out is the error to send.
	kind, out := s.m.End(shutdown.Because(&s.scope, err))
	cause, reported := s.m.Cause(), s.reported
	hasResult := err == nil || s.isPartial
	s.mu.Unlock()
	if err != nil {
		if cause != nil && !s.HoldsActor() { // An actor that the task holds reports its own end.
			s.owner.TaskFailed(out, cause)
		}
		out = withStack(out, err)
	}
	if expired != nil {
		s.trail.Record(journal.CancelReached, expired)
	}
	// The task returned before it sent Started (scenario B-09). The error shows its result, which is otherwise lost.
	if kind == actorcontext.Error && err == nil && cause == nil {
		out = fmt.Errorf("%w: it returned %s", out, diagnose(result))
	}
	switch {
	case ended: // The link was lost, so the opener cannot be told.
		s.logUnreported(err, cause)
	case kind == actorcontext.Return:
		out = s.sendResult(result)
	case hasResult: // The endpoint returned a result that does not count. Send it along as a late one.
		s.sendError(out, result)
	default:
		s.sendError(out, nil)
	}
	s.releaseSlot()
	isRefused := err != nil && sent == 0 && s.trail.IsRefusal(out)
	// The opener has got the result, but the journal and metrics show the failure from ReportFailure.
	if out == nil && reported != nil {
		out = *reported
	}
	s.trail.EndRun(out, isRefused)
	s.count(out, isRefused)
	s.link.Remove(&s.Side)
	stop(nil)
	s.owner.Finish(&s.Side)
	return true
}

// withStack returns out, the error with which a context ends. If out is a cancel and the endpoint's own error
// err has a stack trace, the result is a copy of out with that trace.
func withStack(out, err error) (with error) {
	defer func() {
		if recover() != nil { // Trace is user code and may panic.
			with = out
		}
	}()
	c, isCancel := out.(*fault.Canceled) //nolint:errorlint // A wrapped cancel must not be replaced.
	traced, ok := errors.AsType[interface {
		error
		Trace() string
	}](fault.Sane(err))
	if !isCancel || !ok || errors.Is(c, traced) { // A cause of c carries its own stack.
		return out
	}
	// Other tasks may share c, so it must not be modified.
	own := *c
	own.Stack = traced.Trace()
	return &own
}

// AcquireSlot counts the endpoint toward MaxTasks and returns the node's new number of tasks. It does not enforce the
// limit: the caller compares, and calls Refuse if there are too many.
func (s *Child) AcquireSlot() (tasks int64) {
	s.counted = true
	return s.host.Count.Tasks.Add(1)
}

// releaseSlot undoes AcquireSlot. It is called at the moment when the port accepts the child's last message. If
// it were later, an opener that has seen the end could still find the slot taken. If it were earlier, a peer
// that reads nothing could make the node hold more than MaxTasks tasks.
func (s *Child) releaseSlot() {
	if s.counted {
		s.counted = false
		s.host.Count.Tasks.Add(-1)
	}
}

// Refuse undoes NewChild for a child whose endpoint will not run because of err. It sends nothing to the opener; the
// caller reports err.
func (s *Child) Refuse(err error) {
	s.mu.Lock()
	s.settle()
	s.mu.Unlock()
	s.releaseSlot()
	s.stop(err)
	s.trail.EndRun(err, true)
}

// logUnreported logs an endpoint's failure that cannot be sent to the opener, unless the failure only repeats
// the cancel (scenarios B-27, I-13).
func (s *Child) logUnreported(err, cause error) {
	if err != nil && !fault.IsCancellation(err, cause) {
		// Log: A task failed when nobody was left to get the error. This is the only record of it.
		s.host.Cfg.Logger.ErrorContext(s.trail.Ctx, "failure not told", slog.String("actor", s.Me().Name), slog.String("endpoint", s.Endpoint()), slog.String("opener", s.Peer().String()), slog.String("error", err.Error()))
	}
}

// sendResult sends the result, in order after the stream's data. It waits for room until the link is lost or the node
// closes. If the opener cancels meanwhile, the context ends with that cancel instead. sendResult returns the error
// that it has sent in place of the result, or nil. A large result for a local opener is not copied here.
func (s *Child) sendResult(result []byte) error {
	again, err := s.trySend(actorcontext.Return, result)
	if again != nil {
		err = s.sendLater(again, result)
	}
	if err != nil {
		s.withdraw(result)
		s.mu.Lock()
		// If a cancel ended the wait, the opener must get that cancel (rule R8).
		_, err = s.m.End(err)
		s.mu.Unlock()
		s.sendError(err, result)
	}
	return err
}

// sendLater sends the result when there is room for it. again is the channel that the first try returned. The wait
// has a ctx of its own, which ends when the task is interrupted or the node closes.
func (s *Child) sendLater(again <-chan struct{}, result []byte) (err error) {
	ctx, stop := context.WithCancelCause(s.host.Closing)
	defer stop(nil)
	s.interruptBy(stop)
	for again != nil && err == nil {
		if err = AwaitRoom(ctx, again); err == nil {
			again, err = s.trySend(actorcontext.Return, result)
		}
	}
	return err
}

// sendError ends the context with err. late is the result of an endpoint that
// returned one although it was canceled (scenario C-19).
func (s *Child) sendError(err error, late []byte) {
	// If err only reports a cancel, the opener gets that cancel without its wrappers.
	if c, ok := fault.Told(err); ok {
		if c == nil { // The task canceled itself (scenario C-16).
			c = NewCancel(s.Me(), nil)
		}
		err = s.trail.TellOpener(c)
	}
	s.mu.Lock()
	if s.output != nil {
		err = joboutput.Error{Err: err, Output: *s.output}
	}
	s.mu.Unlock()
	box := s.host.Marshal(err, s.Me())
	// An Error is never sent in chunks, so a late result that does not fit into its frame is dropped.
	if len(box)+len(late)+actorcontext.Overhead > s.host.Port.MaxFrame() {
		late = nil
	}
	s.mu.Lock()
	// The machine refuses if the context has ended meanwhile, for example with its link. Then nothing is sent.
	seq, misuse := s.m.MaySend(actorcontext.Error)
	if misuse == nil {
		s.m.Sent(actorcontext.Error)
	}
	s.mu.Unlock()
	if misuse == nil {
		s.sendControlWait(actorcontext.Message{Kind: actorcontext.Error, Seq: seq, Payload: box, Late: late})
	}
}

// ReportOutput says what the job of the endpoint that runs in ctx has printed last. If the endpoint fails, its caller
// finds text in the field Output of the error.
func ReportOutput(ctx context.Context, text string) {
	if s := Running(ctx); s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.output = &text
	}
}

// diagnose returns an encoded value as text for an error message, cut to 200 characters.
func diagnose(b []byte) string {
	text, err := cbor.Diagnose(b)
	if err != nil { // b is raw bytes, not CBOR.
		text = fmt.Sprintf("%q", b[:min(len(b), 200)])
	}
	return fmt.Sprintf("%.200s", text)
}

// KeepResult says that the endpoint has returned, so that a cancel of its actor no longer replaces its result.
func (s *Child) KeepResult() { s.keepsResult.Store(true) }

// SendResultWithError makes the opener get a result that the endpoint returns along with an error, as a late one.
func (s *Child) SendResultWithError() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isPartial = true
}

// A BatchPeer is the caller of an endpoint that runs for one of several messages. It needs no result.
type BatchPeer struct{ *Child }

// KeepResult does nothing, because a cancel of the actor must still reach the next message.
func (BatchPeer) KeepResult() {}

// KeepsResult reports whether KeepResult has been called.
func (s *Child) KeepsResult() bool { return s.keepsResult.Load() }

// Begin adds the endpoint to its actor's tasks, so that a cancel of the actor reaches it. It reports false if the
// actor has been canceled already; the endpoint must not run then.
func (s *Child) Begin() bool { return s.owner.Begin(&s.Side) }

// InterruptFirst cancels the endpoint with c, and records that c has arrived. It does nothing and returns false if the
// task has ended or was canceled before. A cancel by ID uses the result to tell its canceller whether this request
// stopped the task.
func (s *Child) InterruptFirst(c *fault.Canceled) (isFirst bool) {
	s.mu.Lock()
	isNew := s.m.Cause() == nil && !s.recorded && !s.settled
	s.recorded = s.recorded || isNew
	s.mu.Unlock()
	if !isNew {
		return false
	}
	// Reached stores its span in c, so it must run before the task can see c.
	s.trail.Reached(c)
	s.step(func(m *actorcontext.Machine) actorcontext.Do {
		do := m.Interrupt(c)
		isFirst = do != 0
		return do
	})
	return isFirst
}
