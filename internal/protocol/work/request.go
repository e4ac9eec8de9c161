package work

import (
	"context"
	"sync/atomic"

	"github.com/tandem-actors/tandem/identity"
)

// A Request stands for a job that a node runs in its own name, so that the job has an id before it has a context.
type Request struct {
	ID identity.UUID
	// IsAssigned says that the job was sent to an actor. ID still cancels it, but lists show only its context.
	IsAssigned atomic.Bool
}

type requestKey struct{}

// WithRequest returns the ctx for the job of r.
func WithRequest(ctx context.Context, r *Request) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// RequestOf returns the request from [WithRequest], or nil.
func RequestOf(ctx context.Context) *Request {
	r, _ := ctx.Value(requestKey{}).(*Request)
	return r
}
