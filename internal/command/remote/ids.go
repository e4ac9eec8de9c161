package remote

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// Registrars decide what an id means. No route returns only that decision, so the functions in this file read it from
// lists and explanations.

// WholeID returns the id of the run, the batch or the job that ends with digits. It does not look up a whole id.
func WholeID(ctx context.Context, c Cluster, digits string) (id identity.UUID, _ error) {
	if id.UnmarshalText([]byte(digits)) == nil && id != (identity.UUID{}) {
		return id, nil
	}
	run, missing := c.Find(ctx, digits)
	if !errors.As(missing, new(*runs.UnknownError)) {
		return run.ID, ExplainRun(missing)
	}
	ctx, stop := lag.WithTimeout(ctx, answerTimeout)
	defer stop()
	x, err := c.Explain(ctx, digits)
	if err == nil {
		if id, ok := idEndingWith(digits, x.ID, x.Job.String()); ok {
			return id, nil
		}
	} else if cli.CodeOf(err) != cli.NotFound {
		return id, err
	}
	return id, ExplainRun(missing)
}

// idEndingWith returns the first of ids that ends with digits. An explanation may also have been found by the id of a
// cancel or a trace, which is no name for the work itself.
func idEndingWith(digits string, ids ...string) (identity.UUID, bool) {
	for _, text := range ids {
		var id identity.UUID
		if strings.HasSuffix(text, strings.ToLower(digits)) && id.UnmarshalText([]byte(text)) == nil && id != (identity.UUID{}) {
			return id, true
		}
	}
	return identity.UUID{}, false
}

// FindBatch reports whether id is the whole id of a batch of runs. If ok is false and it may be one nevertheless, the
// error says why.
func FindBatch(ctx context.Context, c Cluster, id string) (batch identity.UUID, ok bool, err error) {
	if batch.UnmarshalText([]byte(id)) != nil || batch == (identity.UUID{}) {
		return batch, false, nil
	}
	if _, ok, err = runs.FindBatch(ctx, c.List, batch, ""); !isUnreachable(err) && !IsTemporary(err) { // The token of a job may wait for a run, but may not list runs.
		err = nil
	}
	return batch, ok, err
}

// findShortBatch returns the batch whose id ends with digits. The error says why there may be one that was not found.
func findShortBatch(ctx context.Context, c Cluster, digits string) (batch identity.UUID, ok bool, _ error) {
	x, err := c.Explain(ctx, digits)
	if code := cli.CodeOf(err); code == cli.Unreachable || code == cli.Timeout {
		return batch, false, err
	}
	if err == nil && x.Of == runs.KindBatch {
		batch, ok = idEndingWith(digits, x.ID)
	}
	return batch, ok, nil
}

// isOtherWork reports whether id is known, and is not that of a run. The work may have ended.
func isOtherWork(ctx context.Context, c Cluster, id string) bool {
	list, _ := c.Jobs(ctx, listing.Query{Limit: MaxJobs})
	isMeant := func(j listing.ActiveJob) bool {
		return j.Kind == listing.KindJob && strings.HasSuffix(j.ID.String(), id)
	}
	if slices.ContainsFunc(list.Jobs, isMeant) {
		return true
	}
	x, err := c.Explain(ctx, id)
	return err == nil && x.Of != runs.KindRun && x.Of != runs.KindBatch
}
