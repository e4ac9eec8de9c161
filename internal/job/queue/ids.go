package queue

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// A client may choose any UUID for a run, so an id need not tell when its run was queued. The dispatcher gives such a run
// a sort id, which does. The queue and all lists order runs by their sort keys: the sort id, or else the id.

// MaxIDSkew is how far the time in an id may be from the arrival of its run, if the id is to be its sort key.
const MaxIDSkew = time.Minute

// ParseID returns the id that a client has chosen for a run. Its version and variant do not matter.
func ParseID(text string) (id identity.UUID, err error) {
	if id.UnmarshalText([]byte(text)) != nil {
		return id, errors.New("not a UUID: write 32 hexadecimal digits, or derive a UUID of version 5 from the text")
	}
	return id, CheckID(id)
}

// CheckID returns an error if a client may not choose id for a run.
func CheckID(id identity.UUID) error {
	if isReserved(id) {
		return errors.New("the cluster has reserved this id for its own records: derive a UUID of version 5 from it")
	}
	return nil
}

// isReserved reports whether id means "none", is the upper bound of searches, or may be that of a derived record. A run
// with such an id could take the place of another owner's attempt, list or saved output.
func isReserved(id identity.UUID) bool {
	zeros := bytes.Count(id[:], []byte{0})
	if zeros == len(id) || bytes.Count(id[:], []byte{0xff}) == len(id) || runopt.IsList(id) {
		return true
	}
	// A derived id has six zero bytes and ten bytes of a hash. Only one in 20 million has four more zeros, as all numbers
	// below 2^48 do.
	return [6]byte(id[:]) == [6]byte{} && zeros < 10
}

// HasPastTime reports whether id begins with a time that is not in the future. A new id stands for the present, because
// the ids of a process keep rising when its clock goes back, as it does for each test in virtual time.
func HasPastTime(id identity.UUID) bool { return id.Version() == 7 && !isFarAhead(id, identity.New()) }

func isFarAhead(id, of identity.UUID) bool {
	return identity.Born(id).Sub(identity.Born(of)) > MaxIDSkew
}

// NewSortID returns the sort id of a run that arrives now, or zero if it needs none.
func NewSortID(run identity.UUID, now time.Time) identity.UUID {
	if HasPastTime(run) && now.Sub(identity.Born(run)) <= MaxIDSkew {
		return identity.UUID{}
	}
	return identity.New()
}

// SortIDs has the sort ids of those runs that have one. It may be nil.
type SortIDs map[identity.UUID]identity.UUID

// Key returns the sort key of a run.
func (s SortIDs) Key(run identity.UUID) identity.UUID { return cmp.Or(s[run], run) }

// Compare orders two runs, the older first.
func (s SortIDs) Compare(a, b identity.UUID) int {
	a, b = s.Key(a), s.Key(b)
	return slices.Compare(a[:], b[:])
}

// IsRetry reports whether the runs of t repeat an earlier run. Only a later run counts, so that runs which name each
// other cannot hide their failures. Where the id says nothing about that, the dispatcher has checked it.
func (t *Tally) IsRetry() bool {
	isLater := slices.Compare(t.Repeats[:], t.Newest[:]) < 0 || isFarAhead(t.Repeats, t.Newest)
	return t.Repeats != identity.UUID{} && isLater
}
