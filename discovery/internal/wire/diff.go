package wire

import (
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// Limits of the actors that a node learns of one name.
const (
	// MaxAnswer limits the bytes of actors in one answer, unless the bus has a lower limit.
	MaxAnswer = 256 << 10
	// MaxNamesakes limits the actors of one name in all answers together. The newest are kept.
	MaxNamesakes = 64 << 10
)

// AnswerSize returns how much of MaxAnswer an actor takes. 96 is a generous estimate of the fixed part of an encoded
// [FoundActor]. Earlier releases count in the same way.
func AnswerSize(actor, node string) int { return 96 + len(actor) + len(node) }

// A Diff lets a node fetch only those actors of a name that it lacks, in as many answers as they need (rule 17). Both
// sides divide the actors into buckets. The query has the hash of each bucket, and the answer has the actors of the
// buckets whose hash differs. Registrars of earlier releases ignore a Diff, and their answers have none.
type Diff struct {
	// Sums is set in a query. It leaves out empty buckets.
	Sums []BucketSum `cbor:"1,keyasint,omitempty"`
	// From is the first bucket that a query asks for. In an answer, it is the first that did not fit, or zero.
	From uint8 `cbor:"2,keyasint,omitempty"`
	// Buckets is set in an answer. It lists the buckets whose content the actors of the answer replace.
	Buckets []uint8 `cbor:"3,keyasint,omitempty"`
}

// A BucketSum is the hash of one bucket.
type BucketSum struct {
	_      struct{} `cbor:",toarray"`
	Bucket uint8
	Sum    uint64
}

// Buckets is the number of buckets.
const Buckets = 256

// An ActorHash identifies one registration of an actor.
type ActorHash uint64

// HashActor returns the hash of an actor that registered at the given time, in Unix nanoseconds.
func HashActor(actor identity.UUID, registered int64) ActorHash {
	return ActorHash(EntryHash(actor, uint64(registered)))
}

// HashOf returns the hash of e.
func HashOf(e Entry) ActorHash { return HashActor(e.Actor.UUID, e.Registered.UnixNano()) }

// Bucket returns the bucket of the actor.
func (h ActorHash) Bucket() uint8 { return uint8(h >> 32) }

// Sums has the hash of each bucket.
type Sums [Buckets]uint64

// Add adds an actor to its bucket.
func (s *Sums) Add(h ActorHash) { s[h.Bucket()] += uint64(h) }

// NewDiff returns the Diff of a query from a node that knows these actors.
func NewDiff(known []Entry, from uint8) *Diff {
	var sums Sums
	for _, e := range known {
		sums.Add(HashOf(e))
	}
	d := &Diff{From: from}
	for bucket, sum := range sums {
		if sum != 0 {
			d.Sums = append(d.Sums, BucketSum{Bucket: uint8(bucket), Sum: sum})
		}
	}
	return d
}

// Known returns the hashes in the Diff of a query.
func (d *Diff) Known() (sums Sums) {
	for _, s := range d.Sums {
		sums[s.Bucket] = s.Sum
	}
	return sums
}

// Unchanged returns those of known that the Diff of an answer does not replace. It does not modify known.
func (d *Diff) Unchanged(known []Entry) []Entry {
	var isReplaced [Buckets]bool
	for _, bucket := range d.Buckets {
		isReplaced[bucket] = true
	}
	return slices.DeleteFunc(slices.Clone(known), func(e Entry) bool { return isReplaced[HashOf(e).Bucket()] })
}

// check validates d, which may be nil.
func (d *Diff) check() error {
	if d != nil && max(len(d.Sums), len(d.Buckets)) > Buckets {
		return errors.New("too many buckets")
	}
	return nil
}
