package queue

import (
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Position names a commit that has given runs to a node. The node remembers its latest one, and shows it to each
// dispatcher. A store that lacks it has gone back in time. Nodes keep it on disk, so its fields must stay.
type Position struct {
	Segment Segment       `cbor:"1,keyasint,omitzero"`
	Commit  uint32        `cbor:"2,keyasint,omitempty"` // Its number in the segment, from 1.
	Node    identity.UUID `cbor:"3,keyasint,omitzero"`  // The instance that has got the runs.
}

// maxElsewhere is for how many stores, beside the latest, a node remembers a position.
const maxElsewhere = 3

// Positions has the latest position of a node in each store that has lately given it runs. Nodes keep it on disk.
type Positions struct {
	Position
	Elsewhere []Position `cbor:"16,keyasint,omitempty"` // The latest first.
	// Left has the position with which the node's machine has left each earlier cluster, by the label of that.
	Left map[string]Position `cbor:"17,keyasint,omitempty"`
}

// At returns the positions for a machine that its user has moved to home from the earlier ones. A new home gets those of
// the last, whose store it may have in an older state. An earlier home gets back its own, because the later ones were
// trials, whose stores may have its id.
func (all Positions) At(home string, earlier []string) Positions {
	if own, isBack := all.Left[home]; isBack {
		all.Position, all.Elsewhere = own, nil
	}
	left := make(map[string]Position, len(earlier))
	for _, label := range earlier {
		p, isKnown := all.Left[label]
		if !isKnown {
			p = all.Position
		}
		left[label] = p
	}
	all.Left = left
	return all
}

// With returns all with p as the latest position.
func (all Positions) With(p Position) Positions {
	if before := all.Position; before.Segment.Store != p.Segment.Store && before != (Position{}) {
		others := append([]Position{before}, all.Elsewhere...)
		others = slices.DeleteFunc(others, func(other Position) bool { return other.Segment.Store == p.Segment.Store })
		all.Elsewhere = others[:min(len(others), maxElsewhere)]
	}
	all.Position = p
	return all
}

// A Segment names a series of commits by one dispatcher. No later dispatcher continues it, so a store that has gone
// back never reaches its lost positions again.
type Segment struct {
	ID     identity.UUID `cbor:"1,keyasint"`
	Store  identity.UUID `cbor:"2,keyasint"`           // That of its store. A copy gets another if it is restored elsewhere.
	Epoch  int64         `cbor:"3,keyasint,omitempty"` // It rises whenever all waiting runs go on hold.
	Number int64         `cbor:"4,keyasint,omitempty"` // One more than that of the segment before.
}

// A HoldCause says why waiting runs may have run already.
type HoldCause string

// The causes of a hold.
const (
	HoldRestore      HoldCause = "restore"
	HoldRollback     HoldCause = "rollback"
	HoldDatabase     HoldCause = "database"
	HoldLostMajority HoldCause = "lost-majority"
	HoldHandover     HoldCause = "handover"
	HoldImport       HoldCause = "import" // It is the only cause that holds just some of the waiting runs.
	HoldUnknown      HoldCause = "unknown"
)

// A Hold is an event after which waiting runs, and the ticks of schedules up to its time, need an operator's release.
// Stores keep it, so its fields must stay.
type Hold struct {
	Cause HoldCause `json:"cause" cbor:"1,keyasint" doc:"One of restore, rollback, database, lost-majority, handover, import and unknown."`
	Since time.Time `json:"since,omitzero" cbor:"2,keyasint,omitzero" doc:"When the hold began."`
	Node  string    `json:"node,omitempty" cbor:"3,keyasint,omitempty" doc:"After a rollback, the node that has seen a later state."`
}

// Reason describes the cause, to follow the word "because".
func (h Hold) Reason() string {
	switch h.Cause {
	case HoldRestore:
		return "the store was restored from a backup"
	case HoldRollback:
		return fmt.Sprintf("the store has gone back in time, and node %s has seen a later state", h.Node)
	case HoldDatabase:
		return "the database was restored, or may have lost commits"
	case HoldLostMajority:
		return "most copies of the store were lost or damaged"
	case HoldHandover:
		return "the handover pod may have had a copy of the queue"
	case HoldImport:
		return "a history that may be out of date was merged into the store"
	default:
		return "the store was restored, or has lost a part"
	}
}
