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

// ParseRetryOn parses a list like "error,lost" into a bit set. Bit i stands for retryOnNames[i].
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

// String returns the names of the set bits, separated by commas, such as "error,lost". It is empty for zero.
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
	DeployWait time.Duration `cbor:"-"`                    // Only nodes need it.

	RequeueOnDrain bool  `cbor:"50,keyasint,omitempty"`
	Prefetch       *bool `cbor:"70,keyasint,omitempty"` // Nil is like false, except at a dispatcher of release 0.6.
}

// Under returns the effective retry policy of a run. The client's options in plan, which may be nil, override p, the
// policy that the function declares. By default, errors and drains are retried, starting with a delay of one second.
func (p Policy) Under(plan *Plan) Policy {
	if plan == nil {
		plan = new(Plan)
	}
	if plan.Retries != nil {
		p.Retries = *plan.Retries
	}
	p.RetryOn = cmp.Or(plan.RetryOn, p.RetryOn, OnError|OnDrained)
	p.RetryDelay = cmp.Or(plan.RetryDelay, p.RetryDelay, time.Second)
	p.RequeueOnDrain = plan.Extras.RequeueOnDrain || p.RequeueOnDrain && !plan.Extras.NoRequeueOnDrain
	return p
}

// Covers reports whether p allows a retry after the way in which r ended. A canceled run qualifies only if the drain of
// its node canceled it.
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

// Pause returns the backoff after the given attempt, counted from 1. The delay doubles with each attempt up to
// maxPause; a longer initial delay stays as it is, up to MaxDelay, the furthest ahead that any run may be due. random,
// from 0 to 1, adds up to a quarter as jitter.
func (p Policy) Pause(attempt int, random float64) time.Duration {
	pause := min(p.RetryDelay, MaxDelay)
	for ; attempt > 1 && pause < maxPause; attempt-- {
		pause = min(2*pause, maxPause)
	}
	return pause + time.Duration(random*float64(pause/4))
}

// AttemptID derives the id under which the record of an earlier attempt of run is stored. The id is a hash, with zeros
// in the first six bytes, where other ids have their timestamp.
func AttemptID(run identity.UUID, attempt int) (id identity.UUID) {
	sum := sha256.Sum256(fmt.Append(nil, "attempt", run, attempt))
	copy(id[6:], sum[:])
	// The leading zeros keep runs from having this id; see ParseID. Earlier releases rely on this bit instead.
	id[6] |= 0x80
	return id
}

// A Loss is the word of a registrar that a node has ended, for those of its runs that may be retried.
type Loss struct {
	Node identity.UUID   `cbor:"1,keyasint"`
	Runs []identity.UUID `cbor:"2,keyasint"`
	How  string          `cbor:"3,keyasint"` // It follows the name of the node in a sentence.
}
