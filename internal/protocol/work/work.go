// Package work describes what runs and waits on the nodes of a cluster, as a registrar finds it.
//
// Package journal does the search. Only our commands and gateways need it, so it is behind the door of journal.Node.
package work

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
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
