package gateway

import (
	"cmp"
	"context"
	"math"
	"strings"

	"github.com/tandem-actors/tandem/internal/node/budget"
	"github.com/tandem-actors/tandem/internal/web"
)

// These constants say how many bytes of memory one byte of a body costs: it is held in the request, in the message to
// the actor, and in an answer of the same size. An actor on the same node briefly makes further copies, so bodies get
// only a quarter of a node's memory. TestMemory in e2e checks the numbers against a real limit.
const (
	costBytes = 2
	costJSON  = 4 // also for CBOR, unless it is much longer as JSON
	costRun   = 6 // The manager of a run holds the argument, too.
	costMCP   = 8

	// costValue is how many bytes each JSON value in an MCP message costs besides its text. The schema check builds a
	// tree of all values.
	costValue = 200
)

// ownerOf returns the owner in a caller's name: alice for alice/bob. See [web.Caller].
func ownerOf(by string) string {
	owner, _, _ := strings.Cut(by, "/")
	return owner
}

// A body is the body of a request to g.
type body struct {
	budget.Body
	g *Gateway
}

// newBody returns an empty body, whose memory will count against the owner of the request of ctx.
func (g *Gateway) newBody(ctx context.Context) *body {
	return &body{budget.Body{Memory: &g.memory, Owner: ownerOf(web.Caller(ctx))}, g}
}

// reserveAnswer reserves memory for a JSON answer of that size, until the request of ctx has ended. It may fail with
// status 429, so it is only for answers that a client can request again. It never fails with 413.
func (g *Gateway) reserveAnswer(ctx context.Context, size int) error {
	if size <= smallBytes {
		return nil
	}
	b := g.newBody(ctx)
	err := b.Reserve(min(costJSON*int64(size), g.memory.MaxCost, cmp.Or(g.memory.PerOwner, math.MaxInt64)))
	context.AfterFunc(ctx, b.Free)
	return err
}
