// Package work describes what runs and waits on the nodes of a cluster, as a registrar finds it.
//
// Package journal does the search. Only our commands and gateways need it, so journal does not export it, and sets the
// functions of this package instead.
package work

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lag"
)

// An Item is a context that runs, or a job that waits for a worker.
type Item struct {
	Opener identity.ActorID `cbor:"1,keyasint"`
	// Actor has only a name while the job waits.
	Actor    identity.ActorID `cbor:"2,keyasint"`
	Endpoint string           `cbor:"3,keyasint,omitempty"`
	// Context is zero while the job waits.
	Context    identity.UUID `cbor:"4,keyasint,omitzero"`
	Since      time.Time     `cbor:"5,keyasint"`
	IsCanceled bool          `cbor:"6,keyasint,omitempty"`
	// ByActor says that Opener is a registered actor.
	ByActor bool `cbor:"7,keyasint,omitempty"`
}

// IsWaiting reports whether no actor has the work yet.
func (i *Item) IsWaiting() bool { return i.Context == identity.UUID{} }

// A List is the result of a search. It has running work first, and the oldest first.
type List struct {
	Items []Item `cbor:"1,keyasint,omitempty"`
	// More says that there are more items than fit into an answer.
	More bool `cbor:"2,keyasint,omitempty"`
	// Doubt says why other items may be missing, or is empty.
	Doubt string `cbor:"3,keyasint,omitempty"`
}

// A Context is what a [Filter] sees of a running context.
type Context struct {
	ID            identity.UUID
	Actor, Opener identity.ActorID
	IsCanceled    bool
}

// A Filter reports whether a search wants a context.
type Filter func(Context) bool

// The argument node of these functions is a *journal.Node.
var (
	// Find asks a registrar for the work of owner, or for all work if owner is empty. The error matches
	// fault.ErrUnreachable if no registrar can be asked, as when all are of earlier releases.
	Find func(ctx context.Context, node any, owner string) (List, error)
	// SetWaiting gives node the function that lists its waiting jobs. It must be called before node is served.
	SetWaiting func(node any, waiting func() []Item)
	// SetSearch gives node a func(limit int, Filter) (oldest []journal.Event, total int), which describes the oldest
	// running contexts that pass a filter, and counts all that pass it. It must be called before node is served.
	SetSearch func(node, search any)
	// Queue returns the client with which node reaches the queue of the registrars. The first call makes it with
	// create, which gets a journal.Bus. The node must be served.
	Queue func(node any, create func(bus any, realm string) any) any
	// Transfers returns the meter of the records that node sends to registrars.
	Transfers func(node any) *lag.Meter
	// ReportCall gives the registrars the *journal.RunRecord of a failed call, and takes it over. It does not wait.
	ReportCall func(node, record any)
	// DropCall has the registrars count a failed call that gets no record. It does not wait.
	DropCall func(node any)
	// SaveTails sends the registrars an encoded runs.TailReport, and waits until one has stored it.
	SaveTails func(ctx context.Context, node any, report []byte) error
	// AddPrivate gives node a function that reports whether an actor of it keeps its jobs out of the history. Earlier
	// functions still count. Calls for one node must not overlap.
	AddPrivate func(node any, isPrivate func(identity.ActorID) bool)
	// Trim applies the limits of the history to a *journal.RunRecord.
	Trim func(record any)
)

// A TailKeeper is a journal.History that takes what [SaveTails] sends.
type TailKeeper interface {
	// AddTails calls confirm once the report is stored. It must not block.
	AddTails(node identity.NodeID, report []byte, confirm func())
}
