package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	tokens "github.com/tandem-actors/tandem/internal/keys"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/internal/node/upload"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

// pathRuns is the prefix of the routes for runs. Their handlers check the scopes of tokens themselves.
const pathRuns = "/v1/runs"

// A RunState describes one run.
type RunState struct {
	API string `json:"api" enum:"v1"`
	journal.Run
	Result json.RawMessage `json:"result,omitempty" doc:"The result of the endpoint, while it is kept, for clients that may read the output. Any JSON."`
}

// Runs lists runs of the whole cluster.
type Runs struct {
	API string `json:"api" enum:"v1"`
	journal.RunList
}

// A RunID names a run in a request.
type RunID struct {
	ID string `path:"id" doc:"Id of the run, or at least its last six digits."`
}

// registerRuns declares the operations on runs.
func (g *Gateway) registerRuns(api huma.API) {
	describe := func(op huma.Operation, text string) huma.Operation {
		op.Description = text
		return op
	}
	huma.Register(api, describe(operation("list-runs", http.MethodGet, pathRuns, "List runs", 403, 502, 503),
		"A token with the scope observe lists all runs of the cluster. One with the scope call lists those of its owner."), g.listRuns)
	huma.Register(api, operation("get-run", http.MethodGet, pathRuns+"/{id}", "Show a run, or wait for its end", 400, 403, 404, 409, 429, 502, 503), g.getRun)
	huma.Register(api, describe(operation("cancel-run", http.MethodDelete, pathRuns+"/{id}", "Cancel a run", 403, 404, 409, 502, 503),
		"The answer comes when the work has ended, with all of its processes. A run that is over stays as it is, so the request can be repeated."), g.cancelRun)

	attach := describe(operation("attach", http.MethodGet, pathRuns+"/{id}/events", "Read the output of a run", 400, 403, 404, 409, 429, 502, 503),
		"The answer is a stream of frames: first the output that is kept, then new output. A disconnect does not cancel the run. "+
			"The run is over if the last frame has the member run, with a state other than running. Otherwise attach again, after the last seq.")
	attach.Responses = map[string]*huma.Response{
		"200": {Description: "The stream.", Content: streamsOf(api), Headers: map[string]*huma.Param{
			headerRun: {Description: "The whole id of the run.", Schema: &huma.Schema{Type: huma.TypeString}},
		}},
		"204": {Description: "Last-Event-ID is that of the end of the run. Browsers then stop reconnecting."},
	}
	huma.Register(api, attach, func(_ context.Context, in *attachInput) (*huma.StreamResponse, error) {
		return rawResponse(func(w http.ResponseWriter, r *http.Request) error { return g.attach(w, r, in) })
	})
	huma.Register(api, sendOperation(api, "send-to-run", pathRuns+"/{id}/messages", "Send values to a run"), func(_ context.Context, in *sendToRunInput) (*huma.StreamResponse, error) {
		return g.sendResponse(in.Messages, func(ctx context.Context) (upload.Work, error) { return g.findRunWork(ctx, in.ID) })
	})
}

// findRun returns the run with that id, if the client owns it or has the scope others.
func findRun(ctx context.Context, n *cluster.Node, id string, others tokens.Scope) (journal.Run, error) {
	// Refuse a client that may not even use its own runs before the lookup, which would reveal whether the run exists.
	if refusal := web.Require(ctx, others); refusal != nil && web.RequireOwner(ctx, web.Owner(ctx), others) != nil {
		return journal.Run{}, refusal
	}
	run, err := runs.Client{Node: n}.Find(ctx, id)
	if err != nil {
		return run, explainRun(err)
	}
	if refusal := web.RequireOwner(ctx, run.By, others); refusal != nil {
		return run, refusal
	}
	return run, nil
}

// explainRun returns the problem for an error of a [runs.Client].
func explainRun(err error) *web.Problem {
	_, isUnknown := errors.AsType[*runs.UnknownError](err)
	_, isLost := errors.AsType[*cluster.LinkLost](err)
	switch _, several := errors.AsType[*journal.AmbiguousError](err); {
	case several:
		return web.Problemf(http.StatusConflict, "ambiguous", "%v", err).WithHint("give the whole id")
	case isUnknown:
		return web.Problemf(http.StatusNotFound, "run-not-found", "%v", err).WithHint("GET " + pathRuns + " lists the runs")
	case errors.Is(err, cluster.ErrBusy): // The node of the run is out of tasks.
		return web.Problemf(http.StatusTooManyRequests, codeBusy, "%v", err).WithRetry(1)
	case isLost:
		return web.Problemf(http.StatusBadGateway, codeLinkLost, "%v", err).WithRetry(1).
			WithHint("the run goes on if its node is alive; try again, or ask GET " + pathRuns + "/ID")
	}
	return explain(err, identity.ActorID{})
}

type listRunsInput struct {
	By     string `query:"by" maxLength:"255" doc:"Only runs of that name. alice also selects alice/bob."`
	Active bool   `query:"active" doc:"Only runs that are not over."`
	Limit  int    `query:"limit" minimum:"1" maximum:"10000" default:"100" doc:"Maximum number of runs, the newest."`
}

// listRuns lists the runs of the cluster. A client without the scope observe sees only its owner's runs.
func (g *Gateway) listRuns(ctx context.Context, in *listRunsInput) (*output[Runs], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	if in.By == "" && web.Require(ctx, tokens.Observe) != nil {
		in.By = web.Owner(ctx)
	}
	if refusal := web.RequireOwner(ctx, in.By, tokens.Observe); refusal != nil {
		return nil, refusal
	}
	list, err := runs.Client{Node: n}.List(ctx, journal.RunQuery{By: in.By, Active: in.Active, Limit: in.Limit})
	if err != nil {
		return nil, explainRun(err)
	}
	return &output[Runs]{Runs{apiVersion, list}}, nil
}

type getRunInput struct {
	RunID
	Wait string `query:"wait" doc:"Answer when the run is over, or after this time, like 30s. Waiting does not count as being attached."`
}

// getRun returns the state of a run, after waiting for its end if the client asks for that.
func (g *Gateway) getRun(ctx context.Context, in *getRunInput) (*output[RunState], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	var wait time.Duration
	if in.Wait != "" && in.Wait != "0" {
		if wait, err = web.ParseTimeout(in.Wait); err != nil {
			return nil, web.Problemf(http.StatusBadRequest, "timeout", "wait=%.40q: %v", in.Wait, err)
		}
	}
	run, err := findRun(ctx, n, in.ID, tokens.Observe)
	if err != nil {
		return nil, err
	}
	end := runs.End{Run: run}
	// Registrars know only the state. For the result, and to wait, ask the node of the run.
	if run.State == journal.RunOK || !run.IsOver() && wait > 0 {
		j, err := g.readers.begin(ctx, n, &job{})
		if err != nil {
			return nil, explainRun(err)
		}
		defer g.readers.end(j)
		defer context.AfterFunc(ctx, j.disconnected)()
		if end, err = (runs.Client{Node: n}).Await(j.ctx, run, min(wait, g.cfg.MaxWait)); err != nil {
			return nil, explainRun(err)
		}
	}
	if web.RequireOwner(ctx, run.By, tokens.Admin) != nil { // Only the owner and admins see the result.
		end.Result = nil
	}
	if err := g.reserveAnswer(ctx, len(end.Result)); err != nil {
		return nil, err
	}
	return &output[RunState]{RunState{apiVersion, end.Run, end.Result}}, nil
}

type cancelRunInput struct {
	RunID
	Why
}

// cancelRun cancels a run in the name of the client, and returns its state when its work has ended.
func (g *Gateway) cancelRun(ctx context.Context, in *cancelRunInput) (*output[RunState], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	run, err := g.stopRun(asClient(ctx, n), n, in.ID, in.Why)
	if err != nil {
		return nil, err
	}
	return &output[RunState]{RunState{API: apiVersion, Run: run}}, nil
}

// stopRun cancels a run and waits for its end. It goes on if the client disconnects, because users press Stop and close
// the page.
func (g *Gateway) stopRun(ctx context.Context, n *cluster.Node, id string, why Why) (journal.Run, error) {
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), g.cfg.MaxWait)
	defer stop()
	run, err := findRun(ctx, n, id, tokens.Cancel)
	if mayBeWaiting(err) && journal.IsID(id) {
		run, err = g.stopWaiting(ctx, n, id, why)
	}
	if err != nil {
		return run, err
	}
	if run, err = (runs.Client{Node: n, Kill: why.Kill}).Cancel(ctx, run, why.Reason); err != nil {
		return run, explainRun(err)
	}
	return run, nil
}

// mayBeWaiting reports whether, after err from [findRun], the id may still belong to a request that waits for a worker.
// That is so if no run was found (404), or if the search was incomplete (502).
func mayBeWaiting(err error) bool {
	p, ok := errors.AsType[*web.Problem](err)
	return ok && (p.Status == http.StatusNotFound || p.Status == http.StatusBadGateway)
}

// stopWaiting cancels a request that waits for a worker; its client knows the id before the run exists. If the run has
// begun meanwhile, stopWaiting returns it, for the caller to cancel. Otherwise it describes the request as a canceled
// run.
func (g *Gateway) stopWaiting(ctx context.Context, n *cluster.Node, id string, why Why) (journal.Run, error) {
	found, err := n.Locate(ctx, id)
	if err != nil || !found[0].IsRequest() { // No request waits, but the run may have begun meanwhile.
		run, failure := findRun(ctx, n, id, tokens.Cancel)
		// A silent node may have the request, so the outcome is in doubt.
		if failure != nil && errors.Is(err, cluster.ErrUnreachable) {
			failure = explainID(err)
		}
		return run, failure
	}
	request := found[0].Actor
	if refusal := web.RequireOwner(ctx, request.Name, tokens.Cancel); refusal != nil {
		return journal.Run{}, refusal
	}
	_, _, failure := g.stopID(ctx, n, request.UUID.String(), why)
	// The request may have started its run just before the cancel arrived.
	if run, err := findRun(ctx, n, id, tokens.Cancel); err == nil {
		return run, nil
	}
	if failure != nil {
		return journal.Run{}, failure
	}
	by, _ := cluster.Self(ctx)
	now := time.Now().UTC()
	return journal.Run{
		ID: request.UUID, By: request.Name, Node: request.Node, Since: now, Ended: now,
		State: journal.RunCanceled, Canceller: by, Reason: cmp.Or(why.Reason, "requested"),
	}, nil
}

// cancelNewRun cancels run if cause is a cancel, which has then reached the request just as it started the run. It
// returns the state of the run.
func (g *Gateway) cancelNewRun(ctx context.Context, n *cluster.Node, run journal.Run, cause error) journal.Run {
	c, ok := errors.AsType[*cluster.Canceled](cause)
	if _, stops := errors.AsType[stoppingError](cause); !ok || stops { // A run outlives a gateway that stops.
		return run
	}
	ctx, stop := context.WithTimeout(n.As(context.WithoutCancel(ctx), c.Canceller.Name, identity.New()), endTimeout)
	defer stop()
	ended, err := runs.Client{Node: n, Kill: c.Kill}.Cancel(ctx, run, c.Reason())
	if err != nil {
		g.cfg.Logger.Warn("run not canceled", slog.String("run", run.ID.String()), slog.String("error", err.Error()))
		return run
	}
	return ended
}

type sendToRunInput struct {
	RunID
	Messages
}

// readMode sets in.unattended and in.async from the headers: whether the work is a run, and whether its client waits.
func (in *runInput) readMode(h http.Header) (err error) {
	_, async := web.Preference(h.Values(web.HeaderPrefer), respondAsync)
	switch {
	case in.Unattended != "":
		if in.unattended, err = runs.ParseUnattended(in.Unattended); err != nil {
			return web.Problemf(http.StatusBadRequest, "unattended", "%s: %.40q: %v", headerUnattended, in.Unattended, err)
		}
	case async && !isBinary(in.Type): // A preference may be ignored.
		in.unattended = runs.Forever
	}
	if in.unattended > 0 && isBinary(in.Type) {
		return web.Problemf(http.StatusUnsupportedMediaType, "unattended", "the argument of a run must be JSON").WithHint("send JSON, or leave out " + headerUnattended)
	}
	if in.async = async && in.unattended > 0; in.async {
		h.Del(web.HeaderPrefer) // With respond-async, wait limits the time to the answer (RFC 7240), not the run.
	}
	return nil
}

// startRun starts a run on p. A lost link becomes a problem with status 502, which tells isRefusal that the run may
// have started.
func startRun(ctx context.Context, n *cluster.Node, p *cluster.Portal, spec runs.Spec) (*answer, error) {
	run, err := runs.Client{Node: n}.Start(ctx, p, spec)
	if _, isLost := errors.AsType[*cluster.LinkLost](err); isLost {
		return nil, web.Problemf(http.StatusBadGateway, codeLinkLost, "%v", err).WithHint("ask GET " + pathRuns + "/ID before you start it again")
	}
	if err != nil {
		return nil, err
	}
	return &answer{run: &run}, nil
}

// answerRun answers a request that has started a run. If async is set, the answer is status 202 with the run's
// location. Otherwise it is the stream of the run's output.
func (g *Gateway) answerRun(to *reply, r *http.Request, n *cluster.Node, run journal.Run, async bool) {
	to.stopHeartbeats()
	h := to.w.Header() // Headers have no effect once a heartbeat was sent, but the first frame has the id, too.
	h.Set(headerRun, run.ID.String())
	if !async {
		g.follow(to, r, n, run, runs.View{})
		return
	}
	h.Set("Location", fmt.Sprintf("%s/%v", pathRuns, run.ID))
	h.Set(headerApplied, respondAsync)
	h.Set("Content-Type", web.JSON)
	to.w.WriteHeader(http.StatusAccepted)
	_ = huma.DefaultJSONFormat.Marshal(to.w, RunState{API: apiVersion, Run: run}) // The client is gone if it fails.
}
