package queue

import (
	"bytes"
	"crypto/sha256"
	"math"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file has what stores keep of a batch.

// A Size says how many jobs an owner adds to a batch in all. It replaces an earlier one.
type Size struct {
	Batch   identity.UUID `cbor:"1,keyasint"`
	Owner   string        `cbor:"2,keyasint"`
	Jobs    int           `cbor:"3,keyasint,omitempty"`
	Stopped bool          `cbor:"4,keyasint,omitempty"` // The client adds no more runs.
}

// SizeID returns the id under which a size is stored. Its first six bytes, which hold the time of an id, are zero.
func SizeID(batch identity.UUID, owner string) (id identity.UUID) {
	sum := sha256.Sum256(append(batch[:], owner...))
	copy(id[6:], sum[:])
	return id
}

// SharedQuery returns the query for all runs outside of owner's batch that its starts have got in place of new ones. Their
// links are stored as those of a tree whose root is the id of the size, which no run or job can have.
func SharedQuery(batch identity.UUID, owner string) journal.RunQuery {
	return journal.RunQuery{Batch: batch, Tree: SizeID(batch, owner), By: owner, Limit: math.MaxInt32}
}

// IsSharedQuery reports whether q comes from [SharedQuery].
func IsSharedQuery(q *journal.RunQuery) bool {
	return q.Batch != identity.UUID{} && q.Tree == SizeID(q.Batch, q.By)
}

// A Tally counts the runs that agree in its first six fields. Each run with a batch or a label is in one. A store may
// return a tally in several parts, of which some are negative.
type Tally struct {
	_                       struct{} `cbor:",toarray"`
	Batch, Repeats          identity.UUID
	Label, By, Actor, State string

	Runs int
	// These also cover runs that have left the tally.
	Newest       identity.UUID // The highest sort key.
	Since, Ended time.Time     // The first request, and the last end.
}

// TallyOf returns a tally that counts only r. Stores add up the tallies that agree in batch, repeated run, label,
// starter, actor and state.
func TallyOf(r *journal.Run) Tally {
	return Tally{
		Batch: r.Batch, Repeats: r.Repeats, Label: r.Label, By: r.By, Actor: r.Actor.Name, State: r.State,
		Runs: 1, Newest: r.ID, Since: r.Since, Ended: r.Ended,
	}
}

// Add merges other into t: it sums the runs, and keeps the newest id, the earliest request and the latest end.
func (t *Tally) Add(other *Tally) {
	t.Runs += other.Runs
	// Ids begin with a timestamp, so the greater one is newer.
	if bytes.Compare(other.Newest[:], t.Newest[:]) > 0 {
		t.Newest = other.Newest
	}
	if t.Since.IsZero() || other.Since.Before(t.Since) {
		t.Since = other.Since
	}
	if other.Ended.After(t.Ended) {
		t.Ended = other.Ended
	}
}

// A TallyQuery selects tallies by those of its fields that are not zero. Only a Label selects runs without a batch.
type TallyQuery struct {
	Batch  identity.UUID
	Digits string // The end of the id of the batch.
	Label  string
}
