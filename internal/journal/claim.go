package journal

import "github.com/tandem-actors/tandem/identity"

// A Claim says which run holds an idempotency key.
//
// A store may also have claims as entries of their own, whose runs it may lack. These hold their keys until they expire.
type Claim struct {
	Key     Hash          `cbor:"1,keyasint"` // Of the key and its owner.
	Request Hash          `cbor:"2,keyasint"` // Of the request, to notice that the key is used for another one.
	Run     identity.UUID `cbor:"3,keyasint"`
	Owner   string        `cbor:"7,keyasint,omitempty"` // Run.By of the run. Each owner has a share of the room for keys.

	Attempt identity.UUID   `cbor:"4,keyasint,omitzero"`  // The id of the claim.
	Node    identity.NodeID `cbor:"5,keyasint,omitzero"`  // The node that has made it.
	Started bool            `cbor:"6,keyasint,omitempty"` // The store has the run.
	// Keeps says that the run can begin only on Node.
	Keeps bool `cbor:"8,keyasint,omitempty"`
}
