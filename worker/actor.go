package worker

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// This file lets the endpoints of package cluster use the functions for jobs.

var errActorSend = errors.New("send: the endpoint of an actor has no Job to send through; serve a cluster.Task, and use its Child")

// actorJob returns a new Job for the endpoint of an actor that runs in ctx, or nil. That Job has no conn.
func actorJob(ctx context.Context) *Job {
	call := attempt.CallOf(ctx)
	if call == nil {
		return nil
	}
	j := &Job{
		Traceparent: call.Traceparent, Tracestate: call.Tracestate, Baggage: call.Baggage, MaxBytes: call.MaxBytes, Attempt: 1, ended: true,
		info: Info{ID: call.ID, Node: call.Node, Caller: call.Caller, CallerID: call.CallerID}, Function: call.Endpoint,
	}
	if a := attempt.Of(ctx); a != nil {
		j.info.ID = call.CallerID // A run calls under its own id.
		j.Tick = a.Tick.UTC()
		j.Attempt, j.Retries = a.Number, a.Retries
		j.After = (*After)(a.After)
	}
	return j
}

// RetryHint implements [attempt.Hint].
func (e *retryHint) RetryHint() (noRetry bool, delay time.Duration) {
	_, isBad := errors.AsType[*badRequest](e.error)
	return e.isFinal || isBad, time.Duration(e.delayMS) * time.Millisecond
}

// BlamesCaller tells package fault to mark the error for other nodes.
func (*badRequest) BlamesCaller() {}

// RetryHint implements [attempt.Hint].
func (*badRequest) RetryHint() (noRetry bool, delay time.Duration) { return true, 0 }
