package work

import (
	"crypto/sha256"

	"github.com/tandem-actors/tandem/identity"
)

// The service that manages the runs of a node, and its endpoints for cancels.
const (
	RunService          = "runs"
	CancelRunEndpoint   = "cancel"
	CancelBatchEndpoint = "cancel-kept"
)

// ServiceUUID returns the UUID of the service with that name on node. It is a part of the protocol.
func ServiceUUID(node identity.UUID, name string) identity.UUID {
	sum := sha256.Sum256(append(node[:], name...))
	return identity.UUID(sum[:])
}
