package queue

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// A Plan says when a run begins, and when it is tried again. Its record has the fields Unique and After.
type Plan struct {
	Retries    *int           `cbor:"1,keyasint,omitempty"` // If nil, its function decides.
	RetryOn    runopt.RetryOn `cbor:"2,keyasint,omitempty"`
	RetryDelay time.Duration  `cbor:"3,keyasint,omitempty"`

	// Durations count from when the dispatcher accepts the run.

	Delay     time.Duration `cbor:"4,keyasint,omitempty"`
	At        time.Time     `cbor:"5,keyasint,omitzero"`
	ExpiresIn time.Duration `cbor:"6,keyasint,omitempty"`
	ExpiresAt time.Time     `cbor:"7,keyasint,omitzero"`

	AfterTree bool `cbor:"8,keyasint,omitempty"` // It also waits for the descendants of After.
	AfterAny  bool `cbor:"9,keyasint,omitempty"` // It begins however After has ended.

	AtLeastOnce *bool `cbor:"10,keyasint,omitempty"`
	AtMostOnce  bool  `cbor:"11,keyasint,omitempty"`

	Extras Extras `cbor:"20,keyasint,omitzero"`
}

// PlanOf returns what the queue needs of o, or nil if o has none of that.
func PlanOf(o *runopt.Options) *Plan {
	// == also compares the zones of times. In UTC, every zero time equals that of the empty plan.
	p := Plan{
		Retries: o.Retries, RetryOn: o.RetryOn, RetryDelay: o.RetryDelay, Delay: o.Delay, At: o.At.UTC(),
		ExpiresIn: o.ExpiresIn, ExpiresAt: o.ExpiresAt.UTC(), AfterTree: o.AfterTree, AfterAny: o.AfterAny,
		AtLeastOnce: o.AtLeastOnce, AtMostOnce: o.AtMostOnce,
	}
	p.Extras.DeployWait = max(-1, o.DeployWait)
	p.Extras.UniqueWhileWaiting = o.UniqueWhile == runopt.WhileWaiting
	if on := o.RequeueOnDrain; on != nil {
		p.Extras.RequeueOnDrain, p.Extras.NoRequeueOnDrain = *on, !*on
	}
	p.Extras.IsAfterList = runopt.IsList(o.After)
	// Unique and After are stored with the run instead, but count as options, so they yield an empty plan.
	if p == (Plan{}) && o.Unique == "" && o.After == (identity.UUID{}) {
		return nil
	}
	return new(p)
}

// Options returns those of p that also apply to a retry, or to each run of a schedule. p may be nil.
func (p *Plan) Options() (o runopt.Options) {
	if p == nil {
		return o
	}
	o = runopt.Options{Retries: p.Retries, RetryOn: p.RetryOn, RetryDelay: p.RetryDelay, DeployWait: p.Extras.DeployWait, ExpiresIn: p.ExpiresIn}
	o.AtLeastOnce, o.AtMostOnce = p.AtLeastOnce, p.AtMostOnce
	if x := &p.Extras; x.RequeueOnDrain || x.NoRequeueOnDrain {
		o.RequeueOnDrain = new(x.RequeueOnDrain)
	}
	return o
}

// Rules returns those for the run of w at a function that declares this policy.
func (w *Waiting) Rules(function runopt.Policy) runopt.Rules {
	o := w.Plan.Options()
	return runopt.Resolve(w.Kind, &o, function)
}

// DeployWait returns how long the run of w waits for code that can take it, unless its function says otherwise. Zero or
// negative is not at all.
func (w *Waiting) DeployWait() time.Duration { return w.Rules(runopt.Policy{}).DeployWait }

// An Outcome says how a run, a batch or a tree has ended. Unless all runs have succeeded, it describes one that has
// not.
type Outcome struct {
	State     string           `cbor:"1,keyasint"`
	Canceller identity.ActorID `cbor:"2,keyasint,omitzero"`
	Reason    string           `cbor:"3,keyasint,omitempty"`
	Jobs      int              `cbor:"4,keyasint,omitempty"` // The own ones of a batch that has succeeded. Zero if it is not known.
	Shared    int              `cbor:"5,keyasint,omitempty"` // The ended runs that such a batch shares.

	// Only the dispatcher uses the following fields.

	Run    identity.UUID `cbor:"-" json:"-"` // The run whose end has decided the outcome, if one has.
	Cancel CancelDetails `cbor:"-" json:"-"` // Zero unless a known cancel has caused it.
}
