package work

import (
	"crypto/sha256"

	"github.com/tandem-actors/tandem/identity"
)

// The outcomes that the journal has under a [StopID].
const (
	StopClean  = "drained" // Not "ok", because a busy journal drops such events.
	StopFailed = "error"
)

// StopID returns the id under which the journal says how the actors of node have ended while it was stopping. It
// follows from the node's own id, so that a command can ask a registrar about it after the node has left.
// A node with entities already uses the id when its drain begins, so that a missing outcome is noticed.
func StopID(node identity.UUID) identity.UUID {
	sum := sha256.Sum256(append([]byte("stop of "), node[:]...))
	return identity.UUID(sum[:])
}
