package store

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// A link says that a job of a tree has asked for a run that existed already. The links of a tree are a hash set in notes:
// a first page, and buckets for those that do not fit into it. So a new link rewrites only one small note. These notes
// have the kind NoteSize, which every release lets age, and reads only by id.

// The sizes of the set. With the most links that a tree may have, the average bucket is less than a third full.
const (
	FirstLinks  = 16  // The capacity of the first page.
	BucketLinks = 128 // The capacity of a bucket.
	LinkBuckets = 256
)

// LinksID returns the id of a page of the links of a tree. The first page is 0, and the buckets follow it.
func LinksID(root identity.UUID, owner string, page int) (id identity.UUID) {
	sum := sha256.Sum256(fmt.Appendf(nil, "links %v %d %s", root, page, owner))
	copy(id[6:], sum[:])
	id[6] |= 0x80 // No run has such a version.
	return id
}

// LinkBucket returns the page for the link to run, if the first page is full.
func LinkBucket(run identity.UUID) int { return 1 + int(crc32.ChecksumIEEE(run[:])%LinkBuckets) }

// Links returns the runs on the page e, which may be nil. Its data is their ids, one after the other.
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
