package lookup

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// A History has the runs and batches of a registrar.
type History interface {
	batches.History
	Page(q journal.RunQuery) journal.RunList
}

// A Resolver finds what an id or its last digits stand for, within a registrar. Work that the client may not see does not
// count, so it can neither hide the client's own work nor show up in an error.
//
// Its methods return an [*uncertain.Error] if they find nothing while records may be missing.
type Resolver struct {
	History History
	Rights  Rights
}

// Run returns the run or failed call whose id ends with id.
func (r Resolver) Run(id string) (none journal.Run, _ error) {
	if !journal.IsID(id) {
		return none, missingf("%.40q is not an id", id)
	}
	found := r.History.Page(journal.RunQuery{ID: id, By: r.Rights.Sees, Limit: 2, Private: true, Calls: true, Waits: true})
	run, err := OnlyRun(found, id)
	if isMissing(err) {
		return none, missingf("%v", &runs.UnknownError{ID: id, Oldest: found.Oldest})
	}
	if err == nil && !r.Rights.Allows(run.By) {
		return none, &NotOwnError{r.Rights.Only}
	}
	return run, err
}

// OnlyRun returns the one run in found, which is the result of a query for id.
func OnlyRun(found journal.RunList, id string) (none journal.Run, _ error) {
	switch {
	case len(found.Runs) > 1:
		return none, &HiddenMatchesError{id}
	case len(found.Runs) == 1:
		return found.Runs[0], nil
	case found.Doubt != "":
		return none, uncertain.Errorf("run %s was not found, but may exist: %s", id, found.Doubt)
	}
	return none, missingf("no run with the id %s is known%s", id, coverage(found))
}

// Batch returns the runs of the batch whose id ends with id, as far as the request applies to them.
func (r Resolver) Batch(ctx context.Context, id string) (none batches.Selection, _ error) {
	if !journal.IsID(id) {
		return none, missingf("%.40q is not an id", id)
	}
	ids := make([]identity.UUID, 1)
	var incomplete error
	if !ParseID(id, &ids[0]) {
		ids, incomplete = r.History.Batches(id, r.Rights.Sees)
	}
	if len(ids) > 1 {
		return none, &HiddenMatchesError{id}
	}
	if len(ids) == 1 && ids[0] != (identity.UUID{}) {
		only, sees := r.Rights.Only, r.Rights.Sees
		if _, ok, err := runs.FindBatch(ctx, r.list, ids[0], only); ok || err != nil {
			return batches.Selection{ID: ids[0], OnlyBy: only}, err
		}
		if _, ok, _ := runs.FindBatch(ctx, r.list, ids[0], sees); ok && only != sees {
			return none, &NotOwnError{only}
		}
	}
	if incomplete != nil {
		return none, uncertain.Errorf("batch %s was not found, but may exist: %w", id, incomplete)
	}
	return none, missingf("no batch has the id %s", id)
}

func (r Resolver) list(_ context.Context, q journal.RunQuery) (journal.RunList, error) {
	return r.History.Page(q), nil
}

// WholeID returns the id of the run, or else the job, or else the batch that ends with suffix. A batch comes last because
// clients choose its id, which must not hide other work. activeJobs lists the jobs that the client may see.
func (r Resolver) WholeID(ctx context.Context, suffix string, activeJobs func() (listing.List, error)) (none identity.UUID, _ error) {
	if run, err := r.Run(suffix); !isMissing(err) {
		return run.ID, err
	}
	list, err := activeJobs()
	if err != nil {
		return none, err
	}
	var ids []identity.UUID
	for _, j := range list.Jobs {
		if j.ID != (identity.UUID{}) && idtext.EndsWith(j.ID, suffix) {
			ids = append(ids, j.ID)
		}
	}
	switch {
	case len(ids) == 1:
		return ids[0], nil
	case len(ids) > 1, list.More:
		return none, &HiddenMatchesError{suffix}
	case list.Doubt != "":
		return none, uncertain.Because(list.Doubt)
	}
	batch, err := r.Batch(ctx, suffix)
	return batch.ID, err
}

// ParseID reports whether text has all digits of an id, and stores that in id.
func ParseID(text string, id *identity.UUID) bool {
	return id.UnmarshalText([]byte(idtext.Digits(text))) == nil
}
