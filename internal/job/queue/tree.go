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

// Join tells the dispatcher that a run descends from its parent, so that cancels of its ancestors reach it. It is
// called just before the run starts without the queue. r needs ID, By, Parent and Ancestors, and Join replaces the last
// two with the dispatcher's values. The refusal [Stopped] means that an ancestor was canceled, and the run must not
// start.
func (c *Client) Join(ctx context.Context, r *journal.Run) error {
	a, err := c.Ask(ctx, Join{Run: r})
	if err == nil && a.Run != nil {
		r.Parent, r.Ancestors = a.Run.Parent, a.Run.Ancestors
	}
	return err
}

// Share records that a job has asked for run, which exists already. The trees of that job then wait for run, but do not
// cancel it. callers ends with that job, or is empty. Unless batch is zero, it waits for run in the same way.
func (c *Client) Share(ctx context.Context, run *journal.Run, callers journal.Lineage, batch identity.UUID) error {
	_, err := c.Ask(ctx, Join{Run: &journal.Run{ID: run.ID, By: run.By, State: run.State, Ancestors: callers, Batch: batch}})
	return err
}
