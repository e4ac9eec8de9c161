package worker

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"time"

	"github.com/tandem-actors/tandem/internal/base/errtree"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// maxMessage is how much of an error's text is sent. A frame that is too long would lose all of it, and its hints.
const maxMessage = 256 << 10

// run runs the job and sends its last frame, even if e panics or calls runtime.Goexit.
func (j *Job) run(e Endpoint, call *Frame, signals *signalWatch) {
	ctx := j.ctx
	if call.DeadlineMS > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(call.DeadlineMS)*time.Millisecond)
		defer cancel()
	}
	end := &Frame{Kind: KindError, ID: j.id, Type: "panic", Message: "the endpoint exited its goroutine"}
	isDone := false
	defer func() {
		if r := recover(); r != nil {
			end.Message, end.Trace = fmt.Sprintf("%.*s", maxMessage, fmt.Sprint(r)), string(debug.Stack())
		}
		if err := j.writeEnd(ctx, end, isDone); err != nil { // The node is gone, or the result is too long.
			_ = j.writeEnd(ctx, j.failure(err), isDone)
		}
		j.cancel(nil)
	}()
	ret, err := e.run(ctx, j, call)
	if !errtree.IsFinite(err) {
		err = fmt.Errorf("what the error of type %T wraps has no end", err)
	}
	if f := j.unsuccessfulEnd(ctx, err, signals.check()); f != nil {
		end = f
		return
	}
	isDone = true
	end = j.result(ret)
}

// unsuccessfulEnd returns the last frame of a job whose endpoint has run in ctx and returned err, or nil if the job has
// succeeded. An endpoint that returns no error after a stop may have returned early. signal names one that has asked the
// process to end, or is empty.
func (j *Job) unsuccessfulEnd(ctx context.Context, err error, signal string) *Frame {
	_, isCanceled := errors.AsType[*Canceled](context.Cause(ctx))
	switch {
	case isCanceled:
		f := &Frame{Kind: KindCanceled, ID: j.id, Safe: true}
		if err != nil && !errors.Is(err, context.Canceled) {
			own := j.failure(err)
			f.Type, f.Message = own.Type, own.Message
		}
		return f
	case err != nil:
		return j.failure(err)
	case errors.Is(ctx.Err(), context.DeadlineExceeded): // It can pass here before the node's cancel arrives.
		return j.failure(ctx.Err())
	case signal != "":
		return &Frame{Kind: KindError, ID: j.id, Type: "Signal", Message: "the job may have been cut short: its process got " + signal}
	}
	return nil
}

// result returns the last frame of a job that has succeeded with ret.
func (j *Job) result(ret any) *Frame {
	f, err := j.frame(KindResult, ret)
	if err != nil {
		return j.failure(err)
	}
	return f
}

// writeEnd sends end, the last frame of the job that has run in ctx. To an error, it adds whether the work was done, or
// its deadline had passed.
func (j *Job) writeEnd(ctx context.Context, end *Frame, isDone bool) error {
	if end.Kind == KindError && isDone {
		end.Done = true
	} else if deadline, ok := ctx.Deadline(); ok && end.Kind == KindError {
		end.Late = !time.Now().Before(deadline)
	}
	return j.conn.Write(end)
}

// failure returns the frame that ends the job with err. Its type is what the method
// ErrorType of err returns, as in OpenTelemetry. Without that method, it is the Go type of
// err, without the wrappers of fmt.Errorf and of this package.
func (j *Job) failure(err error) *Frame {
	f := &Frame{Kind: KindError, ID: j.id, Message: errtree.Head(err, maxMessage)}
	if bad, ok := errors.AsType[*badRequest](err); ok {
		f.Code, f.Mismatch = CodeBadRequest, bad.mismatchOf == j
	}
	if hint, ok := errors.AsType[*retryHint](err); ok {
		f.NoRetry, f.RetryMS = hint.isFinal, hint.delayMS
	}
	f.Interrupted = isInterruption(err)
	if s, ok := errors.AsType[*attempt.Snooze](err); ok {
		f.Snooze, f.RetryMS = true, s.Delay.Milliseconds()
	}
	for ; err != nil; err = errors.Unwrap(err) {
		if typed, ok := err.(interface{ ErrorType() string }); ok {
			f.Type = typed.ErrorType()
			break
		}
		f.Type = reflect.TypeOf(err).String()
		if f.Type != "*fmt.wrapError" && f.Type != "*worker.badRequest" && f.Type != "*worker.retryHint" {
			break
		}
	}
	return f
}

// isInterruption reports whether err only says that work which the job has called was lost, unreachable or drained, or was
// canceled although nobody had asked for that.
func isInterruption(err error) bool {
	for ; err != nil; err = errors.Unwrap(err) {
		switch e := err.(type) { //nolint:errorlint // The members of a join must not count alone.
		case interface{ Interrupted() }:
			return true
		case interface{ Unwrap() []error }:
			return areInterruptions(e.Unwrap())
		case interface{ ErrorType() string }:
			if e.ErrorType() == "link_lost" {
				return true
			}
		}
	}
	return false
}

// areInterruptions reports whether the members of a joined error have an interruption, and no failure of their own.
func areInterruptions(members []error) (hasOne bool) {
	for _, member := range members {
		switch {
		case isInterruption(member):
			hasOne = true
		// An interruption is often joined with the cancels that it has caused, or with the deadline that has ended a wait.
		case member != context.Canceled && member != context.DeadlineExceeded: //nolint:errorlint // A wrapper may have a failure, too.
			return false
		}
	}
	return hasOne
}
