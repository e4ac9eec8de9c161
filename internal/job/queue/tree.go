package queue

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A Tree names a run or a job with all of its descendants that have the same owner.
type Tree struct {
	Root identity.UUID `cbor:"1,keyasint"`
	By   string        `cbor:"2,keyasint,omitempty"` // Who has started Root. It is needed only if that is no run.
	// Cancel, unless it is nil, cancels the runs of the tree, which then takes no new ones. Its Run, Batch and Owner
	// are not used. The dispatcher passes it on to the nodes until their runs have ended.
	Cancel *Cancel `cbor:"3,keyasint,omitempty"`
	// WithShared counts the runs that the tree shares with others as descendants.
	WithShared bool `cbor:"4,keyasint,omitempty"`
	// Waiter is the lineage of the job that asks, if a job does. Shared runs that wait for that job in turn do not
	// count.
	Waiter journal.Lineage `cbor:"5,keyasint,omitempty"`
	// Chain, unless it is zero, is the id of a cancel that covers the trees of all steps in the chain of Root. The other
	// steps then count as descendants.
	Chain identity.UUID `cbor:"26,keyasint,omitzero"`
	// Reach has the actors whose steps the sender may cancel.
	Reach actorname.Set `cbor:"27,keyasint,omitempty"`
}

// IsChain reports whether t is about a whole chain.
func (t *Tree) IsChain() bool { return t.Chain != identity.UUID{} }

// A TreeState counts the runs of a tree that are not over.
type TreeState struct {
	Descendants int  `cbor:"1,keyasint,omitempty"`
	IsRootOpen  bool `cbor:"2,keyasint,omitempty"` // False if the root is no run.
	Unknown     int  `cbor:"3,keyasint,omitempty"` // Those whose nodes are silent, including the root.
	// Overdue counts the descendants on other nodes for which [IsOverdue] holds, and OverdueRun is one of them.
	Overdue    int           `cbor:"4,keyasint,omitempty"`
	OverdueRun identity.UUID `cbor:"5,keyasint,omitzero"`
}

// Tree returns the state of a tree. After a cancel, none of its runs waits, and canceled counts the descendants that
// this cancel has reached first. It does not wait for those that nodes have. Its errors are those of [Client.Ask].
func (c *Client) Tree(ctx context.Context, t Tree) (_ TreeState, canceled int, _ error) {
	a, err := c.askUntilDone(ctx, &t)
	return a.Tree, a.Count, err
}

// A Share says that a start has got a run which exists already. The trees of its callers then wait for that run, but do
// not cancel it. So does its batch.
type Share struct {
	Run     identity.UUID   `cbor:"1,keyasint"`
	By      string          `cbor:"2,keyasint"`
	Callers journal.Lineage `cbor:"3,keyasint,omitempty"` // It ends with the job that has asked, or is empty.
	Batch   identity.UUID   `cbor:"4,keyasint,omitzero"`  // It is zero unless the run is outside of it.
}
