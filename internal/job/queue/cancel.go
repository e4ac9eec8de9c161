package queue

import (
	"errors"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// A Cancel cancels the open runs that its Run, Batch and Owner select. It may be repeated with the same id.
type Cancel struct {
	ID       identity.UUID    `cbor:"1,keyasint"`
	Run      identity.UUID    `cbor:"3,keyasint,omitzero"`
	Batch    identity.UUID    `cbor:"4,keyasint,omitzero"`
	Owner    string           `cbor:"5,keyasint,omitempty"`
	By       identity.ActorID `cbor:"6,keyasint,omitzero"`
	Reason   string           `cbor:"7,keyasint,omitempty"`
	Kill     bool             `cbor:"8,keyasint,omitempty"`
	Wave     identity.UUID    `cbor:"9,keyasint,omitzero"`
	Replaces bool             `cbor:"10,keyasint,omitempty"`

	// Span is the parent of the spans that the cancel causes, however late it arrives.
	Span telemetry.Carrier `cbor:"40,keyasint,omitzero"`

	Proof Proof `cbor:"91,keyasint,omitzero"`
}

// MaxCancels is the most cancels in one [Notice].
const MaxCancels = 256

// Selects reports whether c applies to r.
func (c *Cancel) Selects(r *journal.Run) bool {
	var none identity.UUID
	if c.Run == none && c.Batch == none && c.Owner == "" {
		return false // A cancel that names nothing must not select everything.
	}
	if c.Run != none && c.Run != r.ID {
		return false
	}
	if c.Batch != none && c.Batch != r.Batch {
		return false
	}
	return c.Owner == "" || journal.IsOwnedBy(r.By, c.Owner)
}

// Cause returns c as the error that canceled work gets.
func (c *Cancel) Cause() *fault.Canceled {
	why := &fault.Canceled{Canceller: c.By, Wave: c.Wave, Span: c.Span, Kill: c.Kill}
	if c.Reason != "" {
		why.Cause = errors.New(c.Reason)
	}
	return why
}

// CancelDetails is the part of a record's details that says which cancel has ended the run. The runs that wait for that
// run continue the trace of that cancel.
type CancelDetails struct {
	Wave identity.UUID     `json:"cancel_id,omitzero"`
	Span telemetry.Carrier `json:"cancel_span,omitzero"`
}
