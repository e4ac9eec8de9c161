package queue

import (
	"crypto/sha256"
	"encoding/json"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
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

// RetryID returns the id of the record that names the retry of a run. A client may claim to repeat any run, so the id
// depends on the owner of by, and a claim about the run of another owner has no effect.
func RetryID(run identity.UUID, by string) (id identity.UUID) {
	sum := sha256.Sum256(append(run[:], "retry "+spread.OwnerOf(by)...))
	copy(id[6:], sum[:])
	id[6] |= 0x80 // Stored ids have this bit.
	return id
}

// Inputs names the work for which the original of a retry has waited. The retry reads its results, but does not wait.
type Inputs struct {
	ID           identity.UUID `json:"id"` // Of a run, a list or a batch.
	IsTree       bool          `json:"tree,omitempty"`
	HasSucceeded bool          `json:"ok,omitempty"` // Otherwise its end is not known.
}

// InputsIn returns the inputs in the options of record, which package runs writes. They are zero unless the run is the
// retry of a step.
func InputsIn(record *journal.RunRecord) Inputs {
	var options struct {
		Inputs Inputs `json:"inputs"`
	}
	if record.Run.Repeats != (identity.UUID{}) {
		_ = json.Unmarshal(record.Options, &options) // A record may lack them.
	}
	return options.Inputs
}

// RetryRecord returns the record which says that again repeats an earlier run. Its result is the id of again.
func RetryRecord(again *journal.Run) *journal.RunRecord {
	return &journal.RunRecord{Run: journal.Run{ID: RetryID(again.Repeats, again.By), State: journal.RunOK}, Result: again.ID[:]}
}

// RetryIn returns the id of the new run in a record of [RetryRecord], or zero for nil.
func RetryIn(record *journal.RunRecord) (again identity.UUID) {
	if record != nil {
		copy(again[:], record.Result)
	}
	return again
}

// AttemptLogID returns the id of the log of one attempt of run.
func AttemptLogID(run identity.UUID, attempt int) identity.UUID {
	return asLogID(AttemptID(run, attempt), run)
}

// TextLogID returns the id of the log that has the frames of the log main together with printed text.
func TextLogID(main identity.UUID) identity.UUID {
	sum := sha256.Sum256(main[:])
	return asLogID(identity.UUID(sum[:]), main)
}

func asLogID(hash, run identity.UUID) identity.UUID {
	copy(hash[:6], run[:]) // The timestamp, by which old logs are removed.
	hash[6] |= 0x80
	return hash
}

// MayBeLogID reports whether id has a UUID version from 8 on, as all derived ids of logs do. A client may choose such an
// id for a run, too, so a node must never look for that run among its logs.
func MayBeLogID(id identity.UUID) bool { return id[6]&0x80 != 0 }
