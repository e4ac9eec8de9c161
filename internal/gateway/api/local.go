package api

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// senderKey is the context key of [WithSender].
type senderKey struct{}

// WithSender returns a ctx whose requests to a gateway in this process act for s.
func WithSender(ctx context.Context, s runapi.Sender) context.Context {
	return context.WithValue(ctx, senderKey{}, s)
}

// SenderOf returns the sender of the request of ctx. It is zero at all other gateways.
func SenderOf(ctx context.Context) runapi.Sender {
	s, _ := ctx.Value(senderKey{}).(runapi.Sender)
	return s
}

// A NewRun is the request of a Go program to queue a run.
type NewRun struct {
	runapi.Sender
	ID    identity.UUID
	Actor string
	Spec  job.Spec // Its options are checked.
	Key   string   // As in the header Idempotency-Key.
	Body  []byte   // That of the same request by HTTP. Either way of queuing can repeat the other.
}
