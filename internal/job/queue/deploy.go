package queue

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Code identifies the code that an actor runs.
type Code struct {
	Actor   identity.UUID `cbor:"1,keyasint"`
	Reloads int           `cbor:"2,keyasint,omitempty"` // How often its pool has replaced its workers.
}

// A Mismatch says that a run was returned because its arguments or its task do not fit the code of an actor.
type Mismatch struct {
	Code Code          `cbor:"1,keyasint"`
	Wait time.Duration `cbor:"2,keyasint,omitempty"` // The deploy wait of the run, or else of its function.
	// Waiting is that of the assignment, if the node has reported the run as running. The store has then dropped its own.
	Waiting *Waiting `cbor:"3,keyasint,omitempty"`
}

// A Deploy is the state of a run that some actor could not take.
type Deploy struct {
	Mismatched []Code    `cbor:"1,keyasint,omitempty"` // At most one for each live actor.
	Until      time.Time `cbor:"2,keyasint,omitzero"`  // The end of its deploy wait, once that has begun.
	IsWaiting  bool      `cbor:"3,keyasint,omitempty"` // That end has not come.
}
