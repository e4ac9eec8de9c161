// Package stopping tells the requests and tasks of a service that it stops, which is before its node drains.
package stopping

import (
	"context"
	"time"
)

type (
	noticeKey struct{}
	taskKey   struct{}
)

// With returns a ctx whose work should end by itself when notice is closed.
func With(ctx context.Context, notice <-chan struct{}) context.Context {
	return context.WithValue(ctx, noticeKey{}, notice)
}

// Of returns the channel of [With], or nil.
func Of(ctx context.Context) <-chan struct{} {
	notice, _ := ctx.Value(noticeKey{}).(<-chan struct{})
	return notice
}

// A Task is canceled when its service begins to stop.
type Task interface {
	// Outlast lets the node drain without a wait for the task, until release is called. drained is done when the node
	// has drained in time.
	Outlast() (drained context.Context, release func())
	// Deadline returns when the drain ends at the latest. It is zero until the service stops.
	Deadline() time.Time
}

// WithTask returns the ctx of t.
func WithTask(ctx context.Context, t Task) context.Context {
	return context.WithValue(ctx, taskKey{}, t)
}

// TaskOf returns the task of [WithTask], or nil.
func TaskOf(ctx context.Context) Task {
	t, _ := ctx.Value(taskKey{}).(Task)
	return t
}
