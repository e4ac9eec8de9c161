package queue

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// RetryOn is a set of the ends after which a run is tried again. Zero is unset.
type RetryOn uint8

// The members of a [RetryOn].
const (
	OnError RetryOn = 1 << iota
	OnTimeout
	OnDrained
	OnLost

	OnAny = OnError | OnTimeout | OnDrained | OnLost
)

var retryOnNames = []string{"error", "timeout", "drained", "lost"}

// ParseRetryOn reads names that are separated by commas.
func ParseRetryOn(text string) (on RetryOn, _ error) {
	for name := range strings.SplitSeq(text, ",") {
		i := slices.Index(retryOnNames, strings.TrimSpace(name))
		if i < 0 {
			return 0, errors.New("want one or more of error, timeout, drained and lost, separated by commas")
		}
		on |= 1 << i
	}
	return on, nil
}

// String is the reverse of [ParseRetryOn]. It is empty for zero.
func (on RetryOn) String() string {
	var names []string
	for i, name := range retryOnNames {
		if on&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, ",")
}

// A Policy says how a run is retried. In each field, zero is unset.
type Policy struct {
	Retries    int           `cbor:"1,keyasint,omitempty"`
	RetryOn    RetryOn       `cbor:"2,keyasint,omitempty"`
	RetryDelay time.Duration `cbor:"3,keyasint,omitempty"`
	Timeout    time.Duration `cbor:"4,keyasint,omitempty"` // Of each attempt.
}

// Under returns the policy of a run whose function declares p. plan may be nil.
func (p Policy) Under(plan *Plan) Policy {
	if plan == nil {
		plan = new(Plan)
	}
	if plan.Retries != nil {
		p.Retries = *plan.Retries
	}
	p.RetryOn = cmp.Or(plan.RetryOn, p.RetryOn, OnError|OnDrained)
	p.RetryDelay = cmp.Or(plan.RetryDelay, p.RetryDelay, time.Second)
	return p
}

// Covers reports whether p asks for a retry after an end like that of r.
func (p Policy) Covers(r *journal.Run) bool {
	switch r.State {
	case journal.RunFailed:
		return p.RetryOn&OnError != 0
	case journal.RunDeadline:
		return p.RetryOn&OnTimeout != 0
	case journal.RunCanceled:
		return p.RetryOn&OnDrained != 0 && r.Drained
	case journal.RunLost:
		return p.RetryOn&OnLost != 0
	}
	return false
}

// Limit (runs): Pause before a retry: it doubles up to {}, and up to a quarter is added at random. A longer
// `--retry-delay` stays as it is.
const maxPause = 10 * time.Minute

// Pause returns the pause after the attempt with that number. random is from 0 to 1.
func (p Policy) Pause(attempt int, random float64) time.Duration {
	pause := min(p.RetryDelay, MaxDelay)
	for ; attempt > 1 && pause < maxPause; attempt-- {
		pause = min(2*pause, maxPause)
	}
	return pause + time.Duration(random*float64(pause/4))
}

// AttemptID returns the id for which [journal.Node.FindRecord] finds the record of an earlier attempt. Its time is zero.
func AttemptID(run identity.UUID, attempt int) (id identity.UUID) {
	sum := sha256.Sum256(fmt.Append(nil, "attempt", run, attempt))
	copy(id[6:], sum[:])
	id[6] |= 0x80 // No run has such a version.
	return id
}

// A Loss is the word of a registrar that a node has ended, for those of its runs that may be retried.
type Loss struct {
	Node identity.UUID   `cbor:"1,keyasint"`
	Runs []identity.UUID `cbor:"2,keyasint"`
	How  string          `cbor:"3,keyasint"` // It follows the name of the node in a sentence.
}
