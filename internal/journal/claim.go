package journal

import (
	"errors"

	"github.com/tandem-actors/tandem/identity"
)

// A Claim reserves a key for one run, so that a request that is repeated at another node starts no second run.
//
// The registrar that serves the queue decides claims; see queue.Client.Claim.
type Claim struct {
	Key     Hash          `cbor:"1,keyasint"` // Of the key and its owner.
	Request Hash          `cbor:"2,keyasint"` // Of the request, to notice that the key is used for another one.
	Run     identity.UUID `cbor:"3,keyasint"`
	Owner   string        `cbor:"7,keyasint,omitempty"` // Run.By of the run. Each owner has a share of the room for keys.

	Attempt identity.UUID   `cbor:"4,keyasint,omitzero"`  // The id of the claim.
	Node    identity.NodeID `cbor:"5,keyasint,omitzero"`  // The node that has made it.
	Started bool            `cbor:"6,keyasint,omitempty"` // A registrar has a record of the run.
	// Keeps says that the run can begin only on Node, and only under this attempt.
	Keeps bool `cbor:"8,keyasint,omitempty"`
}

// Errors of the questions and reports to registrars.
var (
	ErrNoMajority = errors.New("no majority of the registrars answers")
	ErrKeyRefused = errors.New("no majority of the registrars can store the key")
	ErrNoHistory  = errors.New("no registrar answers that keeps a history")
)

// ReleaseKey frees the key of a claim. The caller must be certain that the run has
// not begun, and never will. ReleaseKey does not wait: the node repeats it until a registrar has stored it.
func (n *Node) ReleaseKey(c Claim) {
	_ = n.send(&batch{Report: &Report{Released: []Claim{c}}}) // This one arrives before the node's next claim.
	n.outbox.Add(&letter{ID: c.Attempt, Size: 256, Value: &c})
}
