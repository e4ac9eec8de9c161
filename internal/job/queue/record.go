package queue

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// CallID returns the id for which [journal.Node.FindRecord] finds the record of a failed call. It differs from that of
// the call, because a client may give a run that id, too. It keeps the time and the end of the id.
func CallID(call identity.UUID) identity.UUID {
	call[6] ^= 0xf0 // The version of the UUID.
	return call
}

// RecordID returns the id of the record of r, which is a run or a failed call. A client may give a run and a call the
// same id, so the record of a call has a derived one.
func RecordID(r *journal.Run) identity.UUID {
	if r.Call {
		return CallID(r.ID)
	}
	return r.ID
}
