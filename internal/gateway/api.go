package gateway

import (
	"cmp"
	"context"
	"net/http"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/upload"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// apiVersion is the member "api" of documents.
const apiVersion = "v1"

// pathContexts is the prefix of the routes for contexts.
const pathContexts = "/v1/contexts"

// A runInput says what to run.
type runInput struct {
	Name     string `path:"name" doc:"Name of the actor. If several have it, the newest is used."`
	Endpoint string `path:"endpoint" doc:"Name of the endpoint."`
	Arg      string `query:"arg" doc:"With input=body, the argument of the endpoint, as JSON."`
	Options

	program *api.Program // nil unless the request runs a program
}

// inputBody is the only value of [Options.Input].
const inputBody = "body"

// Options are the parameters that all requests which start work share.
type Options struct {
	Input     string `query:"input" enum:"body" doc:"The body is the input stream of the work, and may have any size: lines of JSON for an endpoint if its type is application/x-ndjson, and otherwise bytes."`
	Key       string `header:"Idempotency-Key" maxLength:"255" doc:"Each owner has keys of their own. A call that is repeated with the same key within an hour after its end runs nothing and gets the first answer again, unless it is certain that the work had not begun. Not for endpoints that stream, unless they start a run. The key of a run holds at every gateway, for 24 hours."`
	Digest    string `header:"X-Tandem-Argument-Digest" maxLength:"128" doc:"A hash of the argument, for a client that sends sets as lists. A request with the same key or id and the same digest is a repeat, even if its body differs."`
	Prefer    string `header:"Prefer" doc:"wait=10 gives the work 10 seconds. Of this and the next two headers, the shortest time counts. respond-async starts a run, and answers with 202 as soon as the work has begun; wait is then ignored. With frames, steps asks for a heartbeat as soon as a call waits for a worker, and when it gets one."`
	Timeout   string `header:"X-Request-Timeout" doc:"How long the work may take, like 2.5s."`
	GRPC      string `header:"Grpc-Timeout" doc:"How long the work may take, in the format of gRPC: 500m is 500 ms."`
	NoTimeout bool   `header:"X-Tandem-No-Timeout" doc:"A request without a timeout may take any time. Otherwise its call, or its wait for a worker, ends after an hour."`
	Kill      bool   `header:"X-Tandem-Kill" doc:"When the time is up, kill the processes of the work at once, without time to clean up."`
	Wait      bool   `header:"X-Tandem-Wait" default:"true" doc:"With false, work for which no worker is free does not wait. It is refused with status 429 and the code busy."`
	EarlyID   bool   `header:"X-Tandem-Early-Id" doc:"With frames, send the id after 5 ms instead of 100 ms, so that the client can cancel the work sooner."`
	Resend    bool   `header:"X-Tandem-Resend" doc:"Pass an argument of more than 2 MiB of bytes on while it arrives. If it stalls or its worker dies, the answer has the code busy, and the client sends it again without this header."`
	Logs      bool   `header:"X-Tandem-Logs" doc:"Also send what a function prints, in frames of the types stdout and stderr. The answer is then a stream."`
	NoInput   bool   `header:"X-Tandem-No-Input" doc:"The work of a run finds its input ended. A request that ends the input of a queued run would have to wait for its begin."`
	From      string `header:"X-Tandem-Timeout-From" enum:"request,worker" doc:"With worker, the time for the work begins when a pool takes it, so the wait for a worker does not count."`
	Avoid     string `header:"X-Tandem-Avoid" maxLength:"16384" doc:"Actors that must not get the work, as in the source of the problem no-storage: percent-encoded, with commas between them. Not for queued runs."`
	Parent    string `header:"Traceparent" doc:"The trace that the work belongs to (W3C Trace Context)."`
	Job       string `header:"X-Tandem-Parent" doc:"The job that sends the request, as JOB_ID@NODE. If that job is canceled, so is this work, with the same cause. A run goes on, but belongs to the tree of the job, if both have one owner."`
	Instance  string `header:"X-Tandem-Instance" doc:"The id of an entity's actor, from an earlier answer. If the entity is now another actor, nothing runs, and the answer has status 409 and the code state-gone. Not for queued runs."`
	api.Headers
	api.Claim
	Pause
	Accept string `header:"Accept" hidden:"true"`
	Type   string `header:"Content-Type" hidden:"true"`

	mode api.Mode
}

// A Context is a request that runs something.
type Context struct {
	Context  string    `json:"context"`
	Actor    string    `json:"actor" doc:"Empty if the work waits at another gateway."`
	Endpoint string    `json:"endpoint"`
	Stream   bool      `json:"stream" doc:"Whether it accepts messages."`
	Waiting  bool      `json:"waiting" doc:"Whether it waits for a free worker."`
	Client   string    `json:"client" doc:"Address of the client, if this gateway knows it."`
	By       string    `json:"by" doc:"Name in the client's token, and after a slash for whom it asks."`
	Since    time.Time `json:"since,omitzero" doc:"Only for requests to this gateway."`
	Node     string    `json:"node,omitempty" doc:"The node that has the request or run, unless it is a request to this gateway."`
}

// Contexts lists what runs through the gateway, the oldest first, and then an owner's work on other nodes.
type Contexts struct {
	API      string    `json:"api" enum:"v1"`
	Contexts []Context `json:"contexts"`
	More     bool      `json:"more,omitempty" doc:"Whether more work runs on other nodes than is listed."`
	Doubt    string    `json:"doubt,omitempty" doc:"Why work on other nodes may be missing."`
}

// output is a body with status 200.
type output[T any] struct{ Body T }

// register declares every operation.
func (g *Gateway) register(routes huma.API) {
	g.registerActors(routes)
	g.registerContexts(routes)
	g.registerExec(routes)
	g.registerRuns(routes)
	g.registerRetry(routes)
	g.registerBatches(routes)
	g.registerFailures(routes)
	g.registerExplain(routes)
	g.registerListing(routes)
	g.registerQueues(routes)
	g.registerSchedules(routes)
	describeMCP(routes)
	huma.Register(routes, operation("livez", http.MethodGet, "/livez", "Whether the process works, even without its cluster"),
		func(context.Context, *struct{}) (*output[web.Health], error) {
			return &output[web.Health]{web.Healthy}, nil
		})
	huma.Register(routes, operation("readyz", http.MethodGet, "/readyz", "Whether the node is in its cluster", 503), g.readyz)
}

// registerActors declares the operations that run an endpoint, and cancel an actor.
func (g *Gateway) registerActors(routes huma.API) {
	run := startOperation(routes, "run", "/v1/actors/{name}/{endpoint}", "Run an endpoint", web.JSON, web.Bytes, web.CBOR)
	run.Description = "The body is the argument of the endpoint, as JSON; no body means null. A function answers with its result. " +
		"An endpoint that streams answers with frames: server-sent events if Accept has text/event-stream, else one line of JSON for each. With Accept: application/octet-stream, it answers with the bytes that it sends. " +
		"When the client disconnects, the work is canceled, unless it is a run. " +
		"Functions can also be sent bytes or CBOR, and answer in the same type. Accept chooses between bytes and JSON for the result. " +
		"An endpoint that streams takes bytes if Accept names a type of stream. " +
		"Status 429 means that too many requests run, or that their bodies take too much memory: try again after Retry-After seconds."
	run.RequestBody = &huma.RequestBody{Description: "The argument.", Content: map[string]*huma.MediaType{web.JSON: {}, web.Bytes: {}, web.CBOR: {}, web.Lines: {}}}
	huma.Register(routes, run, func(_ context.Context, in *runInput) (*huma.StreamResponse, error) {
		return rawResponse(func(w http.ResponseWriter, r *http.Request) error { return g.serveJob(w, r, in) })
	})
	huma.Register(routes, operation("cancel-actor", http.MethodDelete, "/v1/actors/{name}", "Cancel an actor with all its tasks", 403, 404, 502, 503), g.cancelActor)
}

// registerContexts declares the operations that list, feed and hold contexts, and cancel them by their owner or id.
func (g *Gateway) registerContexts(routes huma.API) {
	list := operation("list-contexts", http.MethodGet, pathContexts, "List what runs through this gateway, or all work of one owner", 403)
	list.Description = "A token with the scope observe lists everyone's work. One with the scope call lists that of its owner."
	huma.Register(routes, list, g.listContexts)
	cancelAll := operation("cancel-owner", http.MethodDelete, pathContexts, "Cancel all work of one owner, wherever it runs", 403, 503)
	cancelAll.Description = "It cancels requests, also those that wait, and runs. A token with the scope call may cancel the work of its owner. " +
		"The answer comes when the work has ended, or after 30 seconds. Status 503 with the code in-doubt means that a node does not answer, so some work may go on."
	cancelAll.Responses = map[string]*huma.Response{"202": {
		Description: "The work is canceled, and still cleans up.",
		Content:     map[string]*huma.MediaType{web.JSON: schemaOf(routes, reflect.TypeFor[api.CanceledWork]())},
	}}
	huma.Register(routes, cancelAll, g.cancelOwner)
	cancel := operation("cancel-context", http.MethodDelete, "/v1/contexts/{id}", "Cancel a job or whatever else has an id, wherever it runs", 403, 404, 409, 502, 503)
	cancel.Description = "A token with the scope call may cancel the work of its owner. The answer comes when the work has ended, with all of its processes, or after 30 seconds. " +
		"Status 404 means that it does not run. Status 503 with the code in-doubt means that a node which may have the work does not answer."
	cancel.Responses = map[string]*huma.Response{"202": {
		Description: "The work is canceled, and still cleans up.",
		Content:     map[string]*huma.MediaType{web.JSON: schemaOf(routes, reflect.TypeFor[api.Canceled]())},
	}}
	huma.Register(routes, cancel, g.cancelContext)
	send := sendOperation(routes, "send", "/v1/contexts/{id}/messages", "Send values to a stream")
	huma.Register(routes, send, func(_ context.Context, in *sendInput) (*huma.StreamResponse, error) {
		return g.sendResponse(in.Messages, func(ctx context.Context) (upload.Work, error) { return g.findWork(ctx, in.ID) })
	})
	g.registerHold(routes)
}

// operation describes a route. errors are the statuses of the problems that the API's description lists for it.
func operation(id, method, path, summary string, errors ...int) huma.Operation {
	return huma.Operation{OperationID: id, Method: method, Path: path, Summary: summary, Errors: errors}
}

// startOperation describes a route that starts work. plain are the types of its answers that are not streams of frames.
func startOperation(routes huma.API, id, path, summary string, plain ...string) huma.Operation {
	start := operation(id, http.MethodPost, path, summary, 400, 403, 404, 406, 409, 413, 415, 422, 429, 500, 502, 503, 504)
	content := streamsOf(routes)
	for _, kind := range plain {
		content[kind] = &huma.MediaType{}
	}
	text := &huma.Schema{Type: huma.TypeString}
	headers := map[string]*huma.Param{
		headerContext:  {Description: "Id of the context. Traces have it as tandem.peer.id, and tandem explain takes it.", Schema: text},
		headerInstance: {Description: "Id of the actor that was chosen, if the name is that of an entity. Problems have it, too.", Schema: text},
		headerApplied:  {Description: "Confirms the header Prefer.", Schema: text},
		headerReplayed: {Description: "true if this is the stored answer for an Idempotency-Key, or the open run for X-Tandem-Unique.", Schema: text},
		headerRun:      {Description: "Id of the run, if the work is one.", Schema: text},
		"Location":     {Description: "With status 202, the path of the run.", Schema: text},
	}
	start.Responses = map[string]*huma.Response{"200": {
		Description: "The result, or the stream.",
		Headers:     headers,
		Content:     content,
	}, "202": {
		Description: "The run has started, or is queued.",
		Headers:     headers,
		Content:     map[string]*huma.MediaType{web.JSON: schemaOf(routes, reflect.TypeFor[RunState]())},
	}}
	return start
}

// streamsOf describes the formats of a stream of frames.
func streamsOf(routes huma.API) map[string]*huma.MediaType {
	frame := schemaOf(routes, reflect.TypeFor[Frame]())
	return map[string]*huma.MediaType{web.Lines: frame, web.SSE: frame, web.Frames: frame}
}

// schemaOf adds the schema of t to the API's description, and returns a reference to it. It is for responses whose type
// huma cannot infer from a handler.
func schemaOf(routes huma.API, t reflect.Type) *huma.MediaType {
	return &huma.MediaType{Schema: routes.OpenAPI().Components.Schemas.Schema(t, true, "")}
}

// rawResponse lets f read the body and write the response itself, without huma.
func rawResponse(f handler) (*huma.StreamResponse, error) {
	return &huma.StreamResponse{Body: func(hctx huma.Context) {
		r, w := humago.Unwrap(hctx)
		f.ServeHTTP(w, r)
	}}, nil
}

// A handler answers a request, or returns an error, which is then sent as a problem.
type handler func(w http.ResponseWriter, r *http.Request) error

// ServeHTTP implements [http.Handler].
func (f handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := f(w, r); err != nil {
		api.Problem(err).Write(w)
	}
}

// readyz succeeds while the node is ready in its cluster, and its server is, if it has one. Otherwise its status 503
// tells load balancers to use another.
func (g *Gateway) readyz(context.Context, *struct{}) (*output[web.Health], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(n.Ready(), g.cfg.Fitness.Ready()); err != nil { //nolint:staticcheck // cmp.Or returns nil if all are nil.
		return nil, web.Problemf(http.StatusServiceUnavailable, "not-ready", "%v", err)
	}
	return &output[web.Health]{web.Healthy}, nil
}
