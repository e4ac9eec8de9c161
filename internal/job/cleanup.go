package job

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// MaxCleanup is how long a caller waits for the end of a job that it has canceled. The job's node gives
// up much earlier, unless the job's pool has a long ladder.
const MaxCleanup = time.Hour

// WaitForCleanup returns a portal whose callers follow a canceled job to its end, and get its last output.
func WaitForCleanup(p *cluster.Portal) *cluster.Portal {
	return p.WithCancelGrace(MaxCleanup).WithLateMessages()
}

// Open opens the endpoint t of p, as [cluster.Task.Open] does, but after a cancel it waits for the endpoint to clean
// up. When ctx is done, the endpoint is canceled at once, even if body is busy.
//
// body should read with its second context, reading, which outlasts a cancel or a failure. It then gets all
// output before the error.
func Open[Arg, First, Down, Up, Ret any](
	ctx context.Context, p *cluster.Portal, t cluster.Task[Arg, First, Down, Up, Ret], arg Arg,
	body func(ctx, reading context.Context, s *cluster.Parent[Down, Up, Ret], first First) error,
) (Ret, error) {
	return t.Open(ctx, WaitForCleanup(p), arg, func(scope context.Context, s *cluster.Parent[Down, Up, Ret], first First) error {
		reading, stop := context.WithCancelCause(context.WithoutCancel(scope))
		defer stop(nil)
		// When ctx ends, the task is canceled, and body may go on reading for up to MaxCleanup.
		defer context.AfterFunc(ctx, func() {
			s.Cancel(scope, context.Cause(ctx))
			select {
			case <-time.After(MaxCleanup):
				stop(context.Cause(ctx))
			case <-reading.Done():
			}
		})()
		err := body(scope, reading, s, first)
		state := s.State()
		// The caller's cancel counts only if it came before the result, and before anybody else's cancel.
		isCanceledByCaller := ctx.Err() != nil && endsByOwnCancel(state)
		// t.Open treats a cancel through s as a success, so the cause is returned explicitly. An unrelated error of
		// body takes precedence.
		if isCanceledByCaller && (err == nil || errors.Is(err, state.Failure)) {
			return context.Cause(ctx)
		}
		return err
	})
}

// endsByOwnCancel reports whether the opener's cancel came before a result, and before any other cancel.
func endsByOwnCancel(s cluster.State) bool {
	_, isCanceled := s.Failure.(*cluster.Canceled) //nolint:errorlint // A wrapped one is a failure.
	isCanceledByOther := isCanceled && !s.CancelAcked
	return s.CancelCalled && !s.Returned && !isCanceledByOther
}

// stackOf returns the stack trace that a remote call or task reported when it was canceled, or "". s is the final state
// of that call or task.
func stackOf(s cluster.State) string {
	if c, ok := s.Failure.(*cluster.Canceled); ok { //nolint:errorlint // A wrapped Canceled belongs to other work.
		return c.Stack
	}
	return ""
}
