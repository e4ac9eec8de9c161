package runs

import (
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

const typeNoLease = "no_lease"

// A NoLeaseError refuses a run that asks for a lease, because no shim could kill the work of Actor.
type NoLeaseError struct{ Actor identity.ActorID }

// Error names the actor, and says what to do.
func (e *NoLeaseError) Error() string {
	const text = "%s on node %v cannot enforce a lease, which needs a pool on Linux, or a Go actor that is no entity: start the run with lost-after never, which also overrides the lease of at-least-once"
	return fmt.Sprintf(text, e.Actor.Name, e.Actor.Node)
}

// ErrorType returns the label by which a client knows this error.
func (*NoLeaseError) ErrorType() string { return typeNoLease }

// refusesLease reports whether err is a [NoLeaseError] of manager.
func refusesLease(manager *cluster.Portal, err error) bool {
	remote, ok := errors.AsType[*cluster.RemoteError](err)
	return ok && remote.Type == typeNoLease && remote.Source.Equal(manager.ID())
}
