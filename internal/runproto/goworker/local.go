package goworker

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// ErrRevoked is the refusal of a run whose slot is revoked.
var ErrRevoked = fmt.Errorf("%w: the actor or its node is stopping", fault.ErrDraining)

// A Slot is the right to do one run, as its manager sees it. It is safe for concurrent use. Only Await, AwaitReturn and
// Finish block, and one goroutine at a time calls them.
type Slot interface {
	// Use keeps Release from freeing the slot.
	Use(run identity.UUID)
	// Release frees the slot, unless a run uses it.
	Release()
	// Bind gives the slot to an attempt, whose handler f follows. Finish must follow.
	Bind(a *Attempt, f Follower)
	// Await waits until the slot is granted, and the actor's node has its attempt, if any. The error is the cause of
	// ctx, or else a refusal that may pass.
	Await(ctx context.Context) error
	// Revoke has the actor refuse the run, unless it has begun.
	Revoke()
	// AwaitReturn is for a slot whose call has ended. It waits until the handler has returned or cannot begin, and reports
	// false if ctx is done or the actor's node is lost before. A drain of that node does not wait for it.
	AwaitReturn(ctx context.Context) bool
	// Finish gives up the slot, and returns its last state. A handler that still runs keeps its place in the lane.
	Finish(ctx context.Context) Report
	// Report returns the current state.
	Report() Report
}

// A Follower learns how far a handler is. The handler may wait for its methods, so these must be brief.
type Follower interface {
	Begun()
	Progressed(attempt.Progress)
	// Expired says that the actor's node has canceled the handler at the end of its lease.
	Expired()
}

// A Counter counts places in a lane for a manager on the actor's node. It takes turns with all others who wait there, one
// place at a time. It is safe for concurrent use, and never blocks.
type Counter interface {
	// Want sets how many places the counter should have, and frees those beyond that.
	Want(places int)
	// Take turns one of its places into a granted slot, and wants one less. It returns nil if there is none. The error is a
	// refusal that may pass.
	Take() (Slot, error)
	// Close frees the places. Slots stay valid.
	Close()
}
