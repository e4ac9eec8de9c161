package queue

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// A run that waits for a list of runs has the id of that list as its After. The store keeps the members in a record of
// their own, which all runs of an owner that wait for the same list share.

// MaxList is how many members a list may have. So many fit into the result of a record.
//
// Limit (runs): Runs in a list for `after`: {}. A longer list is refused; wait for a batch or a tree instead.
const MaxList = 30_000

// listPrefix begins the id of each list. It has no time, and no valid version of a UUID.
const listPrefix = "\x00\x00\x00\x00\x00\x00\xf1"

// WaitedFor begins the reason of a run that is canceled because its After has not succeeded. The kind of that follows.
const WaitedFor = "it has waited for "

// ListID returns the id of the list with these members, in this order.
func ListID(members []identity.UUID) identity.UUID {
	sum := sha256.Sum256(JoinIDs(members))
	copy(sum[:], listPrefix)
	return identity.UUID(sum[:])
}

// IsList reports whether id is that of a list.
func IsList(id identity.UUID) bool { return bytes.HasPrefix(id[:], []byte(listPrefix)) }

// ListRecordID returns the id of the record of a list of the owner of by. No run has the id of a list, so it cannot be
// that of a retry.
func ListRecordID(list identity.UUID, by string) identity.UUID { return RetryID(list, by) }

// ListRecord returns the record of a list. Its result has the members.
func ListRecord(members []identity.UUID, by string) *journal.RunRecord {
	return &journal.RunRecord{Run: journal.Run{ID: ListRecordID(ListID(members), by), State: journal.RunOK}, Result: JoinIDs(members)}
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
