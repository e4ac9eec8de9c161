package httpapi

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// explainCall explains a failed call from its record, which outlasts its events. unknown is the error if id is not that of one.
func (s *Server) explainCall(ctx context.Context, id string, unknown error) (*journal.Explanation, error) {
	list := func(_ context.Context, q journal.RunQuery) (journal.RunList, error) { return s.findRuns(q), nil }
	call, err := runs.FindCall(ctx, list, id, s.explainsFor)
	switch {
	case isAmbiguous(err):
		return nil, err
	case err != nil:
		return nil, unknown
	}
	x := call.Explain()
	x.Of, x.Job = runs.KindContext, call.ID
	return x, nil
}

// Call returns the failed call with a whole id, and its error if the client may read that. The call is nil if the history
// has none, or cannot be asked.
func (c *Client) Call(ctx context.Context, id string) (*journal.Run, *runs.Failure) {
	details, err := get[RunDetails](ctx, c, "v1/runs/"+id, map[string][]string{"calls": {"true"}})
	if err != nil || !details.Run.Call {
		return nil, nil
	}
	return &details.Run, details.Error
}
