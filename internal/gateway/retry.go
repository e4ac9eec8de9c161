package gateway

import (
	"context"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

type retryRunInput struct {
	RunID
	api.Claim
}

// registerRetry declares the operation that repeats a run.
func (g *Gateway) registerRetry(routes huma.API) {
	retry := operation("retry-run", http.MethodPost, pathRuns+"/{id}/retry", "Queue the job of an ended run again", 400, 403, 404, 409, 413, 429, 501, 502, 503)
	retry.Description = "The new run has the owner of the old one, and names it in repeats. A second request gets the same run. " +
		"The body may have env, env_base64 and no_input. A token with the scope call may do this to the runs of its owner. Others need the scope admin."
	retry.DefaultStatus = http.StatusAccepted
	retry.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{web.JSON: {}}}
	text := &huma.Schema{Type: huma.TypeString}
	retry.Responses = map[string]*huma.Response{"202": {
		Description: "The new run.",
		Content:     map[string]*huma.MediaType{web.JSON: schemaOf(routes, reflect.TypeFor[RunState]())},
		Headers: map[string]*huma.Param{
			headerReplayed: {Description: "true if an earlier request has queued the run.", Schema: text},
			"Location":     {Description: "The path of the run.", Schema: text},
		},
	}}
	huma.Register(routes, retry, func(_ context.Context, in *retryRunInput) (*huma.StreamResponse, error) {
		return rawResponse(func(w http.ResponseWriter, r *http.Request) error { return g.retryRun(w, r, in.ID) })
	})
	// huma would read the body itself if it knew the schema before.
	retry.RequestBody.Content[web.JSON] = schemaOf(routes, reflect.TypeFor[batches.Retry]())
}

// retryRun queues the job of the ended run id again, and answers with the new run. A repeated request gets the same one.
func (g *Gateway) retryRun(w http.ResponseWriter, r *http.Request, id string) error {
	n, err := g.ready()
	if err != nil {
		return err
	}
	run, err := findRun(r.Context(), n, id, tokens.Admin)
	if err != nil {
		return err
	}
	retry, err := readRetry(w, r)
	if err != nil {
		return err
	}
	repeat, isNew, err := batches.ClientOf(n).RetryRun(g.withOrigin(r.Context(), n, true), run, retry)
	if err != nil {
		return explainBatch(api.ExplainStart(err))
	}
	if !isNew {
		w.Header().Set(headerReplayed, "true")
	}
	writeAccepted(w, r, repeat)
	return nil
}
