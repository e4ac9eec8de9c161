package queue

import (
	"time"

	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// Extras are the options of a [Plan] that release 0.5.0 does not know. Its servers can neither accept nor begin a run
// that has any, and do not lose them. Keep the values few and small: such a server keeps a list of runs for each.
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

// HasExtras reports whether p has options that release 0.5.0 does not know. p may be nil.
func (p *Plan) HasExtras() bool { return p != nil && p.Extras != Extras{} }

// ErrOutOfReach refuses a job of an app's owner the work of an actor that the job may not call.
var ErrOutOfReach = &RefusedError{NotAllowed, "that involves work at an actor which this job may not call; add the actor to calls of the job's app or pool"}

// errOldDispatcher refuses a request that the present dispatcher would misunderstand.
var errOldDispatcher = &RefusedError{Invalid, "a server of release 0.5.0 serves the queue, and does not know an option of this request; update all servers"}

// levelOf returns the lowest [Level] of a dispatcher that understands all of r.
func levelOf(r Request) int {
	isNew := false
	switch r := r.(type) {
	case *Tree:
		isNew = r.IsChain()
	case *Add:
		isNew = isNewKindOfID(r.Record.Run.ID) || r.Waiting.Plan.HasExtras()
	case *ScheduleRequest:
		if r.Reach != "" {
			return Level
		}
		isNew = r.Put != nil && (r.Put.Template.Waiting.Plan.HasExtras() || r.Put.Template.Record.Run.Unique != "")
	}
	if isNew {
		return Level
	}
	return minLevel
}
