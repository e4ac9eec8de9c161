package dispatch

import (
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Intervals of maintenance.
const (
	offerEvery    = 250 * time.Millisecond // How often new actors are looked for, while runs could begin.
	maintainEvery = time.Second
	expireEvery   = time.Minute
)

// A maintenance is the state of the periodic work.
type maintenance struct {
	lastRun, lastExpiry time.Time
	isQuick             bool         // The timer fires after offerEvery.
	pauses              []groupPause // The oldest first.
}

// nextMaintenance returns the time until the maintenance timer should fire. The interval is shorter while some run
// could start, so that new actors are told about it quickly. isSooner asks the caller to reset the running timer: the
// short interval just came into force, and the timer has more than that left.
func (s *queueState) nextMaintenance() (_ time.Duration, isSooner bool) {
	wasQuick := s.maintenance.isQuick
	if s.maintenance.isQuick = s.order.IsReady(); s.maintenance.isQuick {
		return offerEvery, !wasQuick && s.round.now.Sub(s.maintenance.lastRun) < maintainEvery-offerEvery
	}
	return maintainEvery, false
}

// maintain does the periodic work. Its timer may fire more often, but maintain acts at most once a second. It checks
// the runs on nodes, and ends the waiting runs that no actor accepts or whose client has been away for too long. Once a
// minute, it also removes expired data.
func (s *queueState) maintain(ctx context.Context) error {
	if s.round.now.Sub(s.maintenance.lastRun) < maintainEvery {
		return nil
	}
	s.maintenance.lastRun = s.round.now
	s.resumeGroups()
	s.checkAssigned()
	s.checkNodes()
	s.watches.expire()
	// Declare runs lost whose nodes have been silent for too long.
	if err := s.loseOverdue(ctx); err != nil {
		return err
	}
	if err := s.schedules.countEnds(ctx); err != nil {
		return err
	}
	// Tell actors again which runs could start. These messages are not acknowledged, and may have been lost.
	s.offers.repeatAll()
	// s.usage counts the bytes of waiting runs, so it must be zero if none waits to start or for its turn in a mass
	// cancel or release (s.bulk). It can drift, because a run with a damaged entry is never subtracted.
	if s.order.Size() == 0 && s.bulk.isEmpty() {
		s.usage = newUsage()
	}
	// Recheck the dependencies of waiting runs.
	s.waits.poll()
	s.offers.codes.save()
	s.offers.checkRefusals(s.endAll)
	s.checkDeployWaits()
	s.cancelUnattended()
	// Drop the failure statistics of nodes that no longer host the actor.
	s.health.Retain(func(actor string, node identity.NodeID) bool {
		return slices.ContainsFunc(s.pools.actorsOf(actor), func(a identity.ActorID) bool { return a.Node == node })
	})
	if s.round.now.Sub(s.maintenance.lastExpiry) >= expireEvery {
		s.maintenance.lastExpiry = s.round.now
		s.parts.expire()
		s.batches.expire()
		s.pools.expire()
		// Markers are stored cancels that forbid new runs.
		s.markers.expire()
		// Save how long nodes have been silent, so that a change of leader does not restart the timeouts.
		s.losses.saveCheckpoint()
	}
	return nil
}
