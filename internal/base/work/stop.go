package work

import (
	"crypto/sha256"

	"github.com/tandem-actors/tandem/identity"
)

// StopID returns the id under which the journal says that actors have failed at their end while node was stopping. It
// follows from the node's own id, so that a command can ask a registrar about it after the node has left.
func StopID(node identity.UUID) identity.UUID {
	sum := sha256.Sum256(append([]byte("stop of "), node[:]...))
	return identity.UUID(sum[:])
}

// BeginStop tells a *cluster.Node that it will be closed, so that Close also returns the failures of actors that end until
// then. Package cluster sets it.
var BeginStop func(node any)
