package runapi

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

const (
	// MaxOutage is how long [Do] repeats a request that gets no answer.
	//
	// Limit (go): Outage that `Queue` and other requests about runs outlast: {}. They fail with `ErrUnreachable`, but
	// `Wait` and `WaitTree` go on.
	MaxOutage = 30 * time.Second
	// pollTime is how long one try of a wait lasts. Proxies close requests that are silent for much longer.
	pollTime = 20 * time.Second

	// The pause between the starts of two tries doubles from firstPause to maxPause.
	firstPause = 50 * time.Millisecond
	maxPause   = time.Second

	// lateAfter is how long a try must have lasted at a deadline for the servers to count as late.
	lateAfter = 250 * time.Millisecond
)

// hintCleanup is for the handler of a run whose tree is canceled. [context.WithoutCancel] keeps the new run in that tree.
const hintCleanup = "; to queue cleanup, use a ctx that does not come from the handler's, such as context.Background()"

// Do has b carry out r, and returns the last answer and its error. It tries again after a temporary failure, unless
// work could then be done twice. The MayHaveActed of the failure covers all tries.
func Do(ctx context.Context, b Backend, r Request) (Answer, error) {
	if ctx.Err() != nil {
		return Answer{}, context.Cause(ctx) // It is not wrapped, because programs compare it with ==.
	}
	if r.Op == Wait || r.Op == WaitTree {
		return await(ctx, b, r)
	}
	begun, mayHaveActed := time.Now(), false
	unanswered := &Failure{Text: "the job still cleans up, or the server does not answer"}
	var outage *Failure // That of the last try which says something about the servers.
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		tried := time.Now()
		a := b.Try(ctx, r)
		f := a.Failure
		if f == nil {
			return a, nil
		}
		isInterrupted := ctx.Err() != nil && r.Op.isChange() && isStop(f)
		mayHaveActed = mayHaveActed || f.MayHaveActed || isInterrupted // A change goes on without its client.
		a.Failure = new(*f)
		a.Failure.MayHaveActed = mayHaveActed
		if isInterrupted || f.IsTemporary && IsCutShort(ctx, tried) {
			return a, outageError(ctx, &r, outage, mayHaveActed)
		}
		if !f.IsTemporary {
			return a, finalError(ctx, &r, f, mayHaveActed)
		}
		if pause == firstPause && (r.Op == Call || r.Op == Cancel) { // That try may have waited for the work, which is no outage.
			begun = time.Now()
		}
		if r.Op == Cancel && f.MayHaveActed {
			if ctx.Err() != nil { // A try that ctx has cut short cannot tell who is silent, but an earlier one may.
				f = unanswered
			}
			unanswered = f
		}
		outage = f
		couldActTwice := mayHaveActed && (r.Op == Call || r.Op == RunSchedule)
		if couldActTwice || time.Since(begun) >= MaxOutage || sleep.For(ctx, pause) != nil {
			return a, outageError(ctx, &r, f, mayHaveActed)
		}
	}
}

// isStop reports whether f is a cancel or a deadline.
func isStop(f *Failure) bool { return f.Kind == Canceled || f.Kind == Deadline }

// IsCutShort reports whether ctx has ended the try that began at tried before any server was late. The failure of such a
// try says nothing about the servers. A cancel never does, because the request itself may have caused it.
func IsCutShort(ctx context.Context, tried time.Time) bool {
	return errors.Is(ctx.Err(), context.Canceled) || ctx.Err() != nil && time.Since(tried) < lateAfter
}

// await waits until what r waits for has ended, however long an outage lasts.
func await(ctx context.Context, b Backend, r Request) (Answer, error) {
	r.Poll = pollTime
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		begun := time.Now()
		a, ok := Watch(ctx, b, &r, nil)
		if !ok && ctx.Err() == nil {
			a, ok = b.Try(ctx, r), true
		}
		if ok && a.Failure == nil && !a.IsOpen {
			return a, nil
		}
		if ctx.Err() != nil {
			return Answer{}, context.Cause(ctx)
		}
		if a.Failure != nil && !a.Failure.IsTemporary {
			return a, a.Failure.err(&r)
		}
		if sleep.For(ctx, pause-time.Since(begun)) != nil {
			return Answer{}, context.Cause(ctx)
		}
	}
}

// Watch calls that method of b, if b is a [Watcher] and r a [Wait].
func Watch(ctx context.Context, b Backend, r *Request, quit <-chan struct{}) (_ Answer, ok bool) {
	if w, isWatcher := b.(Watcher); isWatcher && r.Op == Wait {
		return w.Watch(ctx, r, quit)
	}
	return Answer{}, false
}

// finalError returns the error for a failure that is not temporary. mayHaveActed is about the earlier tries.
func finalError(ctx context.Context, r *Request, f *Failure, mayHaveActed bool) error {
	switch {
	case mayHaveActed && r.Op == Queue: // The caller must not take this refusal for proof that there is no run.
		return outageError(ctx, r, f, true)
	case ctx.Err() != nil && isStop(f):
		return context.Cause(ctx)
	case f.Kind == Canceled && r.isChildRun():
		refusal := f.err(r)
		return describe(refusal.Error()+effect(r, false)+hintCleanup, refusal)
	case f.Kind == TooSlow && r.Op == Cancel:
		const text = "the run %v is canceled, but has not ended: a handler in %v has not returned within %s; " +
			"its run keeps its unique text and its group until it returns, or its process ends"
		return describe(fmt.Sprintf(text, r.Run, f.Source, f.Text), f.err(r))
	case f.Kind == TooSlow:
		return errors.Join(context.Cause(ctx), f.err(r))
	case mayHaveActed && r.Op == RemoveSchedule && f.Kind == NotFound: // An earlier try has removed it.
		return nil
	}
	return f.err(r)
}

// outageError returns the error for a request that is given up after the failure f. It says what may have happened. f is
// nil if ctx has ended the request while nothing was wrong with the servers.
func outageError(ctx context.Context, r *Request, f *Failure, mayHaveActed bool) error {
	cause := context.Cause(ctx)
	text, hint := "ctx ended before the request did", ""
	if f != nil {
		text, hint = f.Text, "; try again, or see what is wrong with: tandem check"
	}
	if cause != nil { // A try that ctx has ended names the cause, too.
		text = strings.TrimSuffix(text, ": "+cause.Error())
		if text == cause.Error() {
			text = "no server has answered"
		}
	}
	switch {
	case r.Op == Call && mayHaveActed && cause != nil:
		return cause
	case r.Op == Call && mayHaveActed:
		return describe(text+effect(r, true), &fault.LinkLost{Why: text})
	}
	text += effect(r, mayHaveActed)
	if cause == nil {
		return describe(text+hint, fault.ErrUnreachable)
	}
	if !strings.Contains(text, cause.Error()) {
		text = cause.Error() + ": " + text
	}
	if errors.Is(ctx.Err(), context.Canceled) { // A handler that returns this error is canceled, and has not failed.
		return describe(text, cause)
	}
	return describe(text+hint, fault.ErrUnreachable, cause)
}

// effect returns the end of an error's text, which says what the failed request r may have done. It is empty if r only reads.
func effect(r *Request, mayHaveActed bool) string {
	var none, maybe string
	switch r.Op {
	case Call:
		none, maybe = "; the work has not begun", "; the work may or may not have been done"
	case Queue:
		none, maybe = "; nothing was queued", fmt.Sprintf("; the run %v may exist: Queue with this ID returns it, or queues it", r.Run)
	case Cancel:
		none, maybe = "; the cancel is not stored", "; the cancel may have arrived, but the work is not known to have ended"
	case RunSchedule:
		none, maybe = "; nothing was queued", "; a run may have been queued, which Schedules then shows as LastRun"
	case PutSchedule, PauseSchedule, ResumeSchedule, RemoveSchedule:
		none, maybe = "; the schedule was not changed", "; the schedule may have been changed"
	default:
	}
	if mayHaveActed {
		return maybe
	}
	return none
}
