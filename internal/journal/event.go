package journal

import (
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Kind says what happened.
type Kind string

// The kinds of events. The comments name fields of [Event]. Actor is the actor that acted or was affected. It
// always lives on the node that reports the event.
const (
	// ActorRegistered means that lookups can now find Actor.
	ActorRegistered Kind = "actor_registered"
	// ActorCanceled means that all tasks of Actor were canceled. Count is their number.
	ActorCanceled Kind = "actor_canceled"
	// ActorGone means that the last task of Actor has ended.
	ActorGone Kind = "actor_gone"

	// ContextOpened means that Actor runs a Task for Peer. Calls of a Func have no such event.
	ContextOpened Kind = "context_opened"
	// ContextEnded means that a context ended with Outcome. A call of a Func has this event only if it
	// failed, or if a list of running contexts has shown it.
	ContextEnded Kind = "context_ended"
	// ContextAbandoned means that, after a cancel, the opener stopped waiting for Peer, or the endpoint of
	// Actor ignores the cancel.
	ContextAbandoned Kind = "context_abandoned"

	// CancelRequested means that Actor asks Peer to end, or forwards a cancel to Peer.
	CancelRequested Kind = "cancel_requested"
	// CancelReached means that Actor received a cancel from Peer.
	CancelReached Kind = "cancel_reached"
	// CancelAnswered means that Peer answered a cancel request after TookMS. Outcome is the answer.
	CancelAnswered Kind = "cancel_answered"
	// CancelAbsorbed means that Actor got its own cancel back, which does not count as an error.
	CancelAbsorbed Kind = "cancel_absorbed"

	// RunStarted means that Peer began to work on a run. Actor has the id of the run and the name under which
	// the run was started.
	RunStarted Kind = "run_started"
	// RunEnded means that a run ended. Outcome is its final state.
	RunEnded Kind = "run_ended"

	// NodeDraining means that the node accepts no more work. Count contexts may still run for a while.
	NodeDraining Kind = "node_draining"

	// Overrun means that Actor read too slowly for what Peer sent.
	Overrun Kind = "overrun"
	// LinkLost means that the link to the node of Peer was lost, which ended Count contexts.
	LinkLost Kind = "link_lost"
	// ProcessStep means that Actor took the step in Outcome to end a process, and then waited TookMS. The
	// process is that of Peer, or one that worked for Context.
	ProcessStep Kind = "process_step"
)

// A TraceID identifies a trace. Its text is 32 hex digits.
type TraceID [16]byte

// String returns the hex digits.
func (t TraceID) String() string { return hex.EncodeToString(t[:]) }

// MarshalText implements [encoding.TextMarshaler].
func (t TraceID) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (t *TraceID) UnmarshalText(text []byte) error {
	if len(text) != 2*len(t) {
		return fmt.Errorf("trace id of %d characters, want %d", len(text), 2*len(t))
	}
	_, err := hex.Decode(t[:], text)
	return err
}

// An Event is one thing that happened on a node. Fields that do not apply are
// zero, and absent from JSON.
type Event struct {
	Seq      uint64           `json:"seq" cbor:"1,keyasint" doc:"Number among the events of the node, which rises."`
	Time     time.Time        `json:"time" cbor:"2,keyasint" doc:"By the clock of the node."`
	Kind     Kind             `json:"kind" cbor:"3,keyasint" doc:"What happened."`
	Node     identity.NodeID  `json:"node" cbor:"-" doc:"Where."`
	Actor    identity.ActorID `json:"actor,omitzero" cbor:"5,keyasint,omitzero" doc:"To whom, or who did it. What is in no actor acts as the node itself."`
	Endpoint string           `json:"endpoint,omitempty" cbor:"6,keyasint,omitempty"`
	Context  identity.UUID    `json:"context,omitzero" cbor:"7,keyasint,omitzero" doc:"Which context."`
	Opener   bool             `json:"opener,omitempty" cbor:"18,keyasint,omitempty" doc:"Whether Actor opened the context, and Peer runs the endpoint."`
	Peer     identity.ActorID `json:"peer,omitzero" cbor:"8,keyasint,omitzero" doc:"The other side of the context or request."`

	Canceller identity.ActorID `json:"canceller,omitzero" cbor:"9,keyasint,omitzero" doc:"Who asked."`
	Reason    string           `json:"reason,omitempty" cbor:"10,keyasint,omitempty" doc:"Why, in the words of who asked; or what went wrong."`
	Cause     string           `json:"cause,omitempty" cbor:"11,keyasint,omitempty" doc:"What began it, if that is not the reason itself."`
	Wave      identity.UUID    `json:"wave,omitzero" cbor:"12,keyasint,omitzero" doc:"The cancel id: one for all that a request reaches."`
	Hop       int              `json:"hop,omitempty" cbor:"13,keyasint,omitempty" doc:"How many links the cancel had crossed."`

	Origin       identity.ActorID `json:"origin,omitzero" cbor:"19,keyasint,omitzero" doc:"Who asked first, if Canceller only passed it on."`
	OriginReason string           `json:"origin_reason,omitempty" cbor:"20,keyasint,omitempty" doc:"Why, in the words of who asked first."`
	// Foreign says that the cancel has reached the request Actor from a job of another owner, which it named as its parent.
	Foreign bool `json:"-" cbor:"21,keyasint,omitempty"`

	Outcome string  `json:"outcome,omitempty" cbor:"14,keyasint,omitempty" doc:"How a context ended, or a peer took a cancel."`
	TookMS  float64 `json:"took_ms,omitempty" cbor:"15,keyasint,omitempty" doc:"How long it took."`
	Count   int     `json:"count,omitempty" cbor:"16,keyasint,omitempty" doc:"How many contexts it concerned, or processes were left."`
	Trace   TraceID `json:"trace,omitzero" cbor:"17,keyasint,omitzero"`
	Span    [8]byte `json:"-" cbor:"-"` // The span within Trace. Only the node's own log uses it.
}

// Asked returns who asked first for a cancel, and why.
func (e *Event) Asked() (who identity.ActorID, why string) {
	if e.Origin.IsZero() {
		return e.Canceller, e.Reason
	}
	return e.Origin, e.OriginReason
}

// isRoutine reports whether e is one of the frequent events of normal operation.
func (e *Event) isRoutine() bool {
	switch e.Kind {
	case ContextOpened, ActorRegistered:
		return true
	case ContextEnded:
		return e.Outcome == OutcomeOK
	default:
		return false
	}
}

// isOwnProcess reports whether e is about an actor that runs in a process of its own, rather than about a
// worker process. Such a process is a node.
func (e *Event) isOwnProcess() bool { return e.Kind == ProcessStep && e.Context == (identity.UUID{}) }

// OutcomeOK is the Outcome of a context that ended well.
const OutcomeOK = "ok"

// Milliseconds returns d in the unit that events use.
func Milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// maxText is how many bytes of a reason or other text are kept. It bounds the memory of a ring.
const maxText = 1 << 10

// clip shortens text to maxText bytes.
func clip(text string) string {
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + " …"
}
