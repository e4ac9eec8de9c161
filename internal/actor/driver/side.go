// Package driver runs one side of a context. The state machine of package context makes the decisions, and the
// driver carries them out: it sends messages, wakes readers, cancels tasks and sets timers. It handles encoded
// bytes only; package cluster adds the types.
//
// # From call to end
//
// The side that opens a context is the [Parent], and the side that runs the endpoint is the [Child]. The opener
// calls [NewParent] and sends the message that [Parent.Opening] returns. [Parent.Attend] then runs the opener's block,
// the function that uses the context, on the opener's own goroutine. The node of the other actor calls
// [NewChild] and runs [Child.Run] on a worker. The block and the endpoint are each called the local task of
// their side.
//
// From then on, the goroutine that reads the link passes each message to Receive or ReceiveError, which never
// block. The machine returns a set of actions. Those that need the side's lock run under it, and the others run
// after it is released. When the endpoint returns, the child sends its result or error (rule R8). When the
// block returns, [Parent.Leave] decides what the opener gets (rules R9 and R10).
//
// If both sides are on one node, each is the local peer of the other: they share a lock and pass messages
// without encoding them as frames. A call within a node starts as a [LocalCall], which has no sides at all.
//
// An actor may open contexts on itself. That cannot deadlock, since endpoints run concurrently.
package driver

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/chunks"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// A Side is what both sides of a context have in common: an [actorcontext.Machine], and the state with which it sends
// and receives messages. Each Side is part of a [Parent] or a [Child], so that one allocation holds both.
//
// The reader of the link calls Receive and ReceiveError. The other methods are called by the local task and by
// the goroutines that cancel it.
type Side struct {
	*stream // nil if the context is a call.

	// Exactly one of these is set. It is the value that contains this Side.
	parent *Parent
	child  *Child

	trail      observe.Trail // The state for tracing, metrics and the journal.
	host       *Host
	link       link                // Leads to the peer's node.
	localPeer  *Side               // The other side, if it is on this node. The two share mu.
	scope      scope               // The ctx of the local task. A call's parent has none.
	in         [numSorts]neighbors // Its position in each [List].
	grace      atomic.Int64        // How long the child may take to end, if longer than CancelGrace.
	holdsActor atomic.Bool         // The context only keeps an actor alive.
	onlyWaits  atomic.Bool         // The context only waits for something that may never come.
	decoding   atomic.Bool         // A goroutine is decoding an error that the peer has sent.

	mu   *sync.Mutex // Guards what follows. Nothing waits while holding it.
	lock sync.Mutex  // mu points here, except in a child that has a local peer.
	m    actorcontext.Machine

	sending  *chunks.Sending         // The value that is being sent in chunks, or nil.
	expected uint64                  // The peer has withdrawn all chunked values with lower numbers.
	stop     context.CancelCauseFunc // Ends the local task.
	changed  chan struct{}           // Closed at the next change; nil if no goroutine waits.
	leaving  bool                    // The local task has ended and reads no more messages.
	recorded bool                    // The cancel of the local task is in the journal.
}

// init prepares a side that is not in any table yet. kind is Open or Call, and l leads to the peer's node. buffer
// limits the stream messages that this side has received and not read.
func (s *Side) init(h *Host, l link, kind actorcontext.Kind, about actorcontext.About, buffer actorcontext.Buffer) {
	s.host, s.link = h, l
	s.m = actorcontext.New(about, buffer)
	s.mu = &s.lock
	s.trail.On, s.trail.About = h.Observer, s.m.About()
	// Most calls within a node are so short that reading the clock would slow them down.
	if !l.IsLocal() {
		s.trail.Born = time.Now()
	}
	if kind == actorcontext.Open {
		s.stream = &stream{front: front{drops: buffer.Overrun == actorcontext.OverrunDrops, every: uint32(s.m.GrantEvery())}}
	}
}

// AsParent returns the parent that s is part of, or nil if s runs the endpoint.
func (s *Side) AsParent() *Parent { return s.parent }

// AsChild returns the child that s is part of, or nil if s has opened the context.
func (s *Side) AsChild() *Child { return s.child }

// ID returns the ID of the context. It needs no lock because the ID never changes. The same holds for Which,
// Me, Peer and Endpoint.
func (s *Side) ID() identity.UUID { return s.m.About().Context }

// Which returns whether s is the parent or the child.
func (s *Side) Which() actorcontext.Side { return s.m.About().Side }

// Me returns the actor on this side.
func (s *Side) Me() identity.ActorID { return s.m.About().Me }

// Peer returns the actor on the other side.
func (s *Side) Peer() identity.ActorID { return s.m.About().Peer }

// Endpoint returns the name of the endpoint that the context runs.
func (s *Side) Endpoint() string { return s.m.About().Endpoint }

// IsLocal reports whether the other side is on this node, too.
func (s *Side) IsLocal() bool { return s.localPeer != nil }

// Owner returns the [Host.Owner].
func (s *Side) Owner() any { return s.host.Owner }

// AsNode turns err into a remote error whose source is this node, so that it cannot pass as a refusal by the actor.
func (s *Side) AsNode(err error) error { return s.host.AsNode(err) }

// Trail returns the side's state for tracing, metrics and the journal.
func (s *Side) Trail() *observe.Trail { return &s.trail }

// HoldActor marks the context as one that only keeps an actor alive for its owner on another node. The owner's
// drain does not wait for such a context.
func (s *Side) HoldActor() { s.holdsActor.Store(true) }

// HoldsActor reports whether HoldActor was called.
func (s *Side) HoldsActor() bool { return s.holdsActor.Load() }

// MarkWaiting says that the context does no more work, so that a drain does not wait for it.
func (s *Side) MarkWaiting() { s.onlyWaits.Store(true) }

// OnlyWaits reports whether the context waits for something that may never come.
func (s *Side) OnlyWaits() bool {
	return s.onlyWaits.Load() || s.Endpoint() == observe.WaitEndpoint || s.Endpoint() == observe.TopicEndpoint
}

// step calls decide with s.mu held and carries out the actions that it returns.
func (s *Side) step(decide func(*actorcontext.Machine) actorcontext.Do) {
	s.mu.Lock()
	pending := s.applyLocked(decide(&s.m))
	s.mu.Unlock()
	s.runEffects(pending)
}

// await waits until isDone returns true, and returns false if ctx is done first. isDone is called with s.mu
// held. It is called once more after ctx is done, because the end of the context also cancels the ctx of its
// block and must not be missed.
func (s *Side) await(ctx context.Context, isDone func() bool) bool {
	for {
		isLast := ctx.Err() != nil
		s.mu.Lock()
		if isDone() {
			s.mu.Unlock()
			return true
		}
		changed := s.nextChange()
		s.mu.Unlock()
		if isLast {
			return false
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// nextChange returns a channel that the next broadcast closes. s.mu is held.
func (s *Side) nextChange() <-chan struct{} {
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// broadcast wakes all goroutines that wait for a change of the side's state. s.mu is held.
func (s *Side) broadcast() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// effects are the actions that remain after applyLocked, with the state that they need. They run without s.mu.
type effects struct {
	do             actorcontext.Do
	stop           context.CancelCauseFunc // Ends the local task; nil if that has no ctx of its own.
	cause, failure error                   // What interrupted the local task, and what ended the context.
	acked          *observe.CancelInFlight // The trace of a cancel that has now been answered, or nil.
	abandoned      bool                    // The opener has stopped waiting, so Leave does not remove the side.
}

// applyLocked carries out the actions of do that need s.mu, which is held. The caller must pass the result to
// runEffects after unlocking.
func (s *Side) applyLocked(do actorcontext.Do) effects {
	// This is the fast path for a stream message, which only needs to wake a reader.
	if do&^(actorcontext.Deliver|actorcontext.Drop) == 0 {
		if do != 0 {
			s.box.signal()
		}
		return effects{}
	}
	r := effects{do: do, stop: s.stop, cause: s.m.Cause()}
	_, r.failure = s.m.Ended()
	if do&actorcontext.Interrupt != 0 && s.child != nil && isKill(r.cause) {
		s.child.kill() // The task must see the kill by the time its ctx is done.
	}
	if do&actorcontext.Finish != 0 && r.cause == nil && s.m.CancelCalled() {
		// The child returned before the cancel reached it. The block is interrupted all the same.
		r.cause, r.do = actorcontext.ErrAsked, do|actorcontext.Interrupt
	}
	if p := s.parent; p != nil && do&(actorcontext.Acked|actorcontext.Finish) != 0 {
		// The end of the context also answers a cancel, since the Ack may never arrive.
		r.acked, p.inFlight = p.inFlight, nil
		r.abandoned = p.abandoned
	}
	if do&(actorcontext.Enter|actorcontext.EndStream|actorcontext.Interrupt|actorcontext.SendAck|actorcontext.Finish|actorcontext.Resume) != 0 {
		// SendAck is included because a cancel must end a wait for credit, even if the task was interrupted
		// before.
		s.broadcast()
	}
	if s.stream != nil && do&(actorcontext.Deliver|actorcontext.EndStream|actorcontext.Interrupt|actorcontext.Finish) != 0 {
		s.box.signal()
	}
	return r
}

// runEffects carries out what applyLocked has left. s.mu must not be held.
func (s *Side) runEffects(r effects) {
	if r.do == 0 {
		return
	}
	if r.do&actorcontext.Late != 0 {
		s.host.Count.Late.Add(1)
	}
	if r.do&actorcontext.Finish != 0 && r.abandoned {
		s.link.Remove(s)
	}
	if r.do&actorcontext.Interrupt != 0 {
		if _, overrun := r.cause.(*fault.Overrun); overrun { //nolint:errorlint // A wrapped one is the peer's.
			s.host.Count.Overruns.Add(1)
			s.trail.Record(journal.Overrun, r.cause)
		}
		if s.child != nil {
			s.child.startGrace()
		}
		if r.stop != nil {
			r.stop(r.cause)
		}
	}
	if r.do&actorcontext.SendAck != 0 {
		s.sendControl(actorcontext.Message{Kind: actorcontext.Ack})
	}
	if r.do&actorcontext.SendGrant != 0 {
		s.grant()
	}
	r.acked.End(r.failure, telemetry.AckAcked)
}

// Interrupt makes the local task end because of cause, unless it was interrupted before (rule R7). It sends nothing
// to the peer.
func (s *Side) Interrupt(cause error) {
	s.step(func(m *actorcontext.Machine) actorcontext.Do { return m.Interrupt(cause) })
}

// Lose ends the context because of err, which says that the peer is gone or has broken the protocol. It sends
// nothing; [Side.GiveUp] tells a peer that may still be alive.
func (s *Side) Lose(err error) {
	s.step(func(m *actorcontext.Machine) actorcontext.Do { return m.Lose(err) })
}

// MarkLost ends the context because of err, but the task's ctx is canceled only when the caller calls notify. That lets
// the caller hold a lock while it marks sides. notify is nil if the context had already ended.
func (s *Side) MarkLost(err error) (notify func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pending := s.applyLocked(s.m.Lose(err)); pending.do != 0 {
		return func() { s.runEffects(pending) }
	}
	return nil
}

// Lost returns the error that reports the loss of the peer's node, to pass to Lose. It changes nothing.
func (s *Side) Lost(why string) *fault.LinkLost {
	return &fault.LinkLost{Peer: s.Peer().Node, Why: why}
}

// stopIfInterrupted returns err, which a method is about to return to the local task. If the task was
// interrupted, it first cancels the task's ctx, so that a task that sees the error also finds the reason in
// [context.Cause].
func (s *Side) stopIfInterrupted(err error) error {
	if err == nil {
		return nil
	}
	s.mu.Lock()
	stop, cause := s.stop, s.m.Cause()
	s.mu.Unlock()
	if stop != nil && cause != nil {
		stop(cause) // Only the first call counts.
	}
	return err
}

// Cause returns what has interrupted the local task, or nil.
func (s *Side) Cause() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m.Cause()
}

// IsOpening reports whether the other side has not answered the opening yet.
func (s *Side) IsOpening() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isOpening()
}

// isOpening reports whether s is a parent whose child has not answered yet. s.mu is held.
func (s *Side) isOpening() bool {
	state := s.m.State()
	return s.Which() == actorcontext.Parent && (state == actorcontext.Opening || state == actorcontext.Calling)
}

// IsRunningWith reports whether the context is running and its peer is the actor id. The node takes such a context as
// proof that the actor is alive.
func (s *Side) IsRunningWith(id identity.ActorID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m.State() == actorcontext.Running && s.Peer().Equal(id)
}

// AwaitEnd waits until the context has ended, and returns false if ctx is done before.
func (s *Side) AwaitEnd(ctx context.Context) bool {
	return s.await(ctx, func() bool { ended, _ := s.m.Ended(); return ended })
}

// State returns a snapshot of the machine, after updating its count of messages that were read.
//
// It is not inlined, because each instance of the generic types that call it would get a copy of its closure.
//
//go:noinline
func (s *Side) State() (state actorcontext.Snapshot) {
	s.step(func(m *actorcontext.Machine) actorcontext.Do {
		do := m.Took(s.taken())
		state = m.Snapshot()
		return do
	})
	return state
}

// Traffic returns how many stream messages were sent and received, and how many wait for a reader.
func (s *Side) Traffic() (sent, received, waiting uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sent, received, dropped := s.m.Moved()
	// min keeps the unsigned difference from wrapping around.
	return sent, received, received - dropped - min(received-dropped, s.taken())
}

// NewCancel returns a cancel that the actor by requests because of cause. If cause is itself a cancel, the new
// one belongs to the same wave and is one hop further. It is indirect, unless the caller changes that.
func NewCancel(by identity.ActorID, cause error) *fault.Canceled {
	cause = fault.Sane(cause)
	kill := isKill(cause)
	// The field Kill carries the mark from here on, so the cause is the bare reason.
	if k, ok := cause.(killError); ok { //nolint:errorlint // A wrapper adds a reason, which must be kept.
		cause = k.error
	}
	//nolint:errorlint // An error that wraps one of these adds a reason, which must be kept.
	if cause == shutdown.ErrRequested || cause == actorcontext.ErrAsked || cause == context.Canceled {
		cause = nil // A plain request.
	}
	c := &fault.Canceled{Canceller: by, Cause: cause, Wave: identity.New(), Hop: 1, Kill: kill, Indirect: true}
	if up, ok := errors.AsType[*fault.Canceled](cause); ok {
		c.Wave = up.Wave
		c.Hop = up.Hop + 1
		c.Span = up.Span
		if up.Hop == 0 && up.Canceller.Equal(by) && cause == error(up) { //nolint:errorlint // A wrapper adds a reason.
			c.Cause, c.Indirect = up.Cause, up.Indirect // The actor made up itself, to cancel several contexts in one wave. It relays nothing.
		}
	}
	return c
}

// interruptBy sets the function that cancels the local task, and calls it if the task was already interrupted.
func (s *Side) interruptBy(stop context.CancelCauseFunc) {
	s.mu.Lock()
	s.stop = stop
	cause := s.m.Cause()
	s.mu.Unlock()
	if cause != nil {
		stop(cause)
	}
}
