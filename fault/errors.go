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
	// ErrUnreachable: nobody subscribes where the message was sent.
	ErrUnreachable = errors.New("nobody listens there")
	// ErrBusy: a bounded queue or table is full.
	ErrBusy = errors.New("too busy")
	// ErrDraining: the actor's node accepts no more work, and has not run this. Only the caller
	// that was refused gets an error that matches it. If that caller was itself running for
	// somebody else, the error that it returns does not match.
	ErrDraining = errors.New("node takes no more work")
	// ErrRestarts: a supervised child ended more often than it may be restarted.
	ErrRestarts = errors.New("too many restarts")
	// ErrMisuse: the program made calls in an order that is never legal.
	ErrMisuse = errors.New("misuse")
)

// A Canceled says that a task was canceled: by whom, and why. It is the [context.Cause] of a
// canceled endpoint, and the error that openers of canceled work get. It matches
// [context.Canceled], so code that does not know this type handles it correctly.
type Canceled struct {
	// Canceller is the actor that asked. It is never empty, and relays never change it (scenarios
	// K-09, I-11). If it was itself canceled, Origin says who asked first.
	Canceller identity.ActorID
	// Cause is the canceller's reason, or nil for a plain request.
	Cause error
	// Source is the actor whose task was canceled.
	Source identity.ActorID
	// Path lists the actors that sent this error on, the source first.
	Path []identity.ActorID
	// Elided counts relays that were cut from a long Path, after the first.
	Elided int
	// Wave is the id of the cancel. Everything that one request canceled has the same.
	Wave identity.UUID
	// Hop counts the links that the cancel crossed to get here.
	Hop int
	// Span is the last trace context of the cancel, as package telemetry encodes it, or zero.
	Span [25]byte
	// Flaw says what was wrong with this error and was corrected on its way, or is empty.
	Flaw string
	// Kill says that the work gets no time to clean up: pools kill its processes at once. Cancels
	// that follow from this one say so, too.
	Kill bool
	// Stack is what the canceled work has said about where it was: the result of the method
	// Trace() string of the error that its endpoint returned. It may be cut or empty.
	Stack string
}

// Error names who asked first and, if there is one, the reason. Those who passed the cancel on follow, with what they
// said about it.
func (c *Canceled) Error() string {
	var passed []*Canceled // The last one first.
	for up := c.above(); up != nil; c, up = up, up.above() {
		passed = append(passed, c)
	}
	first := "canceled by " + c.Canceller.String()
	if c.Cause != nil {
		first += ": " + c.Reason()
	}
	text, relays := first, make([]string, 0, len(passed))
	for _, relay := range slices.Backward(passed) { // Each may have put words around the text so far.
		name := relay.Canceller.String()
		if relay.Cause != error(c) { //nolint:errorlint // Else there are no words around it.
			if words := around(relay.Cause.Error(), text); words != "" {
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

// Origin returns the request that began it all: its Canceller asked first, and its Reason says why. It is
// c itself, unless Canceller only passed on that it was canceled.
func (c *Canceled) Origin() *Canceled {
	for up := c.above(); up != nil; up = c.above() {
		c = up
	}
	return c
}

// above returns the cancel that the canceller passed on, or nil.
func (c *Canceled) above() *Canceled {
	up, _ := Cancellation(c.Cause)
	return up
}

// maxRelays is how many of those who passed a cancel on its text names. If there were more, the first are left out.
const maxRelays = 3

// Reason returns the text of Cause, or "requested" if there is none.
func (c *Canceled) Reason() string {
	if c.Cause == nil {
		return "requested"
	}
	if own, ok := c.Cause.(*RemoteError); ok && own.Source.Equal(c.Canceller) { //nolint:errorlint // Only a RemoteError of the canceller itself is in its own words.
		return own.Message
	}
	return c.Cause.Error()
}

// Is reports whether target is [context.Canceled].
func (c *Canceled) Is(target error) bool { return target == context.Canceled }

// Unwrap returns Cause, so that errors.Is and errors.As reach it.
func (c *Canceled) Unwrap() error { return c.Cause }

// ErrorType returns the stable label of this error in telemetry.
func (*Canceled) ErrorType() string { return "canceled" }
