package queue

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// An Await is answered when a run no longer waits. After a few seconds, it gets an answer without a run.
type Await struct {
	Run      identity.UUID `cbor:"1,keyasint"`
	Attached bool          `cbor:"2,keyasint,omitempty"` // The sender counts as a reader meanwhile.
	Gateway  string        `cbor:"3,keyasint,omitempty"` // The name of the node that serves the reader, unless that is a node itself.
	Left     Leaving       `cbor:"4,keyasint,omitempty"` // If not zero, the gateway reports that the reader has left.
}

// A Leaving says how a client has left its gateway.
type Leaving int

// The values of a [Leaving].
const (
	Disconnected Leaving = iota + 1
	Vanished             // Its machine has stopped answering.
)

// maxEnd is the size of the largest record in an answer. Clients reserve memory before they fetch more.
const maxEnd = 64 << 10

// WholeEnd returns what [News] have of a node's report of an end, or nil if the node knows more. That is
// so for a private run and a large result. It is also so for long output, for whose reader a stopping node waits.
func WholeEnd(r *journal.RunRecord) *journal.RunRecord {
	lacksValues := r.Partial || r.NoArgs || r.NoResult
	output := 0
	for _, f := range r.Output {
		output += len(f.Data)
	}
	// The node counts the headers of frames, too.
	isLong := r.Cut || r.Frames > uint64(len(r.Output)) || output > journal.MaxRecordOutput/2
	if lacksValues || isLong || len(r.Args)+len(r.Result)+len(r.Details) > maxEnd {
		return nil
	}
	return &journal.RunRecord{Run: r.Run, Args: r.Args, Result: r.Result, Details: r.Details}
}
