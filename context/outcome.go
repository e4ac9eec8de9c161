package actorcontext

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// Ended reports whether the outcome is known, and the failure if it is one.
func (m *Machine) Ended() (ended bool, failure error) {
	return m.returned || m.failure != nil, m.failure
}

// StartsLate reports whether the child's Error has overtaken its Started (R5). The Started will still arrive
// and open the context.
func (m *Machine) StartsLate() bool {
	isOvertaken := m.about.Side == Parent && m.state == Draining && m.got == 0
	return isOvertaken && (!m.asked || m.readsLate)
}

// AtEnd returns what a reader gets after it has taken every received message. If ended is false, more
// messages may come. Otherwise the stream has ended, and err is set if the context has failed, even after a
// Stop.
//
// A failure is reported only after the messages that precede it (R5). If something else interrupted the local
// task earlier, the reader gets that cause at once, and on every later read (R7). After a Stop, the stream
// ends without waiting for the outcome, because otherwise programs that close one direction first would
// deadlock.
func (m *Machine) AtEnd() (ended bool, err error) {
	switch {
	case m.state == Draining && !m.closed && m.cause == m.failure: //nolint:errorlint // Compares identity.
		return false, nil
	case m.cause != nil:
		return true, m.cause
	}
	return m.closed || m.state == Done, nil
}

// CancelCalled reports whether this side asked the other to end.
func (m *Machine) CancelCalled() bool { return m.asked }

// Canceller returns the actor that asked for the cancel that ended this side, however many relays away it is.
// The result is zero if there was no cancel. A failure is not a cancel.
func (m *Machine) Canceller() identity.ActorID {
	if c, ok := errors.AsType[*fault.Canceled](m.cause); ok {
		return c.Canceller
	}
	return identity.ActorID{}
}

// EndedBy returns the actor that ended this side. For a parent, that is the parent itself if it asked
// for the end or was interrupted, and otherwise the child. For a child, it is the canceller if there
// is one, and otherwise the parent. It is zero while nothing has happened.
func (m *Machine) EndedBy() identity.ActorID {
	c, ok := errors.AsType[*fault.Canceled](m.cause)
	switch {
	case m.cause == nil:
		return identity.ActorID{}
	case ok && (m.about.Side == Child || c.Canceller.Equal(m.about.Me)):
		return c.Canceller
	case m.about.Side == Parent && m.cause != m.failure: //nolint:errorlint // The cause is local.
		return m.about.Me
	}
	return m.about.Peer
}

// Absorbed reports whether the context ended with the cancel that this side
// asked for (R9).
func (m *Machine) Absorbed() bool {
	c, ok := m.failure.(*fault.Canceled) //nolint:errorlint // A wrapped cancel counts as a failure.
	if !ok || !m.asked {
		return false
	}
	isStraightFromPeer := len(c.Path) == 1 && c.Path[0].Equal(m.about.Peer)
	return c.Canceller.Equal(m.about.Me) && isStraightFromPeer
}

// isSelfInflicted reports whether the child's buffer overran with messages that this side sent before it
// asked the child to end (scenario F-18). Leave ignores that failure, because the parent wanted the end
// anyway.
func (m *Machine) isSelfInflicted() bool {
	if _, ok := m.failure.(*fault.RemoteError); !ok || !m.asked { //nolint:errorlint // Wrapped errors must not match.
		return false
	}
	o, ok := errors.AsType[*fault.Overrun](m.failure)
	return ok && o.Sender.Equal(m.about.Me) && o.Receiver.Equal(m.about.Peer)
}

// End returns the message that a child must send after its endpoint returned err: a Return if out is nil, and
// otherwise an Error that carries out (R8).
func (m *Machine) End(err error) (kind Kind, out error) {
	switch {
	case m.cause != nil && (err == nil || fault.IsCancellation(err, m.cause)):
		return Error, m.cause
	case err != nil:
		return Error, err
	case m.state == Opening:
		return Error, fmt.Errorf("%w", fault.ErrNotStarted)
	}
	return Return, nil
}

// Leave returns the error that a parent reports after its block, the code that uses the open context, ended
// with err, which may be nil. The context must have ended or been abandoned. In the latter case, err must say
// so.
func (m *Machine) Leave(err error) error {
	if errors.Is(err, ErrAsked) && fault.IsCancellation(err, ErrAsked) {
		err = nil
	}
	if err == nil && m.cause != nil && m.cause != m.failure { //nolint:errorlint // Compares identity.
		err = m.cause // The block was interrupted but returned no error.
	}
	switch {
	case err == nil && (m.Absorbed() || m.isSelfInflicted()):
		return nil
	case err == nil:
		return m.failure
	case m.failure == nil:
		return err
	case m.Absorbed() && fault.IsCancellation(err, m.failure):
		return nil
	case errors.Is(err, m.failure): // The block already returns the child's failure.
		return err
	}
	if _, echo := m.failure.(*fault.Canceled); echo { //nolint:errorlint // Wrapped errors must not match.
		return err // R10: an acknowledgement is never joined.
	}
	return errors.Join(err, m.failure)
}

// A Leaving says how the block of a parent has ended.
type Leaving struct {
	Err     error // The block's error, or what interrupted it. Nil after success.
	Asked   bool  // This side asked the child to end because of Err.
	Outer   error // Why the opener's own ctx ended. Nil if it has not.
	Expired error // context.DeadlineExceeded if the deadline of that ctx has passed, otherwise nil.
}

// Outcome returns the error that a parent reports when it leaves a context (R9, R10). It extends
// [Machine.Leave], which knows only the block's error. Two cases look like the result of this side's own
// cancel, but must not be absorbed: the block failed and so made this side cancel, or the opener's ctx ended.
// If the deadline of that ctx has passed, the child's report of the same deadline is not a failure of its
// own.
func (m *Machine) Outcome(l Leaving) error {
	err := l.Err
	if l.Expired != nil && m.hasExpired(l.Expired) {
		if fault.IsCancellation(err, m.failure) {
			err = nil
		}
		err = cmp.Or(err, l.Outer, l.Expired)
	}
	raised := m.Leave(err)
	switch {
	case raised != nil:
		return raised
	case l.Asked:
		return err
	case l.Outer != nil && fault.IsCancellation(err, l.Outer):
		return l.Outer
	}
	return nil
}

// hasExpired reports whether the child may have ended because its opener's deadline passed, and not because
// another actor canceled it. expired is the error for that deadline.
func (m *Machine) hasExpired(expired error) bool {
	c, ok := m.failure.(*fault.Canceled) //nolint:errorlint // A wrapped cancel counts as a failure.
	return errors.Is(m.failure, expired) && (!ok || c.Canceller.Equal(m.about.Me))
}

// A Snapshot is the state of one side, for tests, logs and telemetry.
type Snapshot struct {
	About
	State        State
	CancelCalled bool             // This side asked the other to end.
	CancelAcked  bool             // The context ended with the cancel that this side asked for.
	Canceller    identity.ActorID // Who asked, see [Machine.Canceller].
	EndedBy      identity.ActorID // The actor that ended this side, see [Machine.EndedBy].
	Cause        error            // What interrupted the local task.
	Failure      error            // What the context ended with, if not with a result.
	Returned     bool             // The context ended with a result.
	Unread       int              // Messages that wait for the reader.
	Missed       int              // Messages that the reader will not get.
}

// Snapshot returns what this side knows now.
func (m *Machine) Snapshot() Snapshot {
	return Snapshot{
		About: m.about, State: m.state, CancelCalled: m.asked, CancelAcked: m.Absorbed(),
		Canceller: m.Canceller(), EndedBy: m.EndedBy(), Cause: m.cause, Failure: m.failure, Returned: m.returned,
		Unread: int(m.flow.got - m.flow.taken - m.flow.dropped), Missed: int(m.flow.dropped),
	}
}
