package queue

import (
	"errors"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// A Cancel cancels the runs that have not begun. It may be repeated with the same id.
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

// KeptFor returns c in the form that registrars keep for a silent node.
func (c *Cancel) KeptFor(node identity.NodeID) journal.KeptCancel {
	return journal.KeptCancel{
		ID: c.ID, Node: node, Run: c.Run, Batch: c.Batch, Owner: c.Owner,
		By: c.By, Reason: c.Reason, Kill: c.Kill, Wave: c.Wave, Replaces: c.Replaces, Span: c.Span,
	}
}

// FromKept is the reverse of [Cancel.KeptFor].
func FromKept(c *journal.KeptCancel) *Cancel {
	return &Cancel{
		ID: c.ID, Run: c.Run, Batch: c.Batch, Owner: c.Owner,
		By: c.By, Reason: c.Reason, Kill: c.Kill, Wave: c.Wave, Replaces: c.Replaces, Span: c.Span,
	}
}

// Selects reports whether c applies to r.
func (c *Cancel) Selects(r *journal.Run) bool {
	filter := journal.KeptCancel{Run: c.Run, Batch: c.Batch, Owner: c.Owner}
	return filter.Selects(r)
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
