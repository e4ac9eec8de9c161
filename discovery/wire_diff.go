package discovery

import (
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// Limits of the actors that a node learns of one name.
const (
	// maxAnswer limits the bytes of actors in one answer, unless the bus has a lower limit.
	maxAnswer = 256 << 10
	// maxNamesakes limits the actors of one name in all answers together. The newest are kept.
	maxNamesakes = 64 << 10
)

// answerSize returns how much of maxAnswer an actor takes. 96 is a generous estimate of the fixed part of an encoded
// [foundActor].
func answerSize(actor, node string) int { return 96 + len(actor) + len(node) }

// A diff lets a node fetch only those actors of a name that it lacks, in as many answers as they need (rule 17). Both
// sides divide the actors into buckets. The query has the hash of each bucket, and the answer has the actors of the
// buckets whose hash differs.
type diff struct {
	// Sums is set in a query. It leaves out empty buckets.
	Sums []bucketSum `cbor:"1,keyasint,omitempty"`
	// From is the first bucket that a query asks for. In an answer, it is the first that did not fit, or zero.
	From uint8 `cbor:"2,keyasint,omitempty"`
	// Buckets is set in an answer. It lists the buckets whose content the actors of the answer replace.
	Buckets []uint8 `cbor:"3,keyasint,omitempty"`
}

// A bucketSum is the hash of one bucket.
type bucketSum struct {
	_      struct{} `cbor:",toarray"`
	Bucket uint8
	Sum    uint64
}

// numBuckets is the number of buckets.
const numBuckets = 256

// An actorHash identifies one registration of an actor.
type actorHash uint64

// hashActor returns the hash of an actor that registered at the given time, in Unix nanoseconds.
func hashActor(actor identity.UUID, registered int64) actorHash {
	return actorHash(entryHash(actor, uint64(registered)))
}

// hashOf returns the hash of e.
func hashOf(e Entry) actorHash { return hashActor(e.Actor.UUID, e.Registered.UnixNano()) }

// Bucket returns the bucket of the actor.
func (h actorHash) Bucket() uint8 { return uint8(h >> 32) }

// bucketSums has the hash of each bucket.
type bucketSums [numBuckets]uint64

// Add adds an actor to its bucket.
func (s *bucketSums) Add(h actorHash) { s[h.Bucket()] += uint64(h) }

// newDiff returns the diff of a query from a node that knows these actors.
func newDiff(known []Entry, from uint8) *diff {
	var sums bucketSums
	for _, e := range known {
		sums.Add(hashOf(e))
	}
	d := &diff{From: from}
	for bucket, sum := range sums {
		if sum != 0 {
			d.Sums = append(d.Sums, bucketSum{Bucket: uint8(bucket), Sum: sum})
		}
	}
	return d
}

// Known returns the hashes in the diff of a query.
func (d *diff) Known() (sums bucketSums) {
	for _, s := range d.Sums {
		sums[s.Bucket] = s.Sum
	}
	return sums
}

// Unchanged returns those of known that the diff of an answer does not replace. It does not modify known.
func (d *diff) Unchanged(known []Entry) []Entry {
	var isReplaced [numBuckets]bool
	for _, bucket := range d.Buckets {
		isReplaced[bucket] = true
	}
	return slices.DeleteFunc(slices.Clone(known), func(e Entry) bool { return isReplaced[hashOf(e).Bucket()] })
}

// check validates d, which may be nil.
func (d *diff) check() error {
	if d != nil && max(len(d.Sums), len(d.Buckets)) > numBuckets {
		return errors.New("too many buckets")
	}
	return nil
}
