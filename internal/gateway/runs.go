package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/upload"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// pathRuns is the prefix of the routes for runs. Their handlers check the scopes of tokens themselves.
const pathRuns = api.Path

// A RunState is the document that describes one run.
type RunState = api.RunState

// Runs is the document that lists runs.
type Runs = api.Runs

// A RunID names a run in a request.
type RunID struct {
	ID string `path:"id" doc:"Id of the run, or at least its last six digits."`
}

// registerRuns declares the operations on runs.
func (g *Gateway) registerRuns(routes huma.API) {
	describe := func(op huma.Operation, text string) huma.Operation {
		op.Description = text
		return op
	}
	huma.Register(routes, describe(operation("list-runs", http.MethodGet, pathRuns, "List runs", 400, 403, 502, 503),
		"A token with the scope observe lists all runs of the cluster. One with the scope call lists those of its owner."), g.listRuns)
	huma.Register(routes, operation("get-run", http.MethodGet, pathRuns+"/{id}", "Show a run, or wait for its end", 400, 403, 404, 409, 429, 501, 502, 503), g.getRun)
	huma.Register(routes, describe(operation("cancel-run", http.MethodDelete, pathRuns+"/{id}", "Cancel a run, a batch, or whatever else has an id", 403, 404, 409, 501, 502, 503),
		"The answer comes when the work has ended, with all of its processes. A run that is over stays as it is, so the request can be repeated. "+
			"If the node of a run does not answer, the status is 502, and the registrars keep the cancel for that node. "+
			"The id of a batch cancels its runs as one cancel. The id of a job, a context or an actor works, too."), g.cancelRun)

	attach := describe(operation("attach", http.MethodGet, pathRuns+"/{id}/events", "Read the output of a run, or of a failed call", 400, 403, 404, 409, 429, 502, 503),
		"The answer is a stream of frames: first the output that is kept, then new output. A disconnect does not cancel the run. "+
			"The run is over if the last frame has the member run, with a state other than queued, running and unknown. Otherwise attach again, after the last seq.")
	attach.Responses = map[string]*huma.Response{
		"200": {Description: "The stream.", Content: streamsOf(routes), Headers: map[string]*huma.Param{
			headerRun: {Description: "The whole id of the run.", Schema: &huma.Schema{Type: huma.TypeString}},
		}},
		"204": {Description: "Last-Event-ID is that of the end of the run. Browsers then stop reconnecting."},
	}
	huma.Register(routes, attach, func(_ context.Context, in *attachInput) (*huma.StreamResponse, error) {
		return rawResponse(func(w http.ResponseWriter, r *http.Request) error { return g.attach(w, r, in) })
	})
	huma.Register(routes, sendOperation(routes, "send-to-run", pathRuns+"/{id}/messages", "Send values to a run"), func(_ context.Context, in *sendToRunInput) (*huma.StreamResponse, error) {
		return g.sendResponse(in.Messages, func(ctx context.Context) (upload.Work, error) { return g.findRunWork(ctx, in.ID) })
	})
}

// findRun returns the run with that id, if the client owns it or has the scope others.
func findRun(ctx context.Context, n *cluster.Node, id string, others tokens.Scope) (journal.Run, error) {
	run, err := api.Find(ctx, n, id, others)
	if err != nil {
		return run, api.Explain(err)
	}
	return run, nil
}

// listRuns lists the runs of the cluster.
func (g *Gateway) listRuns(ctx context.Context, in *api.Filter) (*output[Runs], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	list, err := api.List(ctx, n, *in)
	if err != nil {
		return nil, api.Explain(err)
	}
	lendToListed(ctx, n, in, list.Runs)
	return &output[Runs]{list}, nil
}

type cancelRunInput struct {
	Caller
	RunID
	api.Why
	TreeParam
	MaxSilence string `header:"X-Tandem-Max-Silence" doc:"Answer with a problem before the store or the node of a run has been silent for this time, like 3s. The cancel goes on. Work that cleans up is awaited all the same."`
}

// cancelRun cancels what has an id in the name of the client, and describes it as a run when its work has ended.
func (g *Gateway) cancelRun(ctx context.Context, in *cancelRunInput) (*output[RunState], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	var maxSilence time.Duration
	if in.MaxSilence != "" {
		if maxSilence, err = web.ParseTimeout(in.MaxSilence); err != nil {
			return nil, web.Problemf(http.StatusBadRequest, "timeout", "%s: %v", api.HeaderMaxSilence, err)
		}
	}
	ctx = asClient(ctx, n)
	if in.Job != "" { // If that job is canceled, its cancel comes first.
		if run, err := findRun(ctx, n, in.ID, tokens.Cancel); err == nil {
			g.watchCaller(ctx, n, in.Caller, run, in.Kill)()
		}
	}
	in.Tree, in.Chain = in.WithTree, in.WithChain
	stopped, err := g.stopRun(ctx, n, in.ID, in.Why, maxSilence)
	if err != nil {
		return nil, err
	}
	by, _ := cluster.Self(ctx)
	state := api.StateAfter(stopped, by, in.Reason)
	state.TreeCounts = api.CountsOf(&stopped)
	return &output[RunState]{state.Linked(ctx)}, nil
}

// IsEnding reports whether err, the failure of a cancel at the route for runs, says that the work is canceled and has
// not ended yet. Other timeouts name no canceller.
func IsEnding(err error) bool {
	p, ok := errors.AsType[*web.Problem](err)
	return ok && p.Status == http.StatusGatewayTimeout && p.Canceller != ""
}

// stopRun cancels what has an id and waits for its end, for clients that expect a run. It goes on if the client
// disconnects, because users press Stop and close the page. maxSilence may be zero. The error is a problem.
func (g *Gateway) stopRun(ctx context.Context, n *cluster.Node, id string, why api.Why, maxSilence time.Duration) (runs.Stopped, error) {
	c, err := g.newCancel(ctx, id, why)
	if err != nil {
		return runs.Stopped{}, err
	}
	ctx, end := contextForCancel(ctx, g.cfg.MaxWait)
	stop := func() (runs.Stopped, error) {
		defer end()
		stopped, err := c.Stop(ctx, n)
		by, _ := cluster.Self(ctx)
		return stopped, problemOfStop(id, by, stopped, err)
	}
	if maxSilence == 0 {
		return stop()
	}
	type result struct {
		stopped runs.Stopped
		err     error
	}
	results := make(chan result, 2) // One of the silence, and one of the cancel, which outlasts the request.
	c.MaxSilence = max(maxSilence, leastSilence)
	c.OnSilence = func(err error) { results <- result{err: problemOfSilence(err)} }
	inner := n.Internal(door.Key{})
	inner.Go(func(closing context.Context) {
		defer context.AfterFunc(closing, end)()
		stopped, err := stop()
		results <- result{stopped, err}
	})
	select {
	case first := <-results:
		return first.stopped, first.err
	case <-inner.Closed():
		end()
		return runs.Stopped{}, problemOfSilence(errors.New("the gateway stops, so the cancel may not be stored"))
	}
}

// leastSilence keeps a client from making the gateway probe nodes without a pause.
const leastSilence = 400 * time.Millisecond

// problemOfSilence returns the problem for a cancel that goes on, but waits for a silent party.
func problemOfSilence(err error) error {
	if errors.As(err, new(*runs.SilentError)) {
		return api.Explain(err)
	}
	return web.Problemf(http.StatusServiceUnavailable, lookup.CodeInDoubt, "%v", err).
		WithHint("cancel again to be sure, or ask an operator to run tandem check")
}

// problemOfStop returns the problem for the result of a cancel of id by by, or nil.
func problemOfStop(id string, by identity.ActorID, stopped runs.Stopped, err error) error {
	switch {
	case err == nil && stopped.Overdue != nil:
		p := lookup.ProblemOfOverdue(stopped.Overdue)
		p.Canceller = by.String()
		return p
	case err == nil && stopped.IsEnding:
		p := web.Problemf(http.StatusGatewayTimeout, "deadline", "%s %v is canceled, but has not ended yet", stopped.Kind, stopped.ID)
		p.Canceller = by.String()
		return p.WithHint("cancel it again with kill, to end it at once")
	case err == nil:
		return nil
	case stopped.Kind == runs.KindRun, stopped.Kind == runs.KindBatch, errors.Is(err, runs.ErrMayBeRun):
		return api.Explain(err)
	case errors.Is(err, cluster.ErrNotFound):
		return web.Problemf(http.StatusNotFound, "run-not-found", "no run has the id %.40q, and %v", id, err).
			WithHint("GET " + pathRuns + " lists the runs")
	}
	return api.ProblemAt(lookup.GatewayCancel, err)
}

type sendToRunInput struct {
	RunID
	Messages
}

// answerRun answers a request that has started a run, or has got that of another request. The answer is status 202, or
// the stream of the run's output.
func (c *call) answerRun(r *http.Request, run journal.Run, isOwn bool) {
	to := c.to
	to.stopHeartbeats()
	to.tellInstance()
	h := to.w.Header() // Headers have no effect once a heartbeat was sent, but the first frame has the id, too.
	h.Set(headerRun, run.ID.String())
	h.Set(headerContext, run.ID.String())
	switch {
	case c.in.mode.Async:
		h.Set(headerApplied, api.RespondAsync)
		writeAccepted(to.w, r, run)
	case c.queued != nil && isOwn:
		to.isCall = true
		c.queued.answer(r, run)
	default:
		_ = c.g.follow(to, r, c.node, run, c.view()) // The client has been told.
	}
}

// writeAccepted answers r with status 202 and the state of run.
func writeAccepted(w http.ResponseWriter, r *http.Request, run journal.Run) {
	w.Header().Set("Location", web.PathFor(r, fmt.Sprintf("%s/%v", pathRuns, run.ID)))
	w.Header().Set("Content-Type", web.JSON)
	w.WriteHeader(http.StatusAccepted)
	state := viewer.Filter(r.Context(), api.StateOf(run).Linked(r.Context()))
	_ = huma.DefaultJSONFormat.Marshal(w, state) // The client is gone if it fails.
}
