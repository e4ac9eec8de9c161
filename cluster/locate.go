package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/locate"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A Target is running work that [Node.CancelID] or [Node.StopID] has canceled. It has these fields:
//
//	Actor    identity.ActorID // The actor, or the request.
//	Context  identity.UUID    // The context in which an endpoint of Actor works for Opener.
//	Endpoint string           // The endpoint of that context.
//	Opener   identity.ActorID // Who has asked for the work.
//
// If only Actor is set, the target is that actor. If Opener is set and Context is not, it is a request that a gateway has
// accepted, and its method IsRequest reports true. Its method String names it, for people.
type Target = journal.Target

// An AmbiguousError says that several things have an id that ends with the given digits. It has these fields:
//
//	ID      string          // The text that was given.
//	Matches []string        // What may be meant, for people.
//	IDs     []identity.UUID // The whole id of each match.
//
// Its method Error lists up to four of the matches.
type AmbiguousError = journal.AmbiguousError

// CancelID cancels what has that id, wherever it runs, because of cause, which may be nil: a context, an
// actor, or what a request to a gateway has begun or waits for. The last eight digits are enough, as logs, errors
// and the commands show them. Everyone involved gets a [*Canceled] that names the caller of CancelID. An actor
// ends as [Portal.Cancel] says; of a context, only its endpoint ends.
//
// CancelID returns what it has canceled when that has been told. The error matches [ErrNotFound] if
// nothing that runs has that id, or if it was already canceled. It is a [*AmbiguousError] if
// several things may be meant. If the work has ended but its node has not answered, the error matches ErrNotFound, too,
// and says that this cancel may have ended it.
//
// If a node that may have the id does not answer, CancelID tries again for twice the LinkTimeout and a second. Then
// the error matches [ErrUnreachable]: the work may still run. It also does if no registrar answers.
func (n *Node) CancelID(ctx context.Context, id string, cause error) (canceled []Target, err error) {
	return n.locator().CancelID(ctx, id, cause)
}

// StopID cancels what has that id (see [Node.CancelID]), and waits until contexts and requests have ended, with all
// processes of their jobs. If they were already canceled, it only waits.
//
// If ctx is done during that wait, StopID returns what is still ending, and the cause of ctx.
func (n *Node) StopID(ctx context.Context, id string, cause error) (stopped []Target, err error) {
	return n.locator().StopID(ctx, id, cause)
}

// Locate returns what [Node.CancelID] would cancel now. It waits as long for silent nodes, and has the same errors.
func (d nodeDoor) Locate(ctx context.Context, id string) ([]Target, error) {
	return d.node.locator().Locate(ctx, id)
}

// LocateOwner returns the work of owner on all nodes: the requests that gateways have accepted under that name,
// and the contexts that were opened under it, by runs, commands or [nodeDoor.As]. The name alice includes alice/bob.
// Contexts that an actor of that name has opened are left out. The answer has at most 256 targets.
//
// The error matches [ErrUnreachable] if no registrar answers.
func (d nodeDoor) LocateOwner(ctx context.Context, owner string) (journal.Located, error) {
	return d.node.locator().LocateOwner(ctx, owner)
}

// StopOwner cancels all work that [nodeDoor.LocateOwner] finds, however much it is, as [Node.StopID] would. It
// returns that work when it has ended. It is no error if there is none. Work that the owner starts meanwhile may
// be canceled, too.
//
// The error matches [ErrUnreachable] if a node does not answer for as long as CancelID waits, so that some work may
// still run. If ctx is done while the work ends, the error is the cause of ctx. In both cases StopOwner also returns
// what it has canceled.
func (d nodeDoor) StopOwner(ctx context.Context, owner string, cause error) (stopped []Target, err error) {
	return d.node.locator().StopOwner(ctx, owner, cause)
}

func (n *Node) locator() locate.Client {
	return locate.Client{Engine: n.engine, Bus: n.control, Realm: n.cfg.Realm}
}

// BeginRequest returns a ctx in which this node acts under that name (see [nodeDoor.As]). [Node.CancelID] can cancel the
// work by uuid from any node, even while it has no context, as when it waits for a worker. The ctx that it returns is
// then done, with the [*Canceled] as its cause. The caller calls end when the work has ended, which ends that ctx, too.
// The error is [ErrMisuse] if uuid is in use on this node.
func (d nodeDoor) BeginRequest(ctx context.Context, name string, uuid identity.UUID) (_ context.Context, end func(), err error) {
	return d.node.engine.BeginRequest(ctx, name, uuid)
}

// Names returns the names of the actors that are up, sorted, as a registrar of the cluster lists them. It is
// for people who have misspelled one: it fails if the list is too large for an answer, and in a cluster
// in memory.
func (d nodeDoor) Names(ctx context.Context) ([]string, error) {
	n := d.node
	answer, err := n.control.Request(ctx, namespace.Of(n.cfg.Realm)+"api.list", nil)
	if err != nil {
		return nil, fmt.Errorf("list actors: %w", err)
	}
	var list struct{ Actors []discovery.Record }
	if err := json.Unmarshal(answer, &list); err != nil {
		return nil, fmt.Errorf("list actors: %w", err)
	}
	names := make([]string, len(list.Actors))
	for i, a := range list.Actors {
		names[i] = a.Actor.Name
	}
	return slices.Compact(names), nil
}
