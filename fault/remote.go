package fault

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
)

// A RemoteError is the failure of another actor's endpoint.
type RemoteError struct {
	// Type is the label of the error's type at its source. For a joined failure, it is that of the
	// first member that is not a cancel.
	Type string
	// Message is the text of the error at its source.
	Message string
	// Source is the actor that failed, or joined the failures.
	Source identity.ActorID
	// Path lists the actors that sent this error on, the source first. The path of a member ends
	// with the actor that joined it.
	Path []identity.ActorID
	// Elided counts relays that were cut from a long Path, after the first.
	Elided int
	// Stack is the stack of a panic, or the result of the error's method Trace() string. It may be
	// cut or empty.
	Stack string
	// Output is the end of what the job has printed, if the error comes directly from a pool. Relays drop it.
	Output string
	// Notes are the texts that relays added to the error, the first relay first. If there are very
	// many, some after the first are missing.
	Notes []Note
	// Members are the parts of a joined failure. Each is a *RemoteError or a *Canceled with a source of its
	// own. A single failure has none.
	Members []error
	// Dropped counts the members that did not fit.
	Dropped int
	// Flaw says what was wrong with this error and was corrected on its way, or is empty.
	Flaw string
	// AfterStart is true if the task that sent this error had already sent its first value. The receiving
	// node sets it.
	AfterStart bool

	marks []mark  // All marks as received, so that a relay passes on types that it does not know.
	known []error // The errors that the marks stand for on this node.
}

// A Note is the text that a relay wrapped around an error, without the error's own text.
type Note struct {
	By   identity.ActorID `cbor:"1,keyasint"`
	Text string           `cbor:"2,keyasint"`
}

// Error names the source and the relays. It puts the relays' notes in front, the last one first, as
// if they had wrapped the error here.
func (e *RemoteError) Error() string {
	var b strings.Builder
	for _, note := range slices.Backward(e.Notes) {
		b.WriteString(note.Text + ": ")
	}
	b.WriteString(e.Source.String())
	if e.Elided > 0 {
		fmt.Fprintf(&b, " via … (%d left out)", e.Elided)
	}
	for _, relay := range e.Path[min(1, len(e.Path)):] {
		fmt.Fprintf(&b, " via %v", relay)
	}
	b.WriteString(": " + e.Message)
	if e.Dropped > 0 {
		fmt.Fprintf(&b, " (%d members left out)", e.Dropped)
	}
	if e.Flaw != "" {
		fmt.Fprintf(&b, " (%s)", e.Flaw)
	}
	return b.String()
}

// Unwrap returns the errors that this one stands for: the rebuilt errors of this package and of registered
// types, and the members. It leaves out members that are cancels, so that a failure never matches
// [context.Canceled] just because other work was canceled along with it.
func (e *RemoteError) Unwrap() []error {
	all := slices.Clone(e.known)
	for _, member := range e.Members {
		if _, canceled := member.(*Canceled); !canceled { //nolint:errorlint // Must not unwrap.
			all = append(all, member)
		}
	}
	return all
}

// ErrorType returns the stable label of this error in telemetry.
func (e *RemoteError) ErrorType() string { return e.Type }
