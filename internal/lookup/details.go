package lookup

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Details is what the stored runs and failed calls add to an explanation.
type Details struct {
	Attempts []journal.Attempt `json:"attempts,omitempty" doc:"The earlier attempts of a run."`
	Call     *journal.Run      `json:"call,omitempty" doc:"The record of a failed call."`
	Error    *runs.Failure     `json:"error,omitempty" doc:"The error of that call. Only for its owner and admins."`
	Schedule string            `json:"schedule,omitempty" doc:"The schedule that started the run."`

	Repeats   identity.UUID `json:"repeats,omitzero" doc:"The earlier run whose job the run does again."`
	RetriedAs identity.UUID `json:"retried_as,omitzero" doc:"The queued run that repeats it."`

	DescendantCancels     []journal.Cancel `json:"descendant_cancels,omitempty" doc:"The cancels that stopped runs which descend from the run or job."`
	MoreDescendantCancels bool             `json:"more_descendant_cancels,omitempty" doc:"Whether descendant_cancels may lack cancels or runs."`

	owner string // That of the explained work.
}

// OwnerOfParts implements [viewer.Excerpt].
func (d *Details) OwnerOfParts() string { return d.owner }

// Records reads the stored work that a client may see.
type Records struct {
	// Run returns the run with a whole id.
	Run func(ctx context.Context, id string) (journal.Run, error)
	// Call returns the failed call with a whole id, or nil. It adds its error if the client may read that.
	Call func(ctx context.Context, id string) (*journal.Run, *runs.Failure)
	List runs.Lister
	// Retry returns the id of the run that repeats an ended one, or zero. It may be nil.
	Retry func(ctx context.Context, run journal.Run) (identity.UUID, error)
}

// Details returns what the records add to x. It leaves out what it cannot read, because x is right without that.
func (r Records) Details(ctx context.Context, x *journal.Explanation) (d Details) {
	if x.Of == runs.KindRun {
		run, _ := r.Run(ctx, x.ID) // Events may explain a run that the history no longer has.
		d.Attempts, d.Schedule = run.Earlier(), run.Schedule
		d.Repeats = run.Repeats
		if r.Retry != nil && !run.Ended.IsZero() {
			d.RetriedAs, _ = r.Retry(ctx, run)
		}
	}
	d.Call, d.Error = r.failedCall(ctx, x)
	d.DescendantCancels, d.MoreDescendantCancels = r.descendantCancels(ctx, RootOf(x))
	return d
}

// failedCall returns the failed call that x explains, or nil.
func (r Records) failedCall(ctx context.Context, x *journal.Explanation) (*journal.Run, *runs.Failure) {
	mayBeCall := x.Of == runs.KindContext || x.Job != identity.UUID{}
	if !mayBeCall || x.Outcome == journal.OutcomeRunning {
		return nil, nil
	}
	// A call is stored under the id that its client was told: that of its context, or that of its request.
	call, failure := r.Call(ctx, x.ID)
	if call == nil && x.Of == runs.KindContext {
		return r.Call(ctx, x.Opener.UUID.String())
	}
	return call, failure
}

// RootOf returns the id of the run or job that x explains, or zero. Its descendants have that id among their ancestors.
func RootOf(x *journal.Explanation) (id identity.UUID) {
	if x.Of == runs.KindRun && id.UnmarshalText([]byte(x.ID)) == nil {
		return id
	}
	return x.Job
}

// maxDescendants is how many canceled runs of a tree an explanation reads.
const maxDescendants = 1000

// descendantCancels returns the cancels that stopped runs below root, and whether there may be more.
func (r Records) descendantCancels(ctx context.Context, root identity.UUID) (_ []journal.Cancel, more bool) {
	if root == (identity.UUID{}) {
		return nil, false
	}
	found, err := r.List(ctx, journal.RunQuery{Tree: root, States: journal.RunCanceled, Limit: maxDescendants})
	if err != nil {
		return nil, false
	}
	var all journal.Explanation // It merges the runs of one cancel.
	for _, run := range found.Runs {
		if run.ID != root && run.Parent != (identity.UUID{}) { // A tree also lists unique runs that it only shares.
			all.AddCancel(journal.Cancel{Canceller: run.Canceller, Reason: run.Reason, Time: run.Ended, Runs: 1, Run: run.ID})
		}
	}
	return all.Cancels, all.MoreCancels || found.More || found.Doubt != ""
}
