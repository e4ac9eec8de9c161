package queue

import (
	"time"

	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// Extras are the options of a [Plan] that are stored under a key of their own.
type Extras struct {
	IsAfterList bool `cbor:"1,keyasint,omitempty"` // The After of the run is a list.

	UniqueWhileWaiting bool `cbor:"5,keyasint,omitempty"` // The start does not get a unique run that a node has.
	// With neither of these, the function decides.
	RequeueOnDrain   bool `cbor:"6,keyasint,omitempty"`
	NoRequeueOnDrain bool `cbor:"7,keyasint,omitempty"`
	// DeployWait is how long the run waits for code that can take it. If it is negative, the run does not wait.
	DeployWait time.Duration `cbor:"2,keyasint,omitempty"`
	// Reach limits which runs of its group the run replaces.
	Reach actorname.Set `cbor:"12,keyasint,omitempty"`
}

// HasExtras reports whether p has any [Extras]. p may be nil.
func (p *Plan) HasExtras() bool { return p != nil && p.Extras != Extras{} }

// Extras returns those of the plan of w, or zero if it has none.
func (w *Waiting) Extras() Extras {
	if w.Plan == nil {
		return Extras{}
	}
	return w.Plan.Extras
}

// ErrOutOfReach refuses a job of an app's owner the work of an actor that the job may not call.
var ErrOutOfReach = &RefusedError{NotAllowed, "that involves work at an actor which this job may not call; add the actor to calls of the job's app or pool"}
