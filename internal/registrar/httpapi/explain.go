package httpapi

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// Explained says who stopped something, when and why, and what else it stopped.
type Explained struct {
	Head
	journal.Explanation
	lookup.Details
	Detailed bool `json:"detailed,omitempty" doc:"Whether attempts, schedule, call, error and descendant_cancels were looked up. Absent if the history could not tell in time."`
}

// explainOperation describes GET /v1/explain/{id} for OpenAPI.
func (s *Server) explainOperation() huma.Operation {
	op := readOperation("explain", "/v1/explain/{id}", "Explain who stopped something, when and why, and what else it stopped", http.StatusNotFound, http.StatusConflict)
	op.Description = "The id is that of a job, a context, a run, a batch, an actor, a cancel or a trace. Its last eight digits are enough. If several ids match, the answer is a 409 that lists them. " +
		"The registrar keeps runs and cancels in its history, and other events for a short time: a 404 says how far back they reach."
	return op
}

type explainInput struct {
	ID string `path:"id" minLength:"6" maxLength:"36" doc:"The id, or at least six hex digits from its beginning or end."`
}

// detailsDeadline is how long after the start of a request its details may still be read. A read of the history cannot
// be interrupted, so an explanation that was slow already is sent without them.
const detailsDeadline = 1500 * time.Millisecond

// explain says who stopped the work with an id, and adds details from the history, such as earlier attempts. If the
// client and another owner both use the id, only the client's work is searched. A failure to read the details is no
// error: Detailed is then false, and the client can look them up itself.
func (s *Server) explain(ctx context.Context, in *explainInput) (*headed[Explained], error) {
	v := s.currentView()
	// The deadline starts before the explanation, so that one which is already slow is sent without details.
	forDetails, stop := context.WithTimeout(ctx, detailsDeadline)
	defer stop()
	owner := s.ownerMeant(ctx, in.ID)
	explanation, err := s.explainer.ExplainAmong(ctx, in.ID, owner)
	if err != nil {
		return nil, lookup.RegistrarExplain.Problem(err)
	}
	if owner == "" {
		viewer.Of(ctx).KeepOwnReasons(explanation, in.ID, func(id, me string) (*journal.Explanation, error) { return s.explainer.ExplainAmong(ctx, id, me) })
	}
	reader := lookup.DetailReader{
		Rights:  lookup.Rights{Sees: owner, Viewer: viewer.Of(ctx)},
		List:    func(_ context.Context, q journal.RunQuery) (journal.RunList, error) { return s.findRuns(q), nil },
		Retry:   s.ui.RetryOf,
		Failure: func(_ context.Context, call journal.Run) (*runs.Failure, error) { return s.ui.ErrorOf(call) },
	}
	details, incomplete := reader.Read(forDetails, explanation)
	// Staleness is how long ago the nodes in an answer were heard from. This is no list of nodes, so it is 0.
	head := v.headWithStaleness(0)
	return answerWith(v, head, Explained{head, *explanation, details, incomplete == nil}), nil
}

// Explain answers a node that asks who stopped the work with that id. Unless owner is empty, its client may see only the
// work of that owner.
func (s *Server) Explain(id, owner string) (*journal.Explanation, error) {
	return s.explainer.Explain(context.Background(), id, lookup.Rights{Sees: owner})
}

// Explain reports who stopped the work with the given ID, which may be a prefix or suffix. The error is a
// [*StatusError] with status 404 if the ID is unknown, and 409 if it is ambiguous.
func (c *Client) Explain(ctx context.Context, id string) (Explained, error) {
	return get[Explained](ctx, c, "v1/explain/"+url.PathEscape(id), nil)
}
