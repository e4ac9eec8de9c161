package job

import (
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

const (
	absentPause = 250 * time.Millisecond // Between two searches for a pool that is expected back.
	// maxAbsence ends the wait if registrars do not: they may be gone, or the pool may keep coming and going.
	maxAbsence = 2 * time.Minute
)

// AwaitReturn calls search, which offers work to the actors with that name. It does so again while that is refused
// because the name has just gone with its node; see [cluster.Node.Expects]. It calls waits when that wait begins.
func AwaitReturn(ctx context.Context, n *cluster.Node, name string, waits func(), search func() (mayHaveBegun bool, err error)) error {
	var since time.Time // Zero until the wait has begun.
	for {
		mayHaveBegun, err := search()
		if err == nil || mayHaveBegun || ctx.Err() != nil || !suggestsAbsence(err) {
			return err
		}
		isExpected, doubt := n.Expects(ctx, name)
		switch {
		case since.IsZero() && !isExpected:
			return err
		case since.IsZero():
			since = time.Now()
			waits()
		case !isExpected && doubt == nil, time.Since(since) >= maxAbsence:
			if mayHaveBegun, err = search(); err == nil || mayHaveBegun { // A silent node may just have answered again.
				return err
			}
			return fmt.Errorf("%w; its node has stopped, and it is not back after %v", err, time.Since(since).Round(time.Second))
		}
		if sleep.For(ctx, absentPause) != nil {
			return fmt.Errorf("wait for %q, whose node has stopped: %w", name, context.Cause(ctx))
		}
	}
}

// suggestsAbsence reports whether work that has not begun may get err while the node of its actor restarts.
func suggestsAbsence(err error) bool {
	switch Ended(Spec{}, err, false).Code {
	case CodeActorNotFound, CodeDraining, CodeUnreachable, CodeStarting:
		return true
	case CodeCanceled: // That of the pool at which the work has waited.
		return true
	default:
		return false
	}
}

// DescribeWait says why a job waits, for people.
func DescribeWait(w cluster.Waiting) string {
	if w.Workers == 0 && w.Ahead == 0 {
		return "waiting for a worker: none runs just now"
	}
	return fmt.Sprintf("waiting for a worker: %d of %d are busy, jobs ahead: %d", w.Busy, w.Workers, w.Ahead)
}
