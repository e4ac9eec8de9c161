package pool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/large"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/worker"
)

// This file passes large values between callers and workers while they arrive. See package large.

// sharedWait replaces [large.MaxWait] for a worker with several jobs, whose other frames wait behind a result.
const sharedWait = 100 * time.Millisecond

// FetchLimit returns the size of the largest argument that a caller may hold back until its job has a worker, to which
// p then streams it. It returns 0 if p is nil or cannot do that.
func (p *Pool) FetchLimit() int {
	if p == nil {
		return 0
	}
	return int(p.fetchLimit.Load())
}

// setFetchLimit sets how large an argument the pool may stream to a worker, judging by w, which just became ready. Zero
// turns streaming off. Streaming needs a node that carries large values, and a worker that takes arguments in parts. An
// upload that breaks off cancels its job, so the worker must also be reusable after a cancel. It is if the pool can
// look for processes that a canceled job left behind (checksProcesses).
func (p *Pool) setFetchLimit(w *proc) {
	limit := 0
	if w.cfg.Values != nil && w.has(worker.FeatureParts) && w.checksProcesses {
		limit = w.maxBytes()
	}
	p.fetchLimit.Store(int64(limit))
}

// decodeArgument decodes the argument of a job. The caller of a function, but not of a stream, may send only a
// reference to a large argument. If this node can fetch such values, the reference is returned, to be resolved when the
// job has a worker.
func (s served) decodeArgument(sent value.Undecoded, opener *child) (payload, error) {
	// opener is the stream to the caller, and is nil for a function.
	if sent.IsKept() && opener == nil && s.pool.config().Values != nil {
		return payload{IsKept: true}, nil
	}
	return decode(sent)
}

// fetchArgument streams the large argument that the caller held back to w, and returns the frame that starts j. It
// gives up on a slow sender if other jobs wait.
//
// If the transfer fails, w is told to discard the parts that it has. Nothing has run then, so the error matches
// ErrBusy, and the caller may send the job again.
func (p *Pool) fetchArgument(w *proc, j *job) (*worker.Frame, error) {
	// j.activeCtx ends when the job is canceled. End it also when w is killed, so that either stops the transfer.
	defer context.AfterFunc(w.killCtx, j.cancelActive)()
	fetching, giveUp := context.WithCancelCause(j.activeCtx)
	defer giveUp(nil)
	slow := p.watchPace(giveUp)
	defer slow.stop()
	part := worker.Frame{Kind: worker.KindPart, ID: j.id, Endpoint: j.endpoint, Plain: j.isPlain()}
	write := func(data []byte) error {
		// The time that the worker takes to read is not held against the sender.
		defer slow.receive(len(data))()
		part.Bytes = data
		err := w.conn.Write(&part)
		if err != nil {
			p.reportBroken(w, err)
		}
		return err
	}
	err := w.cfg.Values.Fetch(fetching, w.cfg.MaxMessage, func(ctx context.Context, v *large.Value) (err error) {
		// After a reload, the worker may be unable to take this argument in parts, so it is read whole.
		if !w.has(worker.FeatureParts) || v.Size() > w.maxBytes() {
			j.arg.Bytes, err = v.Whole(ctx)
			return err
		}
		part.ArgSize = v.Size()
		w.widenPipesFor(v.Size())
		return v.Copy(ctx, write)
	})
	if err != nil {
		// ArgSize is set only if the argument went in parts. An empty part with End discards them.
		if part.ArgSize > 0 {
			part.End = true
			_ = write(nil) // If it fails, w is broken.
		}
		if errors.Is(context.Cause(fetching), errSlowSender) {
			err = errSlowSender
		}
		return nil, fmt.Errorf("%w: the argument of %q has not reached a worker, so send it again: %s", cluster.ErrBusy, j.endpoint, err.Error())
	}
	// Build the frame only now, because it has the time that remains until the deadline.
	call, err := j.callFrame(w)
	if err == nil && part.ArgSize > 0 {
		call.Arg, call.ArgSize = nil, part.ArgSize
	}
	return call, err
}

// endUnsent ends j, whose argument did not reach w, with err or with the cause of its cancel. The worker never got the
// call and will not answer, so endUnsent answers in its place, which frees the worker without blaming it.
func (p *Pool) endUnsent(w *proc, j *job, err error) {
	if cause := context.Cause(j.ctx); cause != nil {
		err = cause
	}
	j.fail(err)
	// The job never ran, so its error must quote none of the worker's standard error.
	j.stderr = new("")
	p.mu.Lock()
	// With an answer, a late cancel sends no signal, which could hit the next job.
	j.answer = &answer{err: err}
	// If w dies now, j still ends with err.
	j.answeredBeforeStop = true
	j.closeAnswered()
	// If w is being stopped, j ends with it instead.
	if w.stopCause == 0 {
		p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Answered, Worker: w.id, Job: j.id, Outcome: scheduler.Neutral})
	}
	p.mu.Unlock()
	// A pending cancel waits for callSent.
	close(j.callSent)
	<-j.ended
}

// A delivery is the way of a large result to its caller.
type delivery struct {
	done  chan struct{} // Closed when the other fields are set.
	whole []byte        // The result, if the caller has not taken it.
	err   error
}

// divertResult streams a large result from the pipe of w to the caller, so that the node need not hold it whole. It
// runs on the reader of w, and returns false if f must be read as usual: f is no large result, the node cannot stream
// values (Values is nil), the job is no plain call, w has already answered it, or w is stopping. A worker with
// concurrent jobs waits only briefly for a slow caller, because their frames are stuck behind this one.
func (p *Pool) divertResult(w *proc, f *worker.Frame, raw io.Reader, size int) bool {
	if f.Kind != worker.KindResult || size <= large.Min || w.cfg.Values == nil {
		return false
	}
	d := &delivery{done: make(chan struct{})}
	p.mu.Lock()
	j := w.jobs[f.ID]
	isPlainCall := j != nil && j.stream == nil && j.guard == nil // It is neither a stream nor a run.
	isAwaited := isPlainCall && j.answer == nil && w.stopCause == 0
	if isAwaited {
		j.delivery = d
	}
	p.mu.Unlock()
	if !isAwaited {
		return false
	}
	w.widenPipesFor(size)
	v := large.New(size)
	p.wg.Go(func() { // Ends when the caller has v, v breaks off, or the job is canceled.
		defer close(d.done)
		// If the caller declines the stream, d.whole gets the value, which is then sent as an ordinary result.
		d.whole, d.err = w.cfg.Values.Deliver(j.ctx, v)
	})
	sender := large.Sender{Wait: large.MaxWait}
	if w.cfg.Concurrency > 1 {
		sender.Wait = sharedWait
	}
	// The error needs no handling here: Deliver gets it too, and the reader of w sees a failure of the pipe itself.
	_ = v.Fill(j.ctx, raw, sender)
	return true
}

// awaitDelivery waits until the large result of j, if it has one, is streamed to the caller, and fails j if the
// transfer fails. If the caller declined the stream, the whole value becomes the ordinary result.
func (j *job) awaitDelivery(w *proc) {
	d := j.delivery
	if d == nil {
		return
	}
	<-d.done
	// Without an answer, the result frame broke off, and the job fails with its worker.
	if j.answer == nil {
		return
	}
	switch {
	case d.err != nil && j.ctx.Err() != nil:
		j.fail(context.Cause(j.ctx))
	case d.err != nil:
		// d.err is not wrapped: the job did run, so its error must not match a refusal, after which callers retry.
		j.fail(fmt.Errorf("the result of %q has not reached its caller: %s", j.endpoint, d.err.Error()))
	case d.whole != nil:
		j.result = w.bytesOf(d.whole)
	}
}
