package queue

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
)

// An Input says that an attempt is about to get its first input. Nobody stores input, so the queue must know of it
// before it decides about a lost attempt.
type Input struct {
	Run     identity.UUID `cbor:"1,keyasint"`
	Version int           `cbor:"2,keyasint"`           // Of the run in its Assignment.
	IsEmpty bool          `cbor:"3,keyasint,omitempty"` // It is only the end, which a later attempt can get, too.
}

// NoteInput stores in, and reports whether node still has that attempt. Errors are those of [Client.Ask].
func (c *Client) NoteInput(ctx context.Context, node identity.NodeID, in Input) (isCurrent bool, err error) {
	a, err := c.Ask(ctx, &Exchange{Node: node, Input: &in})
	return err == nil && len(a.Over) == 0, err
}
