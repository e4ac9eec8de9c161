package httpapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// Canceled says what was canceled.
type Canceled struct {
	API       string `json:"api" enum:"v1"`
	Canceled  string `json:"canceled" doc:"The id or the owner that the request names."`
	Canceller string `json:"canceller" doc:"In whose name."`
	Ending    bool   `json:"ending,omitempty" doc:"The work has not ended yet. The status is then 202."`
	GoOn      int    `json:"go_on,omitempty" doc:"After a cancel without tree=true: how many descendants go on."`
}

// cancelOperation describes DELETE /v1/contexts/{id} for OpenAPI.
func cancelOperation() huma.Operation {
	return huma.Operation{
		OperationID: "cancel", Method: http.MethodDelete, Path: "/v1/contexts/{id}", Summary: "Cancel a job or whatever else has an id, wherever it runs",
		Description: "The id is that of a job, a context, a run, a batch or an actor. Without tree, only that ends. The answer comes when the work has ended, or after 8 seconds with status 202. " +
			"Status 503 with the code in-doubt means that a node which may have it does not answer. " +
			"This needs a token with the scope cancel. Without tokens, only processes on the host of the registrar can do it.",
		Errors: []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusConflict, http.StatusBadGateway, http.StatusServiceUnavailable},
	}
}

type cancelInput struct {
	ID    string `path:"id" minLength:"6" maxLength:"36" doc:"The id, or at least its last six hex digits. The first ones are not enough: they are the time, which others share."`
	Tree  bool   `query:"tree" doc:"Also cancel all descendants of the run or job, even if that has ended. The tree then takes no new run."`
	Chain bool   `query:"chain" doc:"Cancel the whole chain of the run: all that waits for it, all that these runs still wait for, and their descendants. That includes the steps that would begin after any end."`
	Why
}

// A Why holds the query parameters that all cancel operations share.
type Why struct {
	Reason string `query:"reason" maxLength:"1024" doc:"Shown to everyone who is told of the cancel."`
	Kill   bool   `query:"kill" doc:"Kill the processes of the work at once, without time to clean up. This also works after another cancel."`
}

// A cancelOutput has the status 200 if the work has ended, and 202 if it is still ending.
type cancelOutput struct {
	Status int
	Body   Canceled
}

// cancel cancels the work with an id, wherever it runs. A malformed id is reported as not found, and so is any id if
// this registrar cannot cancel.
func (s *Server) cancel(ctx context.Context, in *cancelInput) (*cancelOutput, error) {
	if s.cfg.Cancel == nil || !journal.IsID(in.ID) {
		return nil, web.Problemf(http.StatusNotFound, "not-found", "nothing that runs has the id %.40q", in.ID)
	}
	return s.stopWork(ctx, in.ID, lookup.Cancel{ID: in.ID, Tree: in.Tree, Chain: in.Chain, Reason: in.Reason, Kill: in.Kill})
}

// cancelOwnerOperation describes DELETE /v1/contexts for OpenAPI.
func cancelOwnerOperation() huma.Operation {
	return huma.Operation{
		OperationID: "cancel-owner", Method: http.MethodDelete, Path: "/v1/contexts", Summary: "Cancel all work of one owner",
		Description: "It cancels requests, also those that wait, and runs, on all nodes. The answers and the rights that it needs are those of cancel.",
		Errors:      []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusBadGateway, http.StatusServiceUnavailable},
	}
}

type cancelOwnerInput struct {
	By string `query:"by" required:"true" minLength:"1" maxLength:"255" doc:"Whose work. alice also selects alice/bob."`
	Why
}

// cancelOwner cancels all work of one owner, on all nodes.
func (s *Server) cancelOwner(ctx context.Context, in *cancelOwnerInput) (*cancelOutput, error) {
	if err := identity.CheckName(in.By); err != nil {
		return nil, web.Problemf(http.StatusUnprocessableEntity, "invalid", "by: %v", err)
	}
	if s.cfg.Cancel == nil {
		return nil, web.Problemf(http.StatusNotFound, "not-found", "this registrar cannot cancel work")
	}
	return s.stopWork(ctx, in.By, lookup.Cancel{Owner: in.By, Reason: in.Reason, Kill: in.Kill})
}

// stopWork performs the cancel c on behalf of the client. The status is 200 if the work ended, and 202 if it is still
// cleaning up. what is the id or owner to name in the response.
func (s *Server) stopWork(ctx context.Context, what string, c lookup.Cancel) (*cancelOutput, error) {
	// Name the client as the canceller, and pass on what its token allows it to see.
	c.By, c.Rights.Viewer = web.Caller(ctx), viewer.Of(ctx)
	descendantsLeft, err := s.cfg.Cancel(ctx, c)
	if errors.Is(err, lookup.ErrEnding) {
		return &cancelOutput{http.StatusAccepted, Canceled{apiVersion, what, c.By, true, descendantsLeft}}, nil
	}
	if err != nil {
		return nil, lookup.RegistrarCancel.Problem(err)
	}
	return &cancelOutput{http.StatusOK, Canceled{apiVersion, what, c.By, false, descendantsLeft}}, nil
}
