package job

import "github.com/tandem-actors/tandem/identity"

// ID returns the id that users see for a job. opener is the identity under which the job's endpoint was called. context
// is the id of that call, and is zero while the job waits.
//
// Each job normally gets a new identity, whose UUID is its id. Work that a node calls in its own name has no such
// identity, and is known by context. The same goes for work that an actor calls, because the id of an actor stands for
// all of its work. ID cannot detect that case, so the caller must rule it out.
func ID(opener identity.ActorID, context identity.UUID) identity.UUID {
	if opener.UUID == opener.Node.UUID {
		return context
	}
	return opener.UUID
}
