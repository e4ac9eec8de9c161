package gateway

import (
	"cmp"
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A call connects a job with the HTTP request that has asked for it.
type call struct {
	*start
	to *reply

	expected identity.UUID // the only actor that may get the work, or zero
	queued   *queuedCall   // nil unless the request is one

	streaming  context.Context // the ctx for a task or a program, which Config.MaxWait does not limit
	fromWorker limit
	kind       job.Kind      // that of the last attempt
	output     programOutput // of a program
	download   *download     // nil unless the result is passed on while it arrives
}

// runJob runs the job in the way that the request asks for. If mayHaveRun is false, a repeat cannot run it twice.
func (c *call) runJob() (a *answer, mayHaveRun bool) {
	in := c.in
	to := c.to
	j := c.to.j
	defer func() {
		if a != nil { // It is nil in a panic.
			a.instance = to.instance.Load()
		}
	}()
	if in.mode.Queue {
		return c.queue()
	}
	var fromRequest limit
	fromRequest, c.fromWorker = c.g.limitsOf(in, c.work.Timeout)
	ctx := work.WithLineage(c.g.withOrigin(j.Context(), c.node, in.mode.Unattended > 0), string(c.lineage))
	ctx, streaming, stop := fromRequest.since(j.Since).apply(ctx, ctx)
	defer stop()
	c.streaming = streaming
	if c.mayAnswerWithStream() { // A heartbeat would begin one.
		if in.mode.Unattended > 0 && to.kind != "" { // Set the header now: the first heartbeat sends all headers.
			to.w.Header().Set(headerRun, cmp.Or(in.mode.Run, j.ID).String())
		}
		to.startHeartbeats()
	}
	c.work.Waits = to.waits
	c.work.WhileWaiting = c.refuseOnTrouble
	c.work.Prepare = c.prepare
	c.work.Serve = c.relayStream
	if hold := c.g.cfg.Hold; hold != nil {
		_ = hold(ctx) // If ctx is done, the job fails with its cause.
	}
	if in.mode.Unattended > 0 {
		return c.startRun(ctx)
	}
	if c.mayDownload() {
		c.work.Download = c.beginDownload
	}
	end := j.Run(ctx, &c.work)
	notArrived := to.upload.finish()
	notSent := c.download.finish(end.Err == nil && notArrived == nil)
	if notArrived != nil { // No function has got the argument.
		return refusal(notArrived), false
	}
	to.endID = j.IDAfter(&end)
	runs.Client{Node: c.node}.KeepIfFailed(runs.Call{ID: to.endID, Job: j, Work: &c.work, Ancestors: c.lineage}, &end)
	if end.Err != nil {
		to.stopHeartbeats()
		return &answer{problem: c.problemOf(&end)}, end.MayHaveBegun
	}
	if notSent != nil {
		return failure(notSent), true
	}
	a, err := c.encodeResult(&end)
	if err != nil {
		a = failure(err)
	}
	return a, true
}

// startRun makes the job a run, with the id that the client has chosen, or else with that of the job. For the results,
// see answerStart.
func (c *call) startRun(ctx context.Context) (a *answer, isFinal bool) {
	id := cmp.Or(c.in.mode.Run, c.j.ID)
	ctx = c.node.Internal(door.Key{}).As(ctx, c.j.By, id)
	run, end := runs.Starter{Node: c.node}.StartJob(ctx, c.j, c.work)
	if end.Err != nil {
		c.to.stopHeartbeats()
		c.to.w.Header().Del(headerRun) // It was set in advance.
	}
	return c.answerStart(ctx, id, &run, &end)
}

// mayAnswerWithStream reports whether the answer can be a stream. Status 202 cannot, and neither can a binary result,
// unless it consists of bytes and the client accepts binary frames.
func (c *call) mayAnswerWithStream() bool {
	if c.in.mode.Async {
		return false
	}
	if !isBinary(c.in.Type) || c.in.Input != "" {
		return true
	}
	return c.in.Type == web.Bytes && c.to.kind == web.Frames
}

// prepare implements [job.Work].Prepare. It refuses an actor that the client does not expect and a stream that it cannot
// take, and starts the timeout that counts from the worker.
func (c *call) prepare(ctx context.Context, a job.Attempt) (_ context.Context, done func(), err error) {
	c.kind = a.Kind
	if err := c.checkInstance(a.Actor.ID()); err != nil {
		return nil, nil, err
	}
	isStream := a.Kind == job.Task || a.Kind == job.Program
	if isStream {
		if err := c.to.allowStream(c.in); err != nil {
			return nil, nil, err
		}
	}
	if err := c.to.assigned(a.Actor.ID().Node.Name); err != nil {
		return nil, nil, err
	}
	ctx, streaming, done := c.fromWorker.apply(ctx, c.streaming)
	if isStream {
		ctx = streaming
	}
	return ctx, done, nil
}

// encodeResult returns the answer for work that has succeeded.
func (c *call) encodeResult(end *job.End) (*answer, error) {
	in, to := c.in, c.to
	switch {
	case c.download != nil: // The client has the result.
		return new(answer), nil
	case end.Exit != nil:
		return c.output.answer(in, *end.Exit), nil
	case c.work.Expect == job.OnlyCBOR:
		return &answer{body: end.CBOR, kind: web.CBOR}, nil
	case c.kind == job.Task, to.kind == web.Frames:
		return to.result(in, end)
	case in.Type == web.Bytes, to.kind == "" && in.wantsBytes():
		return to.bytesAnswer(in, end)
	}
	text, err := end.JSON()
	return &answer{body: text}, err
}
