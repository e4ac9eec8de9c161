package job

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

const (
	absentPause = 250 * time.Millisecond // Between two searches for a pool that is expected back.
	// maxAbsence ends the wait if registrars do not: they may be gone, or unable to evict a silent node.
	maxAbsence = 2 * time.Minute
)

// A Search finds an actor for one job. It waits for a name that has just gone with its node; see [cluster.Node.Expects].
type Search struct {
	Node *cluster.Node
	Name string
	// Waits is called when the job begins to wait, for a worker or for the name. It may be nil.
	Waits func(cluster.Waiting)

	since  time.Time // When the wait for the name has begun.
	unlist func()    // It is nil unless the job waits for the name.
}

// Spread is like [cluster.Node.Spread]. It never calls do again when that may have begun the work.
func (s *Search) Spread(ctx context.Context, do func(*cluster.Portal) (mayHaveBegun bool, err error)) error {
	defer s.endWait()
	ctx = cluster.OnWaiting(ctx, func(place cluster.Waiting) {
		s.endWait()
		s.notify(place)
	})
	for isLast := false; ; {
		mayHaveBegun := false
		err := s.Node.Spread(ctx, s.Name, func(p *cluster.Portal) (err error) {
			s.endWait()
			mayHaveBegun, err = do(p)
			return err
		})
		if err == nil || mayHaveBegun || ctx.Err() != nil || !suggestsAbsence(err) {
			return err
		}
		if isLast && s.unlist != nil {
			return fmt.Errorf("%w; its node has stopped, and it is not back after %v", err, time.Since(s.since).Round(time.Second))
		}
		isExpected, doubt := s.Node.Expects(ctx, s.Name)
		if s.unlist == nil {
			if !isExpected {
				return cmp.Or(context.Cause(ctx), err)
			}
			s.beginWait(ctx)
		}
		// One more search follows, because a silent node may just have answered again.
		isLast = !isExpected && doubt == nil || time.Since(s.since) >= maxAbsence
		if sleep.For(ctx, absentPause) != nil {
			return fmt.Errorf("wait for %q, whose node has stopped: %w", s.Name, context.Cause(ctx))
		}
	}
}

func (s *Search) beginWait(ctx context.Context) {
	s.since = time.Now()
	s.unlist = s.Node.ListWaiting(ctx, s.Name)
	s.notify(cluster.Waiting{Name: s.Name, Jobs: 1})
}

func (s *Search) endWait() {
	if s.unlist != nil {
		s.unlist()
		s.unlist = nil
	}
}

func (s *Search) notify(place cluster.Waiting) {
	if s.Waits != nil {
		s.Waits(place)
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
