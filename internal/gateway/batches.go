package gateway

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

// The handlers of these routes check the scopes of tokens themselves.
const (
	pathBatches = "/v1/batches"
	pathRelease = "/v1/queue/release"
)

// A BatchState describes a batch.
type BatchState struct {
	API string `json:"api" enum:"v1"`
	batches.Batch
	Link string `json:"link,omitempty" doc:"Its page in the dashboard, if the address of that is known."`
}

// Batches lists the latest batches.
type Batches struct {
	API string `json:"api" enum:"v1"`
	batches.BatchList
}

// A RetriedBatch says which runs of a batch were queued again.
type RetriedBatch struct {
	API string `json:"api" enum:"v1"`
	batches.Retried
	Link string `json:"link,omitempty" doc:"The page of the batch in the dashboard, if the address of that is known."`
}

// A BatchRef names a batch in a request.
type BatchRef struct {
	ID   string `path:"id" maxLength:"255" doc:"The id of the batch, at least its last six digits, or a label. A label stands for the owner's runs with that label in the one batch where some have not ended, or else in the newest."`
	Kind string `query:"kind" enum:"id,label" doc:"What the path has. By default it is a label, unless a batch has it as its id."`
	By   string `query:"by" maxLength:"255" doc:"Only the runs of this owner. By default, a label stands for runs of the client's owner. So does an id that this owner uses, except to cancel, pause, resume or limit. Otherwise an id stands for all runs that the token may use."`
	api.Claim
}

// registerBatches declares the operations on batches.
func (g *Gateway) registerBatches(routes huma.API) {
	describe := func(id, method, path, summary, text string) huma.Operation {
		op := operation(id, method, pathBatches+path, summary, 403, 404, 409, 501, 502, 503)
		op.Description = text
		return op
	}
	const mayRead = "A token with the scope observe sees all runs. One with the scope call sees those of its owner."
	const mayStop = " A token with the scope call may do this to the runs of its owner, and one with the scope cancel to all."
	huma.Register(routes, describe("list-batches", http.MethodGet, "", "List the latest batches", mayRead), g.listBatches)
	huma.Register(routes, describe("get-batch", http.MethodGet, "/{id}", "Count the runs of a batch", mayRead), g.getBatch)
	huma.Register(routes, describe("cancel-batch", http.MethodDelete, "/{id}", "Cancel the runs of a batch",
		"The answer comes when their work has ended."+mayStop), g.cancelBatch)
	huma.Register(routes, describe("pause-batch", http.MethodPost, "/{id}/pause", "Keep the queued runs of a batch from beginning", "Runs that have begun go on."+mayStop),
		func(ctx context.Context, in *BatchRef) (*output[BatchState], error) {
			return g.changeBatch(ctx, in, batches.Change{Paused: new(true)})
		})
	huma.Register(routes, describe("resume-batch", http.MethodPost, "/{id}/resume", "Let the runs of a paused batch begin", "Runs that are on hold stay so."+mayStop),
		func(ctx context.Context, in *BatchRef) (*output[BatchState], error) {
			return g.changeBatch(ctx, in, batches.Change{Paused: new(false)})
		})
	huma.Register(routes, describe("limit-batch", http.MethodPost, "/{id}/limit", "Set how many runs of a batch may work at once", "Runs that have begun go on."+mayStop),
		func(ctx context.Context, in *limitBatchInput) (*output[BatchState], error) {
			return g.changeBatch(ctx, &in.BatchRef, batches.Change{AtOnce: &in.AtOnce})
		})
	huma.Register(routes, describe("size-batch", http.MethodPost, "/{id}/size", "Say how many jobs a batch will have",
		"Send this before the first run. The batch is not ok until the client's owner has that many runs in it, without repeated ones. "+
			"A later size replaces this one. Send it again if 15 seconds may pass without a new run. This needs the scope call."), g.sizeBatch)

	retry := describe("retry-batch", http.MethodPost, "/{id}/retry", "Queue the failed runs of a batch again",
		"Each new run has the batch and the owner of the old one, and names it in repeats. The request can be repeated, also at the same time, and queues no job twice. "+
			"Status 200 does not mean that all runs were queued: see skipped. A token with the scope call may do this to the runs of its owner. Others need the scope admin.")
	retry.Errors = append(retry.Errors, 413, 429)
	retry.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{web.JSON: {}}}
	retry.Responses = map[string]*huma.Response{"200": {Description: "OK", Content: map[string]*huma.MediaType{web.JSON: schemaOf(routes, reflect.TypeFor[RetriedBatch]())}}}
	huma.Register(routes, retry, func(_ context.Context, in *BatchRef) (*huma.StreamResponse, error) {
		return rawResponse(func(w http.ResponseWriter, r *http.Request) error { return g.retryBatch(w, r, in) })
	})
	// With a schema at its registration, huma would read the body, and its deadline for that would end a long request.
	retry.RequestBody.Content[web.JSON] = schemaOf(routes, reflect.TypeFor[batches.Retry]())

	release := operation("release-runs", http.MethodPost, pathRelease, "Let runs begin that are on hold after a restore", 403, 404, 409, 501, 502, 503)
	release.Description = "This needs the scope admin. The runs may have run since the backup was made. The parameters select runs; all=true stands for no selection."
	huma.Register(routes, release, g.releaseRuns)
}

// ownerFor returns whose runs a request is about: by, or those that the client may use without the scope others. It is
// empty for everyone's.
func ownerFor(ctx context.Context, by string, others tokens.Scope) (string, error) {
	if by == "" && web.Require(ctx, others) != nil {
		by = web.Owner(ctx)
	}
	if refusal := web.RequireOwner(ctx, by, others); refusal != nil {
		return "", refusal
	}
	return by, nil
}

// findBatch returns the runs that in stands for. They are the client's own, unless it has the scope others.
func (g *Gateway) findBatch(ctx context.Context, in *BatchRef, others tokens.Scope) (*cluster.Node, batches.Selection, error) {
	by, err := ownerFor(ctx, in.By, others)
	if err != nil {
		return nil, batches.Selection{}, err
	}
	n, err := g.ready()
	if err != nil {
		return nil, batches.Selection{}, err
	}
	ref := batches.Ref{Text: in.ID, Kind: in.Kind, By: by, Me: api.Me(ctx), ReachesAll: others == tokens.Cancel}
	s, err := batches.ClientOf(n).Find(ctx, ref)
	if err == nil && grant.ReachOf(ctx) != "" {
		_, err = batches.ClientOf(n).Describe(ctx, s) // It checks the reach.
	}
	return n, s, explainBatch(err)
}

// explainBatch returns the problem for an error of a [batches.Client], or nil.
func explainBatch(err error) error {
	if err == nil {
		return nil
	}
	return api.ProblemAt(lookup.GatewayBatch, err)
}

type listBatchesInput struct {
	By    string `query:"by" maxLength:"255" doc:"Only the runs of this owner."`
	Label string `query:"label" maxLength:"255" doc:"Only batches that have a run with exactly this label."`
	Limit int    `query:"limit" minimum:"1" maximum:"100" default:"20" doc:"Maximum number of batches."`
}

func (g *Gateway) listBatches(ctx context.Context, in *listBatchesInput) (*output[Batches], error) {
	by, err := ownerFor(ctx, in.By, tokens.Observe)
	if err != nil {
		return nil, err
	}
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	list, err := batches.ClientOf(n).Recent(ctx, in.Label, by, api.Me(ctx), in.Limit)
	return &output[Batches]{Batches{apiVersion, list}}, explainBatch(err)
}

func (g *Gateway) getBatch(ctx context.Context, in *BatchRef) (*output[BatchState], error) {
	n, s, err := g.findBatch(ctx, in, tokens.Observe)
	if err != nil {
		return nil, err
	}
	b, err := batches.ClientOf(n).Describe(ctx, s)
	lendToSelected(ctx, n, s.Query())
	return &output[BatchState]{BatchState{apiVersion, b, web.Links(ctx).Batch(b.ID)}}, explainBatch(err)
}

type limitBatchInput struct {
	BatchRef
	AtOnce int `query:"at_once" required:"true" minimum:"0" doc:"The limit. Zero removes it."`
}

func (g *Gateway) changeBatch(ctx context.Context, in *BatchRef, change batches.Change) (*output[BatchState], error) {
	n, s, err := g.findBatch(ctx, in, tokens.Cancel)
	if err != nil {
		return nil, err
	}
	b, err := batches.ClientOf(n).Change(ctx, s, change)
	return &output[BatchState]{BatchState{apiVersion, b, web.Links(ctx).Batch(b.ID)}}, explainBatch(err)
}

type sizeBatchInput struct {
	ID      string `path:"id" maxLength:"36" doc:"The whole id of the batch."`
	Size    int    `query:"size" required:"true" minimum:"0" maximum:"1000000000" doc:"The number of jobs. Zero removes the size."`
	Stopped bool   `query:"stopped" doc:"The client adds no more runs, so nobody need wait for missing ones."`
	api.Claim
}

// sizeBatch tells the queue how many jobs the client's owner will add to a batch. The batch need not have a run yet.
func (g *Gateway) sizeBatch(ctx context.Context, in *sizeBatchInput) (*output[api.SizedBatch], error) {
	if refusal := web.Require(ctx, tokens.Call); refusal != nil {
		return nil, refusal
	}
	size := queue.Size{Owner: api.Me(ctx), Jobs: in.Size, Stopped: in.Stopped}
	if size.Batch.UnmarshalText([]byte(in.ID)) != nil || size.Batch == (identity.UUID{}) {
		return nil, web.Problemf(http.StatusBadRequest, "invalid", "%q is not the whole id of a batch", in.ID).WithHint("give the UUID that its runs have in X-Tandem-Batch")
	}
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	if err := (runs.Client{Node: n}).CheckReach(ctx, journal.RunQuery{Batch: size.Batch}); err != nil {
		return nil, explainBatch(err)
	}
	_, err = queue.ClientOf(n.Internal(door.Key{}).Journal()).Ask(ctx, &size)
	return &output[api.SizedBatch]{api.SizedBatch{API: apiVersion, Size: in.Size}}, explainBatch(err)
}

type cancelBatchInput struct {
	BatchRef
	Reason string `query:"reason" maxLength:"1024" doc:"Shown to everyone who is told of the cancel."`
	Kill   bool   `query:"kill" doc:"Kill the processes of the work at once, without time to clean up."`
}

// cancelBatch goes on if the client disconnects, because users press Stop and close the page.
func (g *Gateway) cancelBatch(ctx context.Context, in *cancelBatchInput) (*output[api.CanceledBatch], error) {
	ctx, stop := contextForCancel(ctx, g.cfg.MaxWait)
	defer stop()
	n, s, err := g.findBatch(ctx, &in.BatchRef, tokens.Cancel)
	if err != nil {
		return nil, err
	}
	canceled, err := batches.ClientOf(n).Cancel(asClient(ctx, n), s, in.Reason, in.Kill)
	return &output[api.CanceledBatch]{api.CanceledBatch{API: apiVersion, Selection: s, Canceled: canceled}}, explainBatch(err)
}

const (
	maxRetryBody   = 1 << 20
	retryBodyPause = 10 * time.Second // For the whole body.
)

func (g *Gateway) retryBatch(w http.ResponseWriter, r *http.Request, in *BatchRef) error {
	ctx := r.Context()
	if _, err := ownerFor(ctx, in.By, tokens.Admin); err != nil {
		return err
	}
	retry, err := readRetry(w, r)
	if err != nil {
		return err
	}
	n, s, err := g.findBatch(ctx, in, tokens.Admin)
	if err != nil {
		return err
	}
	result, err := batches.ClientOf(n).Retry(g.withOrigin(ctx, n, true), s, api.Me(ctx), retry)
	if err != nil {
		return explainBatch(api.ExplainStart(err))
	}
	w.Header().Set("Content-Type", web.JSON)
	_ = huma.DefaultJSONFormat.Marshal(w, RetriedBatch{apiVersion, result, web.Links(ctx).Batch(result.ID)}) // The client is gone if it fails.
	return nil
}

// readRetry reads the body of r, which may be empty.
func readRetry(w http.ResponseWriter, r *http.Request) (retry batches.Retry, err error) {
	data, err := io.ReadAll(io.LimitReader(web.NewBody(w, r, web.Pace{Pause: retryBodyPause, Step: func(int64) int64 { return maxRetryBody }}), maxRetryBody+1))
	switch {
	case err != nil:
		return retry, err
	case len(data) > maxRetryBody:
		return retry, web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "the body has more than %d bytes", maxRetryBody).WithLimit(maxRetryBody)
	case len(bytes.TrimSpace(data)) == 0:
		return retry, nil
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields() // A misspelled dry_run must not queue anything.
	if err := decoder.Decode(&retry); err != nil || !json.Valid(data) {
		return retry, web.Problemf(http.StatusBadRequest, "invalid", "the body: %v", cmp.Or(err, errors.New("text follows the object")))
	}
	return retry, nil
}

type releaseInput struct {
	All   bool   `query:"all" doc:"Release all runs that are on hold."`
	Run   string `query:"run" maxLength:"36" doc:"Only the run with this id, or these last digits."`
	Batch string `query:"batch" maxLength:"36" doc:"Only the runs of the batch with this id, or these last digits."`
	Actor string `query:"actor" maxLength:"255" doc:"Only runs for actors of this name."`
	By    string `query:"by" maxLength:"255" doc:"Only runs of this owner."`
}

func (g *Gateway) releaseRuns(ctx context.Context, in *releaseInput) (*output[api.Released], error) {
	if refusal := web.Require(ctx, tokens.Admin); refusal != nil {
		return nil, refusal
	}
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	released, err := batches.ClientOf(n).Release(ctx, batches.Release(*in))
	return &output[api.Released]{api.Released{API: apiVersion, Released: released}}, explainBatch(err)
}
