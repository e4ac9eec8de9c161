package work

import "github.com/tandem-actors/tandem/identity"

// This file has what a server needs of the messages of package journal, to judge and refuse the questions of machines.

// A HistoryQuestion has one of its fields set. If none is, the answer is empty. Query is journal.RunQuery and
// Hash is journal.Hash, which this package cannot import. Key 4 is retired.
type HistoryQuestion[Query, Hash any] struct {
	Runs   *Query        `cbor:"1,keyasint,omitempty"`
	Record identity.UUID `cbor:"2,keyasint,omitzero"`
	Key    Hash          `cbor:"3,keyasint,omitzero"`
}
