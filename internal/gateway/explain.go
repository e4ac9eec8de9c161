package gateway

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// pathExplain is the prefix of the route for explanations. Its handler checks the scopes of tokens itself.
const pathExplain = "/v1/explain/"

type explainInput struct {
	ID string `path:"id" minLength:"6" maxLength:"36" doc:"The id of a job, a context, a run, a batch, an actor, a cancel or a trace. Its last eight digits are enough."`
}

func (g *Gateway) registerExplain(routes huma.API) {
	op := operation("explain", http.MethodGet, pathExplain+"{id}", "Explain who stopped something, when and why", 403, 404, 409, 502, 503)
	op.Description = "A token with the scope observe may ask about everything. One with the scope call may ask about the work of its owner, and sees what else a cancel has stopped only if its owner began that cancel."
	huma.Register(routes, op, g.explainID)
}

// explainID passes on the explanation of a registrar, as far as the client may see it.
func (g *Gateway) explainID(ctx context.Context, in *explainInput) (*output[api.Explained], error) {
	// Refuse a client that has no work of its own before the lookup, which would reveal whether the id exists.
	if refusal := web.RequireOwner(ctx, web.Owner(ctx), tokens.Observe); refusal != nil {
		return nil, refusal
	}
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	client := api.ClientFor(ctx, n)
	x, err := client.Explain(ctx, in.ID)
	if err == nil {
		err = limitExplanation(ctx, client, x)
	}
	switch {
	case err == nil:
		if client.Owner == "" {
			viewer.Of(ctx).KeepOwnReasons(x, in.ID, func(id, owner string) (*journal.Explanation, error) {
				own := client
				own.Owner = owner
				return own.Explain(ctx, id)
			})
		}
		details, incomplete := detailReader(ctx, client).Read(ctx, x)
		return &output[api.Explained]{api.Explained{API: apiVersion, Explanation: *x, Details: details, Detailed: incomplete == nil}}, nil
	case client.Owner != "" && errors.Is(err, cluster.ErrNotFound) && isOtherWork(ctx, n, in.ID, client.Owner):
		return nil, web.Require(ctx, tokens.Observe)
	}
	return nil, unexplained(in.ID, err, client.Owner == "")
}

// detailReader returns a reader that asks the registrars through client, with the rights of the request of ctx.
func detailReader(ctx context.Context, client runs.Client) *lookup.DetailReader {
	return &lookup.DetailReader{
		Rights: lookup.Rights{Sees: client.Owner, Viewer: viewer.Of(ctx)},
		List:   client.List,
		Retry:  client.RetryOf,
		Failure: func(ctx context.Context, call journal.Run) (*runs.Failure, error) {
			record, err := client.Record(ctx, call)
			if err != nil {
				return nil, err
			}
			end := runs.RecordedEnd(call, &record)
			return &runs.Failure{Type: end.ErrorType, Message: end.Run.Reason, Source: end.Source, Stack: end.Stack}, nil
		},
	}
}

// isOtherWork reports whether id is the whole id of a run, a job or an actor that owner may not see. The cluster makes
// these ids, so nobody can guess them.
func isOtherWork(ctx context.Context, n *cluster.Node, id, owner string) bool {
	if new(identity.UUID).UnmarshalText([]byte(id)) != nil {
		return false
	}
	x, err := n.Internal(door.Key{}).Journal().Explain(ctx, id, "")
	return err == nil && slices.Contains([]string{runs.KindRun, runs.KindContext, runs.KindActor}, x.Of) && viewer.ExplanationFor(owner, x) == nil
}

// unexplained returns the problem for an id whose explanation has failed with err. seesAll says whether the client may
// learn the ids of everyone's work.
func unexplained(id string, err error, seesAll bool) error {
	isAmbiguous := errors.Is(err, cluster.ErrMisuse) && journal.IsID(id)
	if isAmbiguous && !seesAll {
		err = &lookup.HiddenMatchesError{ID: id}
	}
	return api.ProblemAt(lookup.GatewayExplain, err)
}
