package gateway

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/google/jsonschema-go/jsonschema"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/journal"
)

const (
	// maxTranscript is how many bytes of output a call returns: half from its start, half from its
	// end. All of it goes into the context of a model.
	maxTranscript = 64 << 10

	progressPause = 250 * time.Millisecond // The shortest time between two notifications.
	maxProgress   = 1 << 10                // Bytes of a line that one of them has.
)

// A toolCall is one call of a tool.
type toolCall struct {
	tool Tool
	node *cluster.Node
	job  *job
	arg  value.JSON

	result     []byte       // Text.
	structured any          // The same for programs, or nil.
	run        *journal.Run // The run that the call has started, if any.

	mu         sync.Mutex // Guards what follows.
	head, tail []byte     // Of the output.
	size       int        // Of all output.
	news       string     // Its last line, unless that has been sent as progress.
}

// toolHandler returns what answers the calls of t by work. Failures are results, so that models can read them.
func (g *Gateway) toolHandler(t Tool, schema *jsonschema.Resolved, work func(context.Context, *toolCall) error) mcp.ToolHandler {
	return func(ctx context.Context, req *mcp.CallToolRequest) (_ *mcp.CallToolResult, err error) {
		x := ctx.Value(exchangeKey{}).(*exchange)
		c := &toolCall{tool: t, node: x.node, job: &job{id: x.id, actor: t.Actor, endpoint: t.Endpoint, client: x.request.RemoteAddr, killOnLeave: x.kill, isCancel: req.Params.Name == toolCancel}}
		if c.arg, err = checkArguments(req.Params.Arguments, schema); err != nil {
			return c.answer(err), nil
		}
		if _, err := g.jobs.begin(x.caller(req.ClientInfo()), x.node, c.job); err != nil {
			return c.answer(err), nil
		}
		if !x.isBatch {
			x.Header().Set(headerContext, c.job.id.String())
		}
		if x.id != (identity.UUID{}) { // A notification can cancel it.
			defer g.watchAnswer(c)
		}
		defer g.passOwnCancel(c)
		defer g.jobs.end(c.job)
		defer g.logCancel(c.job)
		defer x.watch(c.job)()
		var wg sync.WaitGroup
		defer wg.Wait()
		limited, stop := context.WithTimeout(c.job.ctx, cmp.Or(t.Timeout, g.cfg.MaxWait))
		defer stop()
		done := make(chan struct{})
		defer close(done)
		wg.Go(func() { c.report(ctx, done, req, x, g.cfg.Heartbeat) })
		return c.answer(work(limited, c)), nil
	}
}

// answerTime is how long the answer to a call may take to reach its client.
const answerTime = 2 * time.Second

// passOwnCancel cancels the run that c has started, if any, if the call was canceled meanwhile. The client
// ignores the answer then, so nobody would know of the run.
func (g *Gateway) passOwnCancel(c *toolCall) {
	if c.run != nil {
		g.passCancel(c.job.ctx, c.node, *c.run, canceledBy(c.job.ctx))
	}
}

// watchAnswer does the same for a cancel that crosses the answer. The job of c has ended.
func (g *Gateway) watchAnswer(c *toolCall) {
	if c.run == nil {
		g.jobs.answered(c.job.id, nil)
		return
	}
	request, end, err := c.node.BeginRequest(context.WithoutCancel(c.job.ctx), c.job.by, c.job.id)
	if err != nil { // The client has used the id again.
		return
	}
	g.jobs.answered(c.job.id, end)
	isWatched := g.background.Go(request, func(ctx context.Context) {
		select {
		case <-time.After(answerTime):
		case <-request.Done():
		case <-ctx.Done():
		}
		end()
		g.passCancel(ctx, c.node, *c.run, canceledBy(request))
	})
	if !isWatched {
		end()
	}
}

// canceledBy returns the cancel that has ended the request of ctx, or nil if there was none. A disconnect
// counts as a cancel by the client.
func canceledBy(ctx context.Context) error {
	cause := context.Cause(ctx)
	switch {
	case cause == context.Canceled: //nolint:errorlint // The request has just ended.
		return nil
	case cause == nil || errors.As(cause, new(*cluster.Canceled)):
		return cause
	}
	me, _ := cluster.Self(ctx)
	return &cluster.Canceled{Canceller: me, Cause: cause}
}

// waits tells the client the place of its call in the queue.
func (c *toolCall) waits(w cluster.Waiting) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.news = fmt.Sprintf("waiting for a worker: %d of %d are busy, jobs ahead: %d", w.Busy, w.Workers, w.Ahead)
}

// say adds text to the output.
func (c *toolCall) say(text []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if line := bytes.TrimSpace(text); len(line) > 0 {
		line = line[bytes.LastIndexAny(line, "\r\n")+1:]
		c.news = string(line[:min(len(line), maxProgress)])
	}
	c.size += len(text)
	n := min(len(text), maxTranscript/2-len(c.head))
	c.head, c.tail = append(c.head, text[:n]...), append(c.tail, text[n:]...)
	c.tail = c.tail[max(0, len(c.tail)-maxTranscript/2):]
}

// setResult sets the result of the endpoint. A long one is shortened, as output is.
func (c *toolCall) setResult(v value.JSON) {
	c.result = bytes.TrimSuffix(runs.Frame{Kind: runs.Value, Data: v}.Text(), []byte("\n"))
	switch {
	case len(c.result) > maxTranscript:
		c.say(c.result)
		c.result = nil
	case len(c.result) > 0 && v[0] == '{' && c.size == 0: // Some clients then show nothing else.
		c.structured = json.RawMessage(v)
	}
}

// report sends progress until done is closed, and a sign of life at least every heartbeat.
func (c *toolCall) report(ctx context.Context, done <-chan struct{}, req *mcp.CallToolRequest, x *exchange, heartbeat time.Duration) {
	token := req.Params.GetProgressToken()
	tick := time.NewTicker(min(progressPause, heartbeat))
	defer tick.Stop()
	x.beat()
	for count, last := 0.0, time.Now(); ; {
		select {
		case <-tick.C:
		case <-done:
			return
		}
		c.mu.Lock()
		news := c.news
		c.news = ""
		c.mu.Unlock()
		if (news == "" || token == nil) && time.Since(last) < heartbeat {
			continue
		}
		if last = time.Now(); token == nil {
			x.beat()
			continue
		}
		if !c.job.given.Load() {
			news = cmp.Or(news, "waiting")
		}
		count++
		// If it fails, the request ends.
		_ = req.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: token, Progress: count, Message: cmp.Or(news, "running")})
	}
}

// answer returns the result of a call whose work has ended with err.
func (c *toolCall) answer(err error) *mcp.CallToolResult {
	a := &mcp.CallToolResult{Content: []mcp.Content{}, StructuredContent: c.structured, IsError: err != nil}
	add := func(text string) {
		if text != "" {
			a.Content = append(a.Content, &mcp.TextContent{Text: strings.ToValidUTF8(text, "\uFFFD")})
		}
	}
	if err != nil { // First, since some clients show only that of an error.
		p := explain(err, identity.ActorID{})
		a.StructuredContent = p
		add(strings.TrimSpace(p.Detail + "\n" + p.Hint))
	}
	gap := ""
	if left := c.size - len(c.head) - len(c.tail); left > 0 {
		gap = fmt.Sprintf("\n[%d bytes of output are left out]\n", left)
	}
	add(string(c.head) + gap + string(c.tail))
	add(string(c.result))
	return a
}
