package actorcontext

import (
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Kind says what a message means.
type Kind uint8

// The kinds of message. The first group belongs to one context and goes
// through a [Machine]; the second is between nodes, which share it. Their
// numbers are on the wire: never reorder them.
const (
	Open    Kind = iota + 1 // Run an endpoint; a Started follows.
	Call                    // Run an endpoint; only a Return or an Error follows.
	Started                 // The endpoint is up; the first value.
	Yield                   // A value of the stream.
	Stop                    // The end of one direction of the stream.
	Return                  // The result: the end.
	Error                   // A failure or a cancel: the end.
	Cancel                  // Asks the child to end.
	Ack                     // The Cancel has arrived, and the task was notified.
	Grant                   // The receiver may send up to Seq Yields in total.

	Kill   // Cancel the actor, term, request or context that Target names.
	Killed // Kill was served, or, with Seq 0, the actor is not there.
	Ping   // Asks a node for a sign of life.
	Pong   // Answers a Ping.

	// A value that does not fit into one frame travels ahead of its message, see
	// internal/actor/chunks. Only nodes that speak version 3 of the wire know these kinds.

	Announce // A value of Size bytes will follow for this context.
	Take     // Asks for parts of the value, up to Size bytes in total.
	Part     // The next bytes of the value.
	Got      // The whole value has arrived, so its message may be sent.
	Refuse   // The value was lost or, if Size is not 0, exceeds the receiver's limit of Size bytes.
	Withdraw // The value's message will not be sent.
	numKinds
)

// String returns the kind's name.
func (k Kind) String() string {
	names := [numKinds]string{"", "open", "call", "started", "yield", "stop", "return", "error", "cancel", "ack", "grant", "kill", "killed", "ping", "pong", "announce", "take", "part", "got", "refuse", "withdraw"}
	if k < numKinds && k > 0 {
		return names[k]
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// ordered reports whether k is numbered (R2).
func (k Kind) ordered() bool {
	switch k {
	case Started, Yield, Stop, Return:
		return true
	default:
		return false
	}
}

// Data reports whether k travels with the data, behind what was sent before
// it. All others are control messages and overtake data.
func (k Kind) Data() bool { return k.ordered() || k == Announce || k == Part }

// IsPart reports whether k is about a value that travels ahead of its message.
func (k Kind) IsPart() bool { return k >= Announce && k <= Withdraw }

// A Message is what one side sends to the other. The comment of each field names the kinds that use it; see
// also wire.go.
type Message struct {
	Kind    Kind
	From    Side          // Which side sent it.
	Context identity.UUID // The context's id. In Kill and Killed, the id of the request.
	// Seq numbers ordered messages. In an Error it is how many of them precede
	// it, in a Grant how many Yields are allowed in all; in a Killed it is 1 or 0.
	// In a Cancel it is 1 if the parent still reads (R13), 2 if only an Ack is wanted, and otherwise 0.
	// In an Open or a Call it is when that was sent, in milliseconds since 1970, or 0.
	// From Announce to Withdraw it is the number that the sender has given to the value.
	Seq uint64

	// Target is the actor that an Open, Call or Kill addresses. An Announce has it too, if the value is the
	// argument of an Open or Call.
	Target   identity.UUID
	Caller   identity.ActorID // Open, Call, Kill, Announce: the actor that asks.
	Endpoint string           // Open, Call.
	Timeout  time.Duration    // Open, Call: the time that remains; 0 is no limit.
	Trace    [25]byte         // Open, Call: the caller's span, see package telemetry.
	Baggage  string           // Open, Call: the caller's W3C Baggage, 8192 bytes at most.
	Turns    string           // Open, Call: the turns of mailboxes that wait for it; see internal/actor/mailbox.
	Credit   uint64           // Open, Started: the first Grant; 0 is no limit.
	Late     []byte           // Error: the result that a child returned although it was canceled.
	Size     uint64           // Announce, Take, Refuse: a number of bytes.
	For      Kind             // Announce: the kind of the message that the value belongs to.

	Ahead   bool   // The payload is not in the frame, because it was sent ahead in parts.
	Payload []byte // A value. In Error, Cancel and Kill, an encoded error.
	Err     error  // The error in Payload, once the driver has decoded it.
}
