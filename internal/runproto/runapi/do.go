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
)

// Do has b carry out r, and returns the last answer and its error. It tries again after a temporary failure, unless
// work could then be done twice. The MayHaveActed of the failure covers all tries.
func Do(ctx context.Context, b Backend, r Request) (Answer, error) {
	if ctx.Err() != nil {
		return Answer{}, context.Cause(ctx)
	}
	if r.Op == Wait || r.Op == WaitTree {
		return await(ctx, b, r)
	}
	begun, mayHaveActed := time.Now(), false
	unanswered := &Failure{Text: "the job still cleans up, or the server does not answer"}
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		a := b.Try(ctx, r)
		f := a.Failure
		if f == nil {
			return a, nil
		}
		isInterrupted := ctx.Err() != nil && (f.Kind == Canceled || f.Kind == Deadline)
		mayHaveActed = mayHaveActed || f.MayHaveActed
		if isInterrupted && r.Op == Queue { // The start of a run goes on without its client.
			mayHaveActed = true
		}
		a.Failure = new(*f)
		a.Failure.MayHaveActed = mayHaveActed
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
		couldActTwice := mayHaveActed && (r.Op == Call || r.Op == RunSchedule)
		if couldActTwice || time.Since(begun) >= MaxOutage || sleep.For(ctx, pause) != nil {
			return a, outageError(ctx, &r, f, mayHaveActed)
		}
	}
}

// await polls until what r waits for has ended, however long an outage lasts.
func await(ctx context.Context, b Backend, r Request) (Answer, error) {
	r.Poll = pollTime
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		begun := time.Now()
		a := b.Try(ctx, r)
		if a.Failure == nil && !a.IsOpen {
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

// finalError returns the error for a failure that is not temporary. mayHaveActed is about the earlier tries.
func finalError(ctx context.Context, r *Request, f *Failure, mayHaveActed bool) error {
	switch {
	case mayHaveActed && r.Op == Queue: // The caller must not take this refusal for proof that there is no run.
		return outageError(ctx, r, f, true)
	case ctx.Err() != nil && (f.Kind == Canceled || f.Kind == Deadline):
		return context.Cause(ctx)
	case f.Kind == TooSlow:
		return errors.Join(context.Cause(ctx), f.err(r))
	case mayHaveActed && r.Op == RemoveSchedule && f.Kind == NotFound: // An earlier try has removed it.
		return nil
	}
	return f.err(r)
}

// outageError returns the error for a request that is given up after the failure f. It says what may have happened.
func outageError(ctx context.Context, r *Request, f *Failure, mayHaveActed bool) error {
	cause, text := context.Cause(ctx), f.Text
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
		return describe(text+"; the work may or may not have been done", &fault.LinkLost{Why: text})
	case r.Op == Call:
		text += "; the work has not begun"
	case r.Op == Queue && mayHaveActed:
		text += fmt.Sprintf("; the run %v may exist: Queue with this ID returns it, or queues it", r.Run)
	case r.Op == Queue:
		text += "; nothing was queued"
	case r.Op == Cancel && mayHaveActed:
		text += "; the cancel may have arrived, but the work is not known to have ended"
	case r.Op == Cancel:
		text += "; the cancel is not stored"
	case r.Op == RunSchedule && mayHaveActed:
		text += "; a run may have been queued, which Schedules then shows as LastRun"
	}
	const hint = "; try again, or see what is wrong with: tandem check"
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
