package gateway

import (
	"context"

	"github.com/tandem-actors/tandem/internal/gateway/budget"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// These constants say how many bytes of memory one byte of a body costs: it is held in the request, in the message to
// the actor, and in an answer of the same size. An actor on the same node briefly makes further copies, so bodies get
// only a quarter of a node's memory. TestLongMemory in e2e checks the numbers against a real limit.
const (
	// Limit (gateway): Memory that one body counts as: its size times {costBytes} for bytes, {costJSON} for JSON or
	// CBOR, {costRun} for JSON that starts a run, and {costMCP} for MCP. A [body that is too large](#large-bodies) gets
	// status 413. Setting: `limits.http_memory`.
	costBytes = 2
	costJSON  = 4 // also for CBOR, unless it is much longer as JSON
	costRun   = 6 // The manager of a run holds the argument, too.
	costMCP   = 8

	// costValue is how many bytes each JSON value in an MCP message costs besides its text. The schema check builds a
	// tree of all values.
	costValue = 200
)

// A body is the body of a request to g.
type body struct {
	budget.Body
	g *Gateway
}

// newBody returns an empty body, whose memory will count against the owner of the request of ctx.
func (g *Gateway) newBody(ctx context.Context) *body {
	return &body{budget.Body{Memory: &g.memory, Owner: job.Owner(web.Caller(ctx))}, g}
}
