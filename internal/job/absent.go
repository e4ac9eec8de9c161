package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

const (
	// Limit (pools): Wait for a pool, an app or an actor whose last node has stopped or died: {}. Jobs then fail with
	// `actor-not-found`.
	maxAbsence = time.Minute
	// The pause between two searches grows with the wait, because each search of each job asks the registrars.
	minAbsentPause = 250 * time.Millisecond
	maxAbsentPause = 2 * time.Second
)

// A Search finds an actor for one job. It waits for a name that has just gone with its node; see
// the node's Expects.
type Search struct {
	Node *cluster.Node
	Name string
	// Waits is called when the job begins to wait, for a worker or for the name. It may be nil.
	Waits func(work.Waiting)

	since  time.Time // When the wait for the name has begun.
	unlist func()    // It is nil unless the job waits for the name.

	wasBack bool // isBack has returned true.
}

// Spread calls do with an actor named s.Name that has a free worker. If the actor is absent because its node has just
// stopped, Spread retries for up to maxAbsence, so that jobs survive a restart. It never retries once do may have
// started the work.
func (s *Search) Spread(ctx context.Context, do func(*cluster.Portal) (mayHaveBegun bool, err error)) error {
	// From beginWait to endWait, the node lists the job as waiting for an absent actor.
	defer s.endWait()
	// A job that waits for a worker has found its actor, so the wait for the name is over.
	ctx = work.OnWaiting(ctx, func(position work.Waiting) {
		s.endWait()
		s.notify(position)
	})
	for {
		mayHaveBegun := false
		err := s.Node.Spread(ctx, s.Name, func(p *cluster.Portal) (err error) {
			s.endWait()
			mayHaveBegun, err = do(p)
			return err
		})
		if err == nil || mayHaveBegun {
			return err
		}
		// The job has ended before it could ask whether the name is expected, so "not found" would be a guess.
		if ctx.Err() != nil && errors.Is(err, cluster.ErrNotFound) {
			return context.Cause(ctx)
		}
		if ctx.Err() != nil || !suggestsAbsence(err) {
			return err
		}
		// Ask the registrars whether the actor went away recently. A registrar that restarts forgets that, so ask only
		// before the wait begins, while unlist is still nil.
		if s.unlist == nil {
			// If no registrar answers, the job fails with the original error.
			isExpected, unasked := s.Node.Internal(door.Key{}).Expects(ctx, s.Name)
			if !isExpected && unasked == nil && s.isBack(ctx, err) {
				continue
			}
			if !isExpected {
				return cmp.Or(context.Cause(ctx), err)
			}
			s.beginWait(ctx)
		}
		waited := time.Since(s.since)
		if waited >= maxAbsence {
			return fmt.Errorf("%w; its node has stopped, and it is not back after %v", err, waited.Round(time.Second))
		}
		// The pause grows with the wait, because each search loads the registrars.
		if sleep.For(ctx, min(minAbsentPause+waited/8, maxAbsentPause)) != nil {
			return fmt.Errorf("wait for %q, whose node has stopped: %w", s.Name, context.Cause(ctx))
		}
	}
}

// isBack reports whether the search failed with err because the actor's node was away, and that node answers again. The
// registrars no longer expect such a name. It is true only once, so that a lasting error ends the job.
func (s *Search) isBack(ctx context.Context, err error) bool {
	if s.wasBack || !errors.Is(err, cluster.ErrUnreachable) {
		return false
	}
	_, err = s.Node.Find(ctx, s.Name)
	s.wasBack = err == nil
	return s.wasBack
}

// beginWait lists the job as one that waits for the name, and tells Waits.
func (s *Search) beginWait(ctx context.Context) {
	s.since = time.Now()
	s.unlist = s.Node.Internal(door.Key{}).ListWaiting(ctx, s.Name)
	s.notify(work.Waiting{Name: s.Name, Jobs: 1})
}

// endWait stops listing the job as waiting for an absent actor. unlist is nil if the job is not listed.
func (s *Search) endWait() {
	if s.unlist != nil {
		s.unlist()
		s.unlist = nil
	}
}

func (s *Search) notify(position work.Waiting) {
	if s.Waits != nil {
		s.Waits(position)
	}
}

// suggestsAbsence reports whether work that has not begun may get err while the node of its actor restarts.
func suggestsAbsence(err error) bool {
	// Ended only serves to classify err, for work that has not begun.
	switch Ended(Spec{}, err, false).Code {
	case CodeActorNotFound, CodeDraining, CodeUnreachable, CodeStarting:
		return true
	// A pool that stops cancels the work that waits there.
	case CodeCanceled:
		return true
	default:
		return false
	}
}

// DescribeWait says why a job waits, for people.
func DescribeWait(w work.Waiting) string {
	if w.Workers == 0 && w.Ahead == 0 {
		return "waiting for a worker: none runs just now, or their machines are cordoned"
	}
	return fmt.Sprintf("waiting for a worker: %d of %d are busy, jobs ahead: %d", w.Busy, w.Workers, w.Ahead)
}
