package mcpserver

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

const (
	// progressPause is the shortest time between two progress notifications, except for the first progressBurst that
	// the work reports itself.
	progressPause = 250 * time.Millisecond
	progressBurst = 16

	// tinyStep is how much a sign of life adds to the progress of work that may report its own numbers.
	tinyStep = 1e-6
)

// A report is a message in which work says how far it is.
type report struct {
	Progress *float64
	Total    float64
	Message  string
}

// A progress sends the progress notifications of one call.
type progress struct {
	request    *mcp.CallToolRequest
	isUnwanted func() bool // reports whether the client has forgotten the call, and would take progress for an error
	step       float64     // how much the value grows if the work gives no higher one; MCP requires that it grows

	mu      sync.Mutex // guards the fields below, and keeps the notifications in order
	count   int
	value   float64
	total   float64
	last    time.Time // when the latest notification or heartbeat was sent
	pending *report   // the latest report, if it was not sent yet
}

// report sends r, or keeps it for run to send.
func (p *progress) report(ctx context.Context, r *report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending = r
	if p.count < progressBurst {
		p.send(ctx, r)
	}
}

// send sends r if the client has asked for progress. p.mu is held.
func (p *progress) send(ctx context.Context, r *report) {
	token := p.request.Params.GetProgressToken()
	p.pending = nil
	if token == nil || p.isUnwanted() {
		return
	}
	if r.Progress != nil && (*r.Progress > p.value || p.count == 0) {
		p.value = *r.Progress
	} else {
		p.value += p.step
	}
	p.count++
	p.total = cmp.Or(r.Total, p.total)
	p.last = time.Now()
	// A failed write ends the request, which cancels the work.
	_ = p.request.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: token, Progress: p.value, Total: p.total, Message: r.Message})
}

// run sends the progress of c until done is closed, and at least one notification in each heartbeat interval. A client
// that gave no progress token gets comments in x instead, which keep the connection alive.
func (p *progress) run(ctx context.Context, done <-chan struct{}, c *toolCall, x *exchange, heartbeat time.Duration) {
	tick := time.NewTicker(min(progressPause, heartbeat))
	defer tick.Stop()
	x.heartbeat()
	for {
		select {
		case <-tick.C:
		case <-done:
			return
		}
		message, state := c.all.takeProgress(), "waiting"
		if c.job.IsAssigned() {
			state = "running"
		}
		p.mu.Lock()
		switch isDue := time.Since(p.last) >= heartbeat; {
		case p.request.Params.GetProgressToken() == nil || p.isUnwanted():
			if isDue {
				p.last = time.Now()
				x.heartbeat()
			}
		case p.pending != nil:
			p.send(ctx, p.pending)
		case message != "" || isDue:
			p.send(ctx, &report{Message: cmp.Or(message, state)})
		}
		p.mu.Unlock()
	}
}
