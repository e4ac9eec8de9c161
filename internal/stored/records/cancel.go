package records

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// A KeptCancel is a cancel that a store has as an entry of its own, for a node that could not be reached. It applies to the
// runs that this node has. The dispatcher moves it into these runs.
type KeptCancel struct {
	queue.Cancel
	Node identity.NodeID `cbor:"2,keyasint"`
}
