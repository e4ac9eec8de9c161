package discovery

import (
	"errors"

	"github.com/tandem-actors/tandem/identity"
)

// Bounds of paced heartbeats (rule 22). All times in this file are in beats, which are intervals of unpaced heartbeats.
const (
	// maxStride is the longest time between two heartbeats of a node. A node may freeze at any time between
	// them, so with a longer one, a shorter pause would get it evicted.
	maxStride = 4
	// maxTurns is the most registrars that take turns. With more, heartbeats are not paced.
	maxTurns = 16
)

// A pace says in a heartbeat how the node sends its heartbeats. A node that sends none accepts no [offer].
type pace struct {
	Stride uint8  `cbor:"1,keyasint,omitempty"` // that of the last offer
	Sum    uint64 `cbor:"2,keyasint,omitempty"` // the hash of the registrars in the last offer
	Cycle  uint8  `cbor:"3,keyasint,omitempty"` // time between two turns of a registrar; 0 if the node is not paced
	Next   uint8  `cbor:"4,keyasint,omitempty"` // time until the receiver's next turn; 0 in a heartbeat to all
}

// An offer lets a node pace its heartbeats.
type offer struct {
	Stride     uint8           `cbor:"1,keyasint,omitempty"` // time between two heartbeats; 0 ends the pacing
	Registrars []identity.UUID `cbor:"2,keyasint,omitempty"` // those that take turns, including the sender
}

// hashRegistrars returns a hash that does not depend on the order.
func hashRegistrars(ids []identity.UUID) (sum uint64) {
	for _, id := range ids {
		sum += entryHash(id, 0)
	}
	return sum
}

// isTurn reports whether the heartbeat went to one registrar only. p may be nil.
func (p *pace) isTurn() bool { return p != nil && p.Next > 0 }

// check validates p, which may be nil.
func (p *pace) check() error {
	if p == nil {
		return nil
	}
	if p.Stride > maxStride || p.Cycle > maxStride*maxTurns || p.Next > p.Cycle {
		return errors.New("pace of heartbeats is out of range")
	}
	return nil
}

// check validates o, which must not be nil.
func (o *offer) check() error {
	if o == nil || o.Stride > maxStride || len(o.Registrars) > maxTurns {
		return errors.New("offer is missing or out of range")
	}
	return nil
}
