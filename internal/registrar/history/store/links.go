package store

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// A link says that a job of a tree has asked for a run that existed already. The links of a tree are a hash set in
// notes: a first page, and buckets for those that do not fit into it. So a new link rewrites only one small note. These
// notes have the kind NoteSize, so they age, and are read only by id.

// The sizes of the set. With the most links that a tree may have, the average bucket is less than a third full.
const (
	FirstLinks  = 16  // The capacity of the first page.
	BucketLinks = 128 // The capacity of a bucket.
	LinkBuckets = 256
)

// LinksID derives the id of the entry that lists the links of a tree of runs: the existing runs that its jobs got when
// they tried to start duplicates. Page 0 has the first links, and the others are hash buckets for the rest.
func LinksID(root identity.UUID, owner string, page int) (id identity.UUID) {
	sum := sha256.Sum256(fmt.Appendf(nil, "links %v %d %s", root, page, owner))
	// The first six bytes, normally a time, stay zero, because the id must depend on the arguments alone.
	copy(id[6:], sum[:])
	// The leading zeros keep runs from having this id; see queue.ParseID. Stored ids have this bit.
	id[6] |= 0x80
	return id
}

// LinkBucket returns the page for the link to run, if the first page is full.
func LinkBucket(run identity.UUID) int { return 1 + int(crc32.ChecksumIEEE(run[:])%LinkBuckets) }

// Links returns the runs that a tree of runs shares with others: its jobs tried to start duplicates, and got these
// existing runs instead. The data of e is their ids, one after the other. e is nil if no such list is stored.
func (e *Entry) Links() (runs []identity.UUID) {
	if e == nil || e.Note == nil {
		return nil
	}
	for piece := range slices.Chunk(e.Note.Data, len(identity.UUID{})) {
		var id identity.UUID
		copy(id[:], piece)
		runs = append(runs, id)
	}
	return runs
}
