package work

import "github.com/tandem-actors/tandem/identity"

// This file has what a server needs of the messages of package journal, to judge and refuse the questions of machines.

// A HistoryQuestion has one of its first three fields set. If none is, the answer is empty. Query is journal.RunQuery and
// Hash is journal.Hash, which this package cannot import.
type HistoryQuestion[Query, Hash any] struct {
	Runs   *Query        `cbor:"1,keyasint,omitempty"`
	Record identity.UUID `cbor:"2,keyasint,omitzero"`
	Key    Hash          `cbor:"3,keyasint,omitzero"`
	// Stored says that the node knows runs that have no node. Registrars of release 0.4 need it.
	Stored bool `cbor:"4,keyasint,omitempty"`
}
