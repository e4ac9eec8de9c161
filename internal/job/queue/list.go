package queue

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// A run that waits for a list of runs has the id of that list as its After. The store keeps the members in a record of
// their own, which all runs of an owner that wait for the same list share.

// ListRecordID returns the id of the record of a list of the owner of by. No run has the id of a list, so it cannot be
// that of a retry.
func ListRecordID(list identity.UUID, by string) identity.UUID { return RetryID(list, by) }

// ListRecord returns the record of a list. Its result has the members.
func ListRecord(members []identity.UUID, by string) *journal.RunRecord {
	return &journal.RunRecord{Run: journal.Run{ID: ListRecordID(runopt.ListID(members), by), State: journal.RunOK}, Result: JoinIDs(members)}
}

// JoinIDs returns the bytes of ids, one after the other.
func JoinIDs(ids []identity.UUID) (data []byte) {
	for _, id := range ids {
		data = append(data, id[:]...)
	}
	return data
}

// SplitIDs is the reverse of [JoinIDs].
func SplitIDs(data []byte) (ids []identity.UUID) {
	for piece := range slices.Chunk(data, len(identity.UUID{})) {
		var id identity.UUID
		copy(id[:], piece)
		ids = append(ids, id)
	}
	return ids
}
