package mcpserver

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"go.opentelemetry.io/otel/propagation"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/mcphost"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/journal"
	workproto "github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/telemetry"
)

// A toolCall is one call of a tool.
type toolCall struct {
	result
	cfg     *mcphost.Host
	node    *cluster.Node
	id      identity.UUID
	by      string // the name of the client
	job     *job.Job
	request context.Context // done when the client has its answer, which is after the call has returned
	arg     value.JSON
	program *pool.Run     // arg for a program, or nil if no program would take it
	order   job.Spec      // has only the priority and the group of the run
	report  func(*report) // passes progress on to the client
	run     *journal.Run  // the run that the call has started, or nil

	hasClientCanceled atomic.Bool // see isCanceledByClient
}

// handleCall is the SDK's handler for all tools. A call that its client has canceled gets no response.
func (s *Server) handleCall(ctx context.Context, req *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
	x := exchangeOf(ctx)
	id := cmp.Or(x.idOf(x.messageOf(req.Params.Meta).ID), identity.New())
	c := &toolCall{cfg: &s.cfg, node: x.node, request: x.request.Context(), id: id}
	answer, err := s.runCall(ctx, req, c)
	if c.isCanceledByClient() || c.job == nil && s.calls.takeEarlyCancel(id) {
		return nil, x.omitResponse()
	}
	return answer, err
}

// runCall checks the arguments, registers c as a job, and runs its work. A failure is returned as a result, not as a
// protocol error, so that the model can read it.
func (s *Server) runCall(ctx context.Context, req *mcp.CallToolRequest, c *toolCall) (*mcp.CallToolResult, error) {
	x := exchangeOf(ctx)
	t, err := s.catalog.callable(x.owner(), req.Params.Name) // The tools may have changed since selectTools looked.
	if err != nil {
		return nil, err
	}
	caller := withTrace(x.caller(req.ClientInfo()), req.Params.Meta)
	c.tool, c.by = t.Prepared, web.Caller(caller)
	if c.arg, c.program, err = t.Argument(req.Params.Arguments); err == nil {
		c.order, err = t.Order(req.Params.Arguments)
	}
	if err != nil {
		return c.failure(web.Problemf(http.StatusUnprocessableEntity, "argument", "the arguments do not fit the tool: %.1000v", err)), nil
	}
	request := job.Request{ID: c.id, By: c.by, Actor: t.Actor, Endpoint: t.Endpoint, Client: x.request.RemoteAddr}
	if req.Params.Name == mcptool.RunCancel {
		request.Role = job.Canceler
	}
	err = s.calls.begin(c, func() (*job.Job, error) {
		return s.cfg.Jobs.Begin(context.WithoutCancel(caller), x.node, request) // watch chooses the cause of a cancel.
	})
	if err != nil {
		return c.failure(api.Explain(err)), nil
	}
	if len(x.messages) == 1 { // The calls of a batch run concurrently, and share one response.
		x.Header().Set(headerContext, c.id.String())
	}
	if x.mcpSession != "" { // Only a call in a session can be canceled by a notification.
		defer s.watchLateCancel(c)
	}
	// The deferred calls run from the bottom up, so the job has ended before this one and watchLateCancel run.
	defer c.cancelRun()
	defer s.calls.end(c.job)
	defer c.job.LogCancel(s.cfg.Logger)
	defer x.watch(c.job, x.messageOf(req.Params.Meta).Params.Meta.Kill)()
	var wg sync.WaitGroup
	defer wg.Wait()
	limited, stop := context.WithTimeout(c.job.Context(), cmp.Or(t.Timeout, s.cfg.MaxWait))
	defer stop()
	done := make(chan struct{})
	defer close(done)
	p := &progress{request: req, isUnwanted: c.isCanceledByClient, step: 1, last: time.Now()}
	if t.Returns == mcptool.Content {
		p.step = tinyStep
	}
	c.report = func(r *report) { p.report(ctx, r) }
	wg.Go(func() { p.run(ctx, done, c, x, s.cfg.Heartbeat) })
	answer, err := t.work(limited, c)
	if err != nil {
		answer = c.failure(api.Explain(err))
	}
	return answer, nil
}

// withTrace returns ctx with the trace and the baggage in the _meta of a call. They take the place of those in the
// headers, which may belong to a connection or a proxy.
func withTrace(ctx context.Context, meta mcp.Meta) context.Context {
	text := func(key string) string { v, _ := meta[key].(string); return v }
	ctx = telemetry.ExtractBaggage(ctx, text("baggage"))
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": text("traceparent"), "tracestate": text("tracestate")})
}

// answerTimeout is how long the answer to a call may take to reach its client.
const answerTimeout = 2 * time.Second

// cancelRun cancels the run that c has started, if the call was canceled meanwhile. The client gets no answer
// to a canceled call, so it would never learn the id of the run.
func (c *toolCall) cancelRun() {
	if c.run != nil {
		api.CancelStarted(c.job.Context(), c.node, *c.run, canceledBy(c.job.Context()), c.cfg.Logger)
	}
}

// watchLateCancel keeps the id of c valid for answerTimeout after its job has ended. If a cancel arrives in that time,
// it has crossed the answer, and the run that c has started is canceled.
func (s *Server) watchLateCancel(c *toolCall) {
	if c.run == nil {
		s.calls.answered(c.id, nil)
		return
	}
	request, end, err := c.node.Internal(door.Key{}).BeginRequest(context.WithoutCancel(c.job.Context()), c.by, c.id)
	if err != nil { // The client has used the id again.
		return
	}
	s.calls.answered(c.id, end)
	isWatched := s.background.Go(request, func(ctx context.Context) {
		select {
		case <-time.After(answerTimeout):
		case <-request.Done(): // A cancel has arrived, or the client has used the id again.
		case <-ctx.Done():
		}
		end()
		api.CancelStarted(ctx, c.node, *c.run, canceledBy(request), c.cfg.Logger)
	})
	if !isWatched { // The gateway is closing, or has too much to watch.
		end()
	}
}

// canceledBy returns the cancel that has ended the request of ctx, or nil if there was none. A disconnect
// counts as a cancel by the client.
func canceledBy(ctx context.Context) error {
	cause := context.Cause(ctx)
	switch {
	case cause == context.Canceled: //nolint:errorlint // The request has ended normally.
		return nil
	case cause == nil || errors.As(cause, new(*cluster.Canceled)):
		return cause
	}
	me, _ := cluster.Self(ctx)
	return &cluster.Canceled{Canceller: me, Cause: cause}
}

// waits reports the position of the call in the queue as progress.
func (c *toolCall) waits(w workproto.Waiting) {
	c.all.setProgress(job.DescribeWait(w))
}
