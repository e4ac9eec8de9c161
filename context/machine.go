package actorcontext

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// A Do is a set of actions that the driver must perform, in the order of the constants below.
type Do uint16

// The actions.
const (
	Drop      Do = 1 << iota // Drop the oldest message that waits for the reader.
	Deliver                  // Queue the message's payload for the reader.
	Enter                    // The context is open; the payload is the first value.
	EndStream                // The peer's direction of the stream has ended.
	Interrupt                // Cancel the local task's scope; Cause says why.
	SendAck                  // Acknowledge a cancel.
	SendGrant                // Send a Grant with the new limit.
	Resume                   // More Yields may be sent: wake the tasks that wait for credit.
	Acked                    // The peer acknowledged this side's cancel.
	Finish                   // The outcome is known; the payload of a Return is the result.
	Late                     // The message was dropped: count it.
)

// String lists what is to be done.
func (d Do) String() string {
	var names []string
	for i, name := range [...]string{
		"drop", "deliver", "enter", "end-stream", "interrupt", "send-ack", "send-grant", "resume", "acked", "finish", "late",
	} {
		if d&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	if names == nil {
		return "nothing"
	}
	return strings.Join(names, " ")
}

// About identifies a machine's context, and its side of that context.
type About struct {
	Side     Side
	Me, Peer identity.ActorID
	Context  identity.UUID
	Endpoint string
}

// A Machine is one side of a context. It does no I/O and starts no
// goroutines. It is not safe for concurrent use. Its methods allocate nothing
// unless they fail.
type Machine struct {
	about About
	state State
	flow  flow

	sent, got       uint64 // How many ordered messages were sent and received.
	preceding       uint64 // How many ordered messages the peer sent before its Error (R5).
	stopped, closed bool   // stopped: this side sent Stop. closed: it received Stop.

	readsLate bool // The parent reads Yields after its Cancel (R13). A child learns that from the Cancel.

	asked    bool  // This side has sent Cancel.
	cause    error // The first cause that interrupted the local task (R7).
	returned bool  // The context ended with a Return.
	failure  error // The error that ended the context, if there was no Return.
}

// New returns the machine of one side, which holds what it receives in buffer.
func New(about About, buffer Buffer) Machine {
	return Machine{about: about, state: Idle, flow: flow{buffer: buffer.WithDefaults()}}
}

// About returns which context this is, and which side.
func (m *Machine) About() *About { return &m.about }

// State returns the current state.
func (m *Machine) State() State { return m.state }

// Cause returns what interrupted the local task, or nil.
func (m *Machine) Cause() error { return m.cause }

// ReadLate makes a parent keep reading after its own Cancel (R13). Call it before sending the Cancel.
func (m *Machine) ReadLate() { m.readsLate = true }

// maySendLate reports whether this is a canceled child whose parent still reads (R13).
func (m *Machine) maySendLate() bool {
	isCanceledChild := m.about.Side == Child && m.state == Ending
	return isCanceledChild && m.readsLate && m.sent > 0
}

// ErrNoCredit says that a Yield must wait until the peer grants more. Only the driver sees it.
var ErrNoCredit = errors.New("no credit")

// ErrAsked is the error for sending after this side has asked the other to end. It is also the cause with
// which the local task's ctx ends if the other side had already returned. In both cases it results from the
// task's own cancel, so it does not count as a failure of the task.
var ErrAsked = fmt.Errorf("send after the cancel: %w", fault.ErrClosed)

// MaySend checks whether the local task may send kind now, and returns the message's Seq. It changes nothing:
// the driver calls [Machine.Sent] once the message is on its way.
//
// If the context has ended, the error is its failure or [fault.ErrClosed]. If the context is ending, the
// error is the cause or [ErrAsked]. If the message is not allowed in this state, the error is a [*UseError].
// If a Yield has no credit, the error is [ErrNoCredit].
func (m *Machine) MaySend(kind Kind) (seq uint64, err error) {
	if (kind == Yield || kind == Stop) && m.stopped {
		return 0, fmt.Errorf("send %v: %w", kind, fault.ErrClosed)
	}
	isLegal := says[m.about.Side][kind] && sends[m.state][kind] != illegal
	if isLegal || kind == Yield && m.maySendLate() {
		if kind == Yield && m.flow.isSpent() {
			return 0, ErrNoCredit
		}
		return m.number(kind), nil
	}
	switch {
	case m.state >= Draining && m.failure != nil:
		return 0, m.failure
	case m.state >= Draining:
		return 0, fmt.Errorf("send %v: %w", kind, fault.ErrClosed)
	case m.state == Ending && m.cause != nil:
		return 0, m.cause
	case m.state == Ending:
		return 0, ErrAsked
	}
	return 0, &UseError{m.about.Side, m.state, kind}
}

// number returns the Seq of the next message of kind. See [Message] for what Seq means in each kind.
func (m *Machine) number(kind Kind) uint64 {
	switch {
	case kind.ordered():
		return m.sent + 1
	case kind == Grant:
		return m.flow.granted
	case kind == Cancel && m.readsLate:
		return 1
	case kind == Cancel:
		return 0
	}
	return m.sent
}

// Credit returns what an Open or a Started must announce: how many Yields the
// peer may send before the first Grant. 0 is no limit.
func (m *Machine) Credit() uint64 { return m.flow.credit() }

// Sent records that a message that [Machine.MaySend] allowed is on its way.
func (m *Machine) Sent(kind Kind) {
	if kind.ordered() {
		m.sent++
	}
	switch kind {
	case Yield:
		m.flow.sent++
	case Stop:
		m.stopped = true
	case Cancel:
		m.asked = true
	case Return:
		m.returned = true
	default: // The others only move the state.
	}
	if next := sends[m.state][kind]; next != illegal {
		m.state = next
	}
}

// Stopped reports whether this side has sent Stop.
func (m *Machine) Stopped() bool { return m.stopped }

// Took records how many messages the reader has taken in total. It returns SendGrant if the peer should get
// more credit.
func (m *Machine) Took(total uint64) Do {
	if m.flow.take(total) && sends[m.state][Grant] != illegal && !m.closed {
		return SendGrant
	}
	return 0
}

// Receive applies a message from the peer and returns the actions to perform. If the protocol forbids the
// message, or there is a gap in the numbers, it returns a [*PeerError] and changes nothing. The driver then
// ends the context with [Machine.Lose].
func (m *Machine) Receive(msg *Message) (Do, error) {
	if msg.Kind >= numKinds || !says[m.about.Side.Peer()][msg.Kind] {
		return 0, &PeerError{m.state, msg.Kind, "not the " + m.about.Side.Peer().String() + "'s to send"}
	}
	if msg.Kind.ordered() && msg.Seq <= m.got {
		return Late, nil // R2: a duplicate.
	}
	next := receives[m.state][msg.Kind]
	if next == late {
		return Late, nil
	}
	if why := m.forbids(msg, next); why != "" {
		return 0, &PeerError{m.state, msg.Kind, why}
	}
	from := m.state
	m.state = next
	if msg.Kind.ordered() {
		m.got++
	}
	return m.apply(msg, from), nil
}

// forbids returns why msg may not come now, or "".
func (m *Machine) forbids(msg *Message, next State) string {
	ordered := msg.Kind.ordered()
	switch {
	case next == illegal:
		return "not allowed now"
	case ordered && msg.Seq != m.got+1:
		return fmt.Sprintf("messages %d to %d are missing", m.got+1, msg.Seq-1)
	case (msg.Kind == Yield || msg.Kind == Stop) && m.closed:
		return "the stream had ended" // R3.
	case ordered && m.state == Draining && msg.Seq > m.preceding:
		return "sent after the end"
	case msg.Kind == Yield && m.flow.isExceeded():
		return "sent beyond its credit" // R12.
	}
	return ""
}

// apply handles a legal message. m.state is already the new state, and from is the previous one.
func (m *Machine) apply(msg *Message, from State) (do Do) {
	switch msg.Kind {
	case Open:
		m.flow.allow(msg.Credit)
	case Started:
		m.flow.allow(msg.Credit)
		isOvertakenByError := from == Draining && !m.asked
		if from == Opening || m.readsLate || isOvertakenByError {
			do = Enter // Even if an Error overtook this message, or a Cancel crossed it (R13), the child did start.
		}
	case Yield:
		do = m.yielded(from, len(msg.Payload))
		if m.flow.awaits {
			do |= m.Awaits()
		}
	case Stop:
		m.closed = true
		do = EndStream
	case Return:
		m.returned = true
		do = Finish
	case Error:
		m.failure, m.preceding = msg.Err, msg.Seq
		do = m.interrupt(msg.Err) | Finish
	case Cancel:
		do = SendAck
		if from != Done {
			m.readsLate = msg.Seq == 1
			do |= m.interrupt(msg.Err)
		}
	case Ack:
		do = Acked
	case Grant:
		if m.flow.limit != 0 || from == Opening { // A peer that announced no credit cannot grant any.
			m.flow.allow(msg.Seq)
		}
		do = Resume
	default: // Call only moves the state; kinds between nodes never get here.
	}
	if m.state == Draining && m.got >= m.preceding {
		m.state = Done // R5: nothing is left to drain.
		do |= EndStream
	}
	return do
}

// yielded handles a received Yield of size bytes. The value is dropped after a cancel, unless R13 applies,
// and when the buffer has overrun. After a dropped value, later ones are dropped too, unless the policy is
// OverrunDrops, which reports the gap to the reader.
func (m *Machine) yielded(from State, size int) Do {
	full := m.flow.isFull()
	m.flow.got++
	m.flow.size, m.flow.sized = m.flow.size+uint64(size), m.flow.sized+1
	isCanceled := from == Ending || m.asked
	switch {
	case isCanceled && (m.about.Side == Child || !m.readsLate):
		m.flow.dropped++
		return 0
	case full && m.flow.buffer.Overrun == OverrunDrops:
		m.flow.dropped++
		return Drop | Deliver
	case full || m.flow.dropped > 0 && m.flow.buffer.Overrun != OverrunDrops:
		m.flow.dropped++
		return m.Interrupt(m.overrun()) // Only the first overrun becomes the cause (scenario F-14).
	}
	return Deliver
}

// Interrupt records that the local task must end for a reason that did not come from the peer, such as a
// cancel of its actor or a buffer overrun. The first cause wins (R7).
func (m *Machine) Interrupt(cause error) Do {
	next := happens[m.state][Interrupted]
	if next == late || next == illegal {
		return 0
	}
	m.state = next
	return m.interrupt(cause)
}

// interrupt records cause and returns the Interrupt action, unless the task already has a cause (R7).
func (m *Machine) interrupt(cause error) Do {
	if m.cause != nil {
		return 0
	}
	m.cause = cause
	return Interrupt
}

// Lose ends the context because the peer is unreachable or broke the protocol (R11). It does nothing if the
// context has ended.
func (m *Machine) Lose(err error) Do {
	next := happens[m.state][Lost]
	if next == late || next == illegal {
		return 0
	}
	// While draining, the outcome is already known. Only the wait for the remaining messages ends.
	known := m.state == Draining
	m.state = next
	if known {
		return EndStream
	}
	m.failure = err
	return m.interrupt(err) | Finish
}
