package journal

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// An Attempt is a try of a [Run] that has failed or snoozed, after which the run has waited again.
type Attempt struct {
	Number  int             `json:"attempt" cbor:"1,keyasint" doc:"Its number, from 1."`
	Node    identity.NodeID `json:"node" cbor:"2,keyasint" doc:"The node that had it."`
	Begun   time.Time       `json:"begun,omitzero" cbor:"3,keyasint,omitzero"`
	Ended   time.Time       `json:"ended,omitzero" cbor:"4,keyasint,omitzero"`
	State   string          `json:"state" cbor:"5,keyasint" enum:"error,canceled,deadline,lost,ok" doc:"It is ok if the job has snoozed."`
	Reason  string          `json:"reason,omitempty" cbor:"6,keyasint,omitempty" doc:"The start of its error."`
	Exit    *int            `json:"exit_status,omitempty" cbor:"7,keyasint,omitempty" doc:"The exit status of a program that has ended by itself."`
	Drained bool            `json:"drained,omitempty" cbor:"8,keyasint,omitempty" doc:"Whether the stop of its node has canceled it."`
	// Frames is that of the [RunRecord] of its end. It is zero if its node has reported none.
	Frames uint64 `json:"-" cbor:"9,keyasint,omitempty"`
}

// Progress is what a job has last said about its work.
type Progress struct {
	Done  int64  `json:"done" cbor:"1,keyasint,omitempty"`
	Total int64  `json:"total,omitempty" cbor:"2,keyasint,omitempty" doc:"Missing if the job does not know it."`
	Text  string `json:"text,omitempty" cbor:"3,keyasint,omitempty"`
}

// Earlier returns r.Attempts, which the caller must not modify.
func (r *Run) Earlier() []Attempt {
	if r.Attempts == nil {
		return nil
	}
	return *r.Attempts
}

// MayRetry reports whether another attempt of r may follow. Then only the queue can tell whether the end of its attempt
// is final.
func (r *Run) MayRetry() bool { return r.IsRepeatable || r.Retries >= max(r.Attempt, 1) }

// Inherit copies what the queue has decided about the attempts, times and relatives of a run.
func (r *Run) Inherit(from *Run) {
	r.Attempt, r.Attempts = from.Attempt, from.Attempts
	r.Retries, r.IsRepeatable = from.Retries, from.IsRepeatable
	r.NotBefore, r.Expires = from.NotBefore, from.Expires
	r.Unique, r.Schedule = from.Unique, from.Schedule
	r.Parent, r.Ancestors = from.Parent, from.Ancestors
	r.After, r.Tick = from.After, from.Tick
	r.CallerBatch = from.CallerBatch
	r.Format = cmp.Or(r.Format, from.Format) // An event names none.
}

// InUTC converts all times of r to UTC. It does not modify what r points to.
func (r *Run) InUTC() {
	if r.Attempts != nil {
		r.Attempts = new(slices.Clone(*r.Attempts))
	}
	r.eachTime(func(t *time.Time) { *t = t.UTC() })
}

// eachTime calls visit for each stored time of r.
func (r *Run) eachTime(visit func(*time.Time)) {
	for _, t := range [...]*time.Time{&r.Since, &r.Begun, &r.Ended, &r.NotBefore, &r.Expires, &r.Tick} {
		visit(t)
	}
	earlier := r.Earlier()
	for i := range earlier {
		visit(&earlier[i].Begun)
		visit(&earlier[i].Ended)
	}
}
