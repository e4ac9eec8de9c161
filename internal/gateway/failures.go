package gateway

import (
	"context"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

// The handlers of these routes check the scopes of tokens themselves.
const (
	pathFailures      = "/v1/failures"
	pathRetryFailures = pathFailures + "/retry"
)

// Failures is the document that groups failed runs and calls.
type Failures struct {
	API string `json:"api" enum:"v1"`
	failures.Report
}

// RetriedFailures says which failed runs were queued again.
type RetriedFailures struct {
	API string `json:"api" enum:"v1"`
	failures.Retried
}

type retryFailuresInput struct {
	api.FailureFilter
	All bool `query:"all" doc:"Needed if only the time selects the runs."`
	api.Claim
}

// registerFailures declares the operations on failures.
func (g *Gateway) registerFailures(routes huma.API) {
	list := operation("list-failures", http.MethodGet, pathFailures, "Group failures by function, cause and machine", 400, 403, 502, 503)
	list.Description = "A token with the scope observe sees all failed runs and calls. One with the scope call sees those of its owner."
	huma.Register(routes, list, g.listFailures)

	retry := operation("retry-failures", http.MethodPost, pathRetryFailures, "Queue failed runs again", 400, 403, 413, 429, 501, 502, 503)
	retry.Description = "No run is repeated twice. Pass until from the list, so that a repeated request leaves the new runs alone if they fail, too. " +
		"Status 200 does not mean that all runs were queued: see skipped. A token with the scope call may do this to the runs of its owner. Others need the scope admin."
	retry.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{web.JSON: {}}}
	retry.Responses = map[string]*huma.Response{"200": {Description: "OK", Content: map[string]*huma.MediaType{web.JSON: schemaOf(routes, reflect.TypeFor[RetriedFailures]())}}}
	huma.Register(routes, retry, func(_ context.Context, in *retryFailuresInput) (*huma.StreamResponse, error) {
		return rawResponse(func(w http.ResponseWriter, r *http.Request) error { return g.retryFailures(w, r, in) })
	})
	// With a schema at its registration, huma would read the body, and its deadline for that would end a long request.
	retry.RequestBody.Content[web.JSON] = schemaOf(routes, reflect.TypeFor[batches.Retry]())
}

// selectFailures returns the query for f. It is limited to the client's own work, unless the client has the scope others.
func (g *Gateway) selectFailures(ctx context.Context, f api.FailureFilter, others tokens.Scope) (c failures.Client, q failures.Query, err error) {
	if f.By, err = ownerFor(ctx, f.By, others); err != nil {
		return c, q, err
	}
	if q, err = f.Query(ctx); err != nil {
		return c, q, err
	}
	c.Node, err = g.ready()
	return c, q, err
}

func (g *Gateway) listFailures(ctx context.Context, in *api.FailureFilter) (*output[Failures], error) {
	c, q, err := g.selectFailures(ctx, *in, tokens.Observe)
	if err != nil {
		return nil, err
	}
	report, err := c.Report(ctx, q)
	return &output[Failures]{Failures{apiVersion, report}}, explainBatch(err)
}

func (g *Gateway) retryFailures(w http.ResponseWriter, r *http.Request, in *retryFailuresInput) error {
	ctx := r.Context()
	c, q, err := g.selectFailures(ctx, in.FailureFilter, tokens.Admin)
	if err != nil {
		return err
	}
	if in.Filter == (failures.Filter{}) && !in.All {
		return web.Problemf(http.StatusBadRequest, "invalid", "no failures are selected").WithHint("give a filter such as group, or all=true")
	}
	if err := failures.CheckParameters(r.URL.RawQuery, "all"); err != nil {
		return web.Problemf(http.StatusBadRequest, "invalid", "%v", err)
	}
	retry, err := readRetry(w, r)
	if err != nil {
		return err
	}
	result, err := c.Retry(g.withOrigin(ctx, c.Node, true), q, api.Me(ctx), retry)
	if err != nil {
		return explainBatch(api.ExplainStart(err))
	}
	w.Header().Set("Content-Type", web.JSON)
	_ = huma.DefaultJSONFormat.Marshal(w, RetriedFailures{apiVersion, result}) // The client is gone if it fails.
	return nil
}
