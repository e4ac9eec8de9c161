package fault

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
)

// These errors carry no data: callers only compare them with errors.Is. They survive the wire: a
// [*RemoteError] matches the one that its source returned.
var (
	// ErrClosed: the node, context or stream was closed on this side.
	ErrClosed = errors.New("closed")
	// ErrNotFound: no live actor has that name.
	ErrNotFound = errors.New("no such actor")
	// ErrNoEndpoint: the actor does not declare that endpoint.
	ErrNoEndpoint = errors.New("no such endpoint")
	// ErrWrongKind: the endpoint exists but is called where it must be opened,
	// or the reverse.
	ErrWrongKind = errors.New("wrong kind of endpoint")
	// ErrNotStarted: the endpoint returned without calling Started.
	ErrNotStarted = errors.New("endpoint returned before it started")
	// ErrUnreachable: the subject that the message was sent to has no subscriber.
	ErrUnreachable = errors.New("it cannot be reached")
	// ErrBusy: a bounded queue or table is full.
	ErrBusy = errors.New("too busy")
	// ErrDraining: the actor's node accepts no more work, and has not run this call. Only the caller that was
	// refused gets a matching error. If that caller is an endpoint and returns the error, the error that its
	// own caller gets does not match.
	ErrDraining = errors.New("node takes no more work")
	// ErrRestarts: a supervised child ended more often than it may be restarted.
	ErrRestarts = errors.New("too many restarts")
	// ErrMisuse: the program made calls in an order that is never legal.
	ErrMisuse = errors.New("misuse")
	// ErrDenied: a token or a key is refused, or lacks a right.
	ErrDenied = errors.New("permission denied")
	// ErrMoved: the work has ended because its node was drained or its entity was rebalanced. It may have begun.
	ErrMoved = errors.New("the actor has moved")
)

// A Canceled says that a task was canceled: by whom, and why. It is the [context.Cause] of a
// canceled endpoint, and the error that openers of canceled work get. It matches
// [context.Canceled], so code that does not know this type handles it correctly.
type Canceled struct {
	// Canceller is the actor that asked for the cancel. It is never empty, and relays never change it. If
	// that actor was itself canceled, [Canceled.Origin] returns the first request. An actor that cancels on behalf
	// of a user has the name OWNER/USER here.
	Canceller identity.ActorID
	// Cause is the canceller's reason, or nil for a plain request.
	Cause error
	// Source is the actor whose task was canceled.
	Source identity.ActorID
	// Path lists the actors that sent this error on, the source first.
	Path []identity.ActorID
	// Elided counts relays that were cut from a long Path, after the first.
	Elided int
	// Wave is the id of the cancel. All work that one request canceled has the same Wave.
	Wave identity.UUID
	// Hop counts the links that the cancel crossed to get here.
	Hop int
	// Span is the last trace context of the cancel, as package telemetry encodes it, or zero.
	Span [25]byte
	// Flaw says what was wrong with this error and was corrected on its way, or is empty.
	Flaw string
	// Kill means that the work gets no time to clean up: pools kill its processes at once. Cancels that
	// result from this one inherit it.
	Kill bool
	// Indirect means that nobody has asked to cancel this work or its actor. It has ended with something else: its
	// caller, a failed actor, a nursery or a node. Read it in [Canceled.Origin].
	Indirect bool
	// Stack shows where the canceled work was. It is the result of the method Trace() string of the error
	// that its endpoint returned. It may be truncated or empty.
	Stack string
	// Output is the end of what the canceled job has printed, if the error comes directly from a pool. Relays drop it.
	Output string
}

// Error names the actor that asked first and its reason, if there is one. The actors that forwarded the
// cancel follow, each with the text that it added.
func (c *Canceled) Error() string {
	var passed []*Canceled // The forwarded cancels, the latest first.
	for up := c.upstream(); up != nil; c, up = up, up.upstream() {
		passed = append(passed, c)
	}
	first := "canceled by " + c.Canceller.String()
	if c.Cause != nil {
		first += ": " + c.Reason()
	}
	text, relays := first, make([]string, 0, len(passed))
	// Each relay may have wrapped the text so far. Rebuild that text step by step, to find what each one
	// added.
	for _, relay := range slices.Backward(passed) {
		name := relay.Canceller.String()
		if relay.Cause != error(c) { //nolint:errorlint // An unwrapped cause adds no text.
			if words := addedText(relay.Cause.Error(), text); words != "" {
				name += ": " + words
			}
		}
		relays = append(relays, name)
		shown := relays
		if len(relays) > maxRelays {
			shown = append([]string{"…"}, relays[len(relays)-maxRelays+1:]...)
		}
		c, text = relay, first+" (via "+strings.Join(shown, ", ")+")"
	}
	return text
}

// Origin returns the cancel that started the chain: its Canceller asked first, and its Reason says why. The
// result is c itself, unless c.Canceller only forwarded a cancel that it received.
func (c *Canceled) Origin() *Canceled {
	for up := c.upstream(); up != nil; up = c.upstream() {
		c = up
	}
	return c
}

// upstream returns the cancel that the canceller received and forwarded, or nil.
func (c *Canceled) upstream() *Canceled {
	up, _ := Cancellation(c.Cause)
	return up
}

// maxRelays limits the list of relays in the text of a cancel. If there are more, the earliest are left out.
const maxRelays = 3

// Reason returns the text of Cause, or "requested" if there is none.
func (c *Canceled) Reason() string {
	if c.Cause == nil {
		return "requested"
	}
	// If the cause is the canceller's own error, leave out its source, which would repeat the canceller's
	// name.
	if own, ok := c.Cause.(*RemoteError); ok && own.Source.Equal(c.Canceller) { //nolint:errorlint // Wrappers add text.
		return own.Message
	}
	return c.Cause.Error()
}

// Is reports whether target is [context.Canceled], or [ErrMoved] after a drain or a rebalancing.
func (c *Canceled) Is(target error) bool {
	return target == context.Canceled || target == ErrMoved && c.isMove()
}

// isMove reports whether a node has asked for c so that the work goes on elsewhere. The texts are the only sign that
// travels with a cause, so they are a part of the protocol.
func (c *Canceled) isMove() bool {
	if c == nil || c.Canceller.UUID != c.Canceller.Node.UUID {
		return false
	}
	reason := c.Reason()
	return strings.HasPrefix(reason, "its node was drained") || reason == "it moves to a node that has joined"
}

// Unwrap returns Cause, so that errors.Is and errors.As reach it.
func (c *Canceled) Unwrap() error { return c.Cause }

// ErrorType returns the stable label of this error in telemetry.
func (*Canceled) ErrorType() string { return "canceled" }
