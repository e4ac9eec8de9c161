package queue

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// A Code identifies the code that an actor runs. Without Actor, it stands for all actors with its Hash.
type Code struct {
	Actor   identity.UUID `cbor:"1,keyasint"`
	Reloads int           `cbor:"2,keyasint,omitempty"` // How often its pool has replaced its workers.
	Hash    string        `cbor:"3,keyasint,omitempty"` // The same for actors that take the same arguments. Empty is unknown.
}

// Limits of texts that come from workers.
const (
	MaxCodeHash       = 64  // In bytes. A longer hash counts as unknown.
	MaxMismatchReason = 200 // In characters.
)

// Code returns the code of the actor of w.
func (w *Want) Code() Code { return Code{w.Actor.UUID, w.Reloads, w.CodeHash} }

// A Mismatch says that a run was returned because its arguments or its task do not fit the code of an actor.
type Mismatch struct {
	Code Code          `cbor:"1,keyasint"`
	Wait time.Duration `cbor:"2,keyasint,omitempty"` // The deploy wait of the run, or else of its function.
	// Waiting is that of the assignment, if the node has reported the run as running. The store has then dropped its own.
	Waiting *Waiting `cbor:"3,keyasint,omitempty"`
	Reason  string   `cbor:"4,keyasint,omitempty"` // The error of the worker. It is empty for a private run.
}

// A Deploy is the state of a run that some actor could not take.
type Deploy struct {
	Mismatched []Code    `cbor:"1,keyasint,omitempty"` // At most one for each actor or hash that is there, or may return.
	Until      time.Time `cbor:"2,keyasint,omitzero"`  // The end of its deploy wait, once that has begun.
	IsWaiting  bool      `cbor:"3,keyasint,omitempty"` // That end has not come.
	Reason     string    `cbor:"4,keyasint,omitempty"` // That of the last mismatch.
}

// HasWaited reports whether the deploy wait is over.
func (d *Deploy) HasWaited() bool { return !d.Until.IsZero() && !d.IsWaiting }

// MayAwait reports whether a run may wait for a deploy to bring the endpoint wanted to an actor that has these endpoints.
//
// A client that does not know the actor tries one reading of its request after another, until one is not refused: first
// a program and then a function, and without a name, first the default endpoint and then the name of the actor. So a
// reading must be refused if a later one fits better.
func MayAwait(actor, wanted string, has []string) bool {
	function := spread.Function(wanted)
	if function == spread.DefaultEndpoint && slices.Contains(has, actor) {
		return false
	}
	return wanted == function || HasPrograms(has) && !slices.Contains(has, function)
}

// HasPrograms reports whether an actor with these endpoints is a pool of programs.
func HasPrograms(endpoints []string) bool {
	return slices.ContainsFunc(endpoints, func(e string) bool { return e != spread.Function(e) })
}
