package lookup

import (
	"cmp"
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// detailsTimeout keeps a slow store from delaying an explanation that is ready otherwise.
const detailsTimeout = time.Second

// A DetailReader reads the details of one explanation in a server. Its functions reach the work of all owners, and the
// reader applies the rights of the client.
type DetailReader struct {
	Rights Rights
	List   runs.Lister
	// Failure returns the error of a failed call.
	Failure func(ctx context.Context, call journal.Run) (*runs.Failure, error)
	// Retry returns the id of the run that repeats an ended one, or zero. It may be nil.
	Retry func(ctx context.Context, run journal.Run) (identity.UUID, error)

	incomplete error // Why a read failed.
}

// Read returns what the records add to x. After an error, the details are valid but may lack something.
func (r *DetailReader) Read(ctx context.Context, x *journal.Explanation) (_ Details, incomplete error) {
	ctx, stop := context.WithTimeout(ctx, detailsTimeout)
	defer stop()
	d := Records{Run: r.run, Call: r.call, List: r.list, Retry: r.Retry}.Details(ctx, x)
	d.owner = cmp.Or(r.Rights.Sees, viewer.SubjectOf(x).Name)
	return d, r.incomplete
}

// list returns the runs that q selects among those that the client may see.
func (r *DetailReader) list(ctx context.Context, q journal.RunQuery) (found journal.RunList, err error) {
	q.By = r.Rights.Sees
	if err = ctx.Err(); err == nil {
		found, err = r.List(ctx, q)
	}
	r.incomplete = cmp.Or(r.incomplete, err)
	if q.ID != "" && len(found.Runs) == 0 { // The record may exist nevertheless.
		r.incomplete = cmp.Or(r.incomplete, uncertain.Because(found.Doubt))
	}
	return found, err
}

func (r *DetailReader) run(ctx context.Context, id string) (journal.Run, error) {
	found, err := r.list(ctx, journal.RunQuery{ID: id, Limit: 1})
	if err != nil {
		return journal.Run{}, err
	}
	return OnlyRun(found, id)
}

// call returns the failed call with that id, or nil. It reads the error only for a client that may see stack traces.
func (r *DetailReader) call(ctx context.Context, id string) (*journal.Run, *runs.Failure) {
	call, err := runs.FindCall(ctx, r.list, id, r.Rights.Sees)
	if err != nil {
		return nil, nil
	}
	if !r.Rights.Viewer.Reads(call.By) {
		return &call, nil
	}
	failure, err := r.Failure(ctx, call)
	r.incomplete = cmp.Or(r.incomplete, err)
	return &call, failure
}
