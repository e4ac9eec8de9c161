package queue

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// Covers reports whether on has the way in which r ended. A canceled run qualifies only if the drain of its node canceled
// it.
func Covers(on runopt.RetryOn, r *journal.Run) bool {
	switch r.State {
	case journal.RunFailed:
		return on&runopt.OnError != 0
	case journal.RunDeadline:
		return on&runopt.OnTimeout != 0
	case journal.RunCanceled:
		return on&runopt.OnDrained != 0 && r.Drained
	case journal.RunLost:
		return on&runopt.OnLost != 0
	}
	return false
}

// AttemptID derives the id under which the record of an earlier attempt of run is stored. The id is a hash, with zeros
// in the first six bytes, where other ids have their timestamp.
func AttemptID(run identity.UUID, attempt int) (id identity.UUID) {
	sum := sha256.Sum256(fmt.Append(nil, "attempt", run, attempt))
	copy(id[6:], sum[:])
	// The leading zeros keep runs from having this id; see ParseID. Stored ids also have this bit.
	id[6] |= 0x80
	return id
}

// A Loss is the word of a registrar that a node has ended. The attempts that it has are lost.
type Loss struct {
	Node identity.UUID `cbor:"1,keyasint"`
	How  string        `cbor:"3,keyasint"` // It follows the name of the node in a sentence.
}

// ReportLoss returns when the store has no open run of l.Node, and says how many attempts are lost by this call.
func (c *Client) ReportLoss(ctx context.Context, l Loss) (lost int, err error) {
	a, err := c.askUntilDone(ctx, &l)
	return a.Count, err
}
