// Package stopping tells the requests and tasks of a service that it stops, which is before its node drains.
package stopping

import "context"

type key struct{}

// With returns a ctx whose work should end by itself when notice is closed.
func With(ctx context.Context, notice <-chan struct{}) context.Context {
	return context.WithValue(ctx, key{}, notice)
}

// Of returns the channel of [With], or nil.
func Of(ctx context.Context) <-chan struct{} {
	notice, _ := ctx.Value(key{}).(<-chan struct{})
	return notice
}
