package mcpserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/node/mcptool"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

// progressPause is the shortest time between two progress notifications.
const progressPause = 250 * time.Millisecond

// A toolCall is one call of a tool.
type toolCall struct {
	tool mcptool.Tool
	host Host
	node *cluster.Node
	id   identity.UUID
	by   string // the name of the client
	job  Job
	arg  value.JSON

	result     []byte       // the result as text
	structured any          // the result as structured content, or nil
	run        *journal.Run // the run that the call has started, or nil
	output     mcptool.Output
}

// toolHandler returns the SDK's handler for calls of t. It checks the arguments, registers the call as a job, and runs
// work. A failure is returned as a result, not as a protocol error, so that the model can read it.
func (s *Server) toolHandler(t mcptool.Tool, schema mcptool.Schema, work func(context.Context, *toolCall) error) mcp.ToolHandler {
	return func(ctx context.Context, req *mcp.CallToolRequest) (_ *mcp.CallToolResult, err error) {
		x := ctx.Value(exchangeKey{}).(*exchange)
		c := &toolCall{tool: t, node: x.node, host: s.cfg.Host, id: cmp.Or(x.id, identity.New())}
		if c.arg, err = schema.Argument(req.Params.Arguments); err != nil {
			return c.answer(web.Problemf(http.StatusUnprocessableEntity, "argument", "the arguments do not fit the tool: %.1000v", err)), nil
		}
		caller := x.caller(req.ClientInfo())
		c.by = web.Caller(caller)
		c.job, err = s.calls.begin(c.id, func() (Job, error) {
			return c.host.Begin(caller, x.node, Work{
				ID: c.id, Actor: t.Actor, Endpoint: t.Endpoint, Client: x.request.RemoteAddr,
				KillOnDisconnect: x.kill, IsCancel: req.Params.Name == mcptool.RunCancel,
			})
		})
		if err != nil {
			return c.answer(err), nil
		}
		if !x.isBatch { // The calls of a batch run concurrently, and share one response.
			x.Header().Set(headerContext, c.id.String())
		}
		if x.id != (identity.UUID{}) { // Only a call in a session can be canceled by a notification.
			defer s.watchLateCancel(c)
		}
		// The deferred calls run from the bottom up, so the job has ended before this one and watchLateCancel run.
		defer c.cancelRun()
		defer s.calls.end(c.id, c.job)
		defer x.watch(c.job)()
		var wg sync.WaitGroup
		defer wg.Wait()
		limited, stop := context.WithTimeout(c.job.Context(), cmp.Or(t.Timeout, s.cfg.MaxWait))
		defer stop()
		done := make(chan struct{})
		defer close(done)
		wg.Go(func() { c.sendProgress(ctx, done, req, x, s.cfg.Heartbeat) })
		return c.answer(work(limited, c)), nil
	}
}

// answerTimeout is how long the answer to a call may take to reach its client.
const answerTimeout = 2 * time.Second

// cancelRun cancels the run that c has started, if the call was canceled meanwhile. The client ignores the answer
// to a canceled call, so it would never learn the id of the run.
func (c *toolCall) cancelRun() {
	if c.run != nil {
		c.host.CancelNewRun(c.job.Context(), c.node, *c.run, canceledBy(c.job.Context()))
	}
}

// watchLateCancel keeps the id of c valid for answerTimeout after its job has ended. If a cancel arrives in that time,
// it has crossed the answer, and the run that c has started is canceled.
func (s *Server) watchLateCancel(c *toolCall) {
	if c.run == nil {
		s.calls.answered(c.id, nil)
		return
	}
	request, end, err := c.node.BeginRequest(context.WithoutCancel(c.job.Context()), c.by, c.id)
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
		c.host.CancelNewRun(ctx, c.node, *c.run, canceledBy(request))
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

// waits reports the place of the call in the queue as progress.
func (c *toolCall) waits(w cluster.Waiting) {
	c.output.SetProgress(fmt.Sprintf("waiting for a worker: %d of %d are busy, jobs ahead: %d", w.Busy, w.Workers, w.Ahead))
}

// setResult sets the result of the endpoint. A long result is added to the output instead, which shortens it.
func (c *toolCall) setResult(v value.JSON) {
	c.result = bytes.TrimSuffix(runs.Frame{Kind: runs.Value, Data: v}.Text(), []byte("\n"))
	switch {
	case len(c.result) > mcptool.MaxOutput:
		c.output.Add(c.result)
		c.result = nil
	// Some clients show only structured content, which would hide the output.
	case len(c.result) > 0 && v[0] == '{' && c.output.String() == "":
		c.structured = json.RawMessage(v)
	}
}

// sendProgress sends progress notifications until done is closed, and at least one in each heartbeat interval. A client
// that gave no progress token gets comments instead, which keep the connection alive. req is the call, and x is the
// response that carries the comments.
func (c *toolCall) sendProgress(ctx context.Context, done <-chan struct{}, req *mcp.CallToolRequest, x *exchange, heartbeat time.Duration) {
	token := req.Params.GetProgressToken()
	tick := time.NewTicker(min(progressPause, heartbeat))
	defer tick.Stop()
	x.heartbeat()
	for count, last := 0.0, time.Now(); ; { // MCP requires a progress value that grows, so count the notifications.
		select {
		case <-tick.C:
		case <-done:
			return
		}
		message := c.output.TakeProgress()
		if (message == "" || token == nil) && time.Since(last) < heartbeat {
			continue
		}
		if last = time.Now(); token == nil {
			x.heartbeat()
			continue
		}
		if !c.job.IsAssigned() {
			message = cmp.Or(message, "waiting")
		}
		count++
		// A failed write ends the request, which cancels the work.
		_ = req.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: token, Progress: count, Message: cmp.Or(message, "running")})
	}
}

// answer returns the result of a call whose work has ended with err. err may be nil. Invalid UTF-8 is replaced, because
// a program may print anything and shortening may cut a character.
func (c *toolCall) answer(err error) *mcp.CallToolResult {
	a := &mcp.CallToolResult{Content: []mcp.Content{}, StructuredContent: c.structured, IsError: err != nil}
	add := func(text string) {
		if text != "" {
			a.Content = append(a.Content, &mcp.TextContent{Text: strings.ToValidUTF8(text, "\uFFFD")})
		}
	}
	if err != nil { // The error comes first, because some clients show only the first text of a failed call.
		p := c.host.Explain(err)
		a.StructuredContent = p
		add(strings.TrimSpace(p.Detail + "\n" + p.Hint))
	}
	add(c.output.String())
	add(string(c.result))
	return a
}
