package api

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// A FailureFilter selects failures.
type FailureFilter struct {
	failures.Filter
	Since string `query:"since" doc:"Only work that ended at this time or later: RFC 3339, or how long ago, like 2h. The default is 24h."`
	Until string `query:"until" doc:"Only work that was requested before this time."`
}

// Query returns the query that f stands for, with the causes that the client of ctx may read.
func (f *FailureFilter) Query(ctx context.Context) (q failures.Query, err error) {
	q = failures.Query{Filter: f.Filter, Reader: viewer.Of(ctx).Reader()}
	if q.Since, err = parseTime("since", f.Since); err == nil {
		q.Until, err = parseTime("until", f.Until)
	}
	return q, err
}
