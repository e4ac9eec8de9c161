package fault

import (
	"fmt"

	"github.com/tandem-actors/tandem/identity"
)

// A LinkLost says that the node of the other side of a context is gone or cannot be reached. It is
// not known what the other side did after its last message.
type LinkLost struct {
	Peer identity.NodeID `cbor:"1,keyasint"`
	Why  string          `cbor:"2,keyasint"`
}

// Error names the peer and the evidence.
func (e *LinkLost) Error() string { return fmt.Sprintf("link to %v lost: %s", e.Peer, e.Why) }

// ErrorType returns the stable label of this error in telemetry.
func (*LinkLost) ErrorType() string { return "link_lost" }

// An Overrun says that one side sent faster than the other read, and the receive buffer was full.
type Overrun struct {
	Sender     identity.ActorID `cbor:"1,keyasint"`
	Receiver   identity.ActorID `cbor:"2,keyasint"`
	Endpoint   string           `cbor:"3,keyasint"`
	Capacity   int              `cbor:"4,keyasint"` // of the receiver's buffer, in messages
	Context    identity.UUID    `cbor:"5,keyasint"`
	Queued     int              `cbor:"6,keyasint"` // messages waiting in it
	StreamOpen bool             `cbor:"7,keyasint"` // whether the receiver had begun to read
	Policy     string           `cbor:"8,keyasint"` // of the receiver's buffer
}

// Error names both sides, the context, the buffer and what to change.
func (e *Overrun) Error() string {
	reader := "has not begun to read"
	if e.StreamOpen {
		reader = "reads too slowly"
	}
	return fmt.Sprintf("overrun: %v sent more than %v takes at endpoint %q, context %v: "+
		"the receiver %s, %d messages wait in its buffer of %d, policy %q; "+
		"give the receiver a larger cluster.Buffer, let it drop (OverrunDrops) or let the sender wait (OverrunBlocks)",
		e.Sender, e.Receiver, e.Endpoint, e.Context, reader, e.Queued, e.Capacity, e.Policy)
}

// ErrorType returns the stable label of this error in telemetry.
func (*Overrun) ErrorType() string { return "overrun" }

// A Lagged says that a slow reader missed messages at this point. Reading continues after the gap.
// In a topic, a Missed of zero says that values may be missing, and that their number is unknown.
type Lagged struct {
	Missed uint64 `cbor:"1,keyasint"`
}

// Error says how many messages are missing.
func (e *Lagged) Error() string {
	if e.Missed == 0 {
		return "may have missed messages: a publisher's node was out of reach"
	}
	return fmt.Sprintf("missed %d messages: the reader is behind", e.Missed)
}

// ErrorType returns the stable label of this error in telemetry.
func (*Lagged) ErrorType() string { return "lagged" }

// A BadMessage says that a value does not fit the declared type of the endpoint.
type BadMessage struct {
	What     string `cbor:"1,keyasint"` // "argument", "first value", "message" or "result"
	Endpoint string `cbor:"2,keyasint"`
	Want     string `cbor:"3,keyasint"` // the declared Go type
	Why      string `cbor:"4,keyasint"`
}

// Error names the value, the endpoint and the declared type.
func (e *BadMessage) Error() string {
	return fmt.Sprintf("bad %s for endpoint %q, declared %s: %s", e.What, e.Endpoint, e.Want, e.Why)
}

// ErrorType returns the stable label of this error in telemetry.
func (*BadMessage) ErrorType() string { return "bad_message" }

// A TooLarge says that a message is larger than one of the nodes or the broker allows. None of it was sent.
type TooLarge struct {
	Size  int `cbor:"1,keyasint"`
	Limit int `cbor:"2,keyasint"`
}

// Error states both sizes.
func (e *TooLarge) Error() string {
	return fmt.Sprintf("message of %d bytes is over the limit of %d", e.Size, e.Limit)
}

// ErrorType returns the stable label of this error in telemetry.
func (*TooLarge) ErrorType() string { return "too_large" }

// A TooSlow says that an actor did not end in time after a cancel. The work may still be running.
// TooSlow does not match deadline errors, so that their handlers do not hide it.
type TooSlow struct {
	Actor identity.ActorID `cbor:"1,keyasint"`
	Grace string           `cbor:"2,keyasint"` // how long it was given, as a duration
}

// Error names the actor and how long it was given.
func (e *TooSlow) Error() string {
	if e.Actor.IsZero() { // The task belongs to no actor.
		return fmt.Sprintf("a task did not end within %s of its cancel and was abandoned", e.Grace)
	}
	return fmt.Sprintf("%v did not end within %s of its cancel and was abandoned", e.Actor, e.Grace)
}

// ErrorType returns the stable label of this error in telemetry.
func (*TooSlow) ErrorType() string { return "too_slow" }

// An Exited says that the process of an actor ended before the actor did.
type Exited struct {
	Actor  identity.ActorID `cbor:"1,keyasint"` // Has only a name if the actor never started.
	PID    int              `cbor:"2,keyasint"`
	Status string           `cbor:"3,keyasint"` // "exit status 2" or "signal: killed"
	Output string           `cbor:"4,keyasint"` // The end of the process's standard error.
}

// Error names the actor, the process and how it ended.
func (e *Exited) Error() string {
	who := e.Actor.Name
	if e.Actor.UUID != (identity.UUID{}) {
		who = e.Actor.String()
	}
	s := fmt.Sprintf("process %d of %s ended: %s", e.PID, who, e.Status)
	if e.Output != "" {
		s += ": " + e.Output
	}
	return s
}

// ErrorType returns the stable label of this error in telemetry.
func (*Exited) ErrorType() string { return "exited" }

// An Incompatible says that two processes speak different protocols. Nothing was
// done. One of them must be upgraded.
type Incompatible struct {
	Theirs int `cbor:"1,keyasint"` // the number of the other process
	Ours   int `cbor:"2,keyasint"`
}

// Error names the protocols, and says which process to upgrade.
func (e *Incompatible) Error() string {
	behind := "the other one"
	if e.Ours < e.Theirs {
		behind = "this one"
	}
	return fmt.Sprintf("it speaks protocol %d, this one %d: upgrade %s", e.Theirs, e.Ours, behind)
}

// ErrorType returns the stable label of this error in telemetry.
func (*Incompatible) ErrorType() string { return "incompatible" }
