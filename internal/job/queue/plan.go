package queue

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// MaxDelay is how far ahead a run may be due.
// Limit (runs): Longest `--delay`, `--at` or `--retry-delay`: {}. A longer one is refused.
const MaxDelay = 3660 * 24 * time.Hour

// A Plan says when a run begins, and when it is tried again. Its record has the fields Unique and After.
type Plan struct {
	Retries    *int          `cbor:"1,keyasint,omitempty"` // If nil, its function decides.
	RetryOn    RetryOn       `cbor:"2,keyasint,omitempty"`
	RetryDelay time.Duration `cbor:"3,keyasint,omitempty"`

	// Durations count from when the dispatcher accepts the run.

	Delay     time.Duration `cbor:"4,keyasint,omitempty"`
	At        time.Time     `cbor:"5,keyasint,omitzero"`
	ExpiresIn time.Duration `cbor:"6,keyasint,omitempty"`
	ExpiresAt time.Time     `cbor:"7,keyasint,omitzero"`

	AfterTree bool `cbor:"8,keyasint,omitempty"` // It also waits for the descendants of After.
	AfterAny  bool `cbor:"9,keyasint,omitempty"` // It begins however After has ended.

	Extras Extras `cbor:"20,keyasint,omitzero"`
}

// An Outcome says how a run, a batch or a tree has ended. Unless all runs have succeeded, it describes one that has
// not.
type Outcome struct {
	State     string           `cbor:"1,keyasint"`
	Canceller identity.ActorID `cbor:"2,keyasint,omitzero"`
	Reason    string           `cbor:"3,keyasint,omitempty"`
	Jobs      int              `cbor:"4,keyasint,omitempty"` // Of a batch that has succeeded. Release 0.5.0 leaves it zero.

	// Only the dispatcher uses the following fields.

	Run    identity.UUID `cbor:"-" json:"-"` // The run whose end has decided the outcome, if one has.
	Cancel CancelDetails `cbor:"-" json:"-"` // Zero unless a known cancel has caused it.
}
