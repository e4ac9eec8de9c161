package discovery

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	// postponeTimeout is the longest that a query is postponed. That is enough for a node to move to another
	// broker, and for a registrar to pull a missing snapshot.
	postponeTimeout = secondRoundDelay + 400*time.Millisecond

	// warmUpTime is how long a registrar needs to hear all connected nodes by roll call.
	warmUpTime = probeTries * probeWait
	// reconnectTime is the further time that nodes need to find the broker, which may have started together with
	// the registrar.
	reconnectTime = 1400 * time.Millisecond

	// maxPostponed limits the postponed queries. Further ones are dropped, and their nodes ask again.
	maxPostponed = 4096
)

// A postponed query waits until it can be answered.
type postponed struct {
	input
	since time.Time // when the query arrived
}

// warmUp restarts the warm-up. The registrar may not have heard all live nodes, so it must not yet answer that an
// actor does not exist.
func (c *core) warmUp(now time.Time) { c.warmAt = now.Add(warmUpTime) }

// rollCall asks all nodes for a heartbeat, at most once per probeWait. The subject is the request.
func (c *core) rollCall(now time.Time) {
	if now.Sub(c.lastRollCall) >= probeWait {
		c.lastRollCall = now
		c.publish(c.subjects.RollCall(), "", &message{Kind: kindPull, Node: c.id, Has: c.hasAdvisories})
	}
}

// isUnsettled reports whether an actor with that name may appear shortly. There are three such cases: this
// registrar may not have heard all nodes or found the other registrars yet, an instance with such an actor may be
// moving to another broker, or a replica is incomplete.
func (c *core) isUnsettled(now time.Time, name string) bool {
	if now.Before(c.warmAt.Add(reconnectTime)) || c.isAlone && now.Sub(c.started) < nodeLease {
		return true
	}
	for s := c.index.names[name]; s != nil; s = s.next {
		inst := s.instance
		// A node that moves to another broker has no subscription for a moment, so its probe is refused.
		mayBeMoving := inst.isSuspect() && inst.noResponders && now.Sub(inst.suspectSince) < postponeTimeout
		if mayBeMoving && !c.hasTombstone(inst.head.Node.UUID) {
			return true
		}
	}
	return c.isCatchingUp(now) || now.Before(c.incompleteUntil)
}

// isCatchingUp reports whether the registry is known to be incomplete. It is if the replica of a live instance is
// behind, or if an instance from the saved state has neither been heard nor restarted. An instance counts for one
// lease at most, so that it cannot block negative answers forever. isCatchingUp also removes the entries of
// c.behind that are resolved.
func (c *core) isCatchingUp(now time.Time) bool {
	misses := false
	for id, l := range c.behind {
		inst, isLate := c.instances[id], now.Sub(l.since) >= nodeLease
		switch {
		// The instance is dead, or its replica has caught up, or it is a saved one that has timed out or whose node
		// has restarted. A late replica that is still behind keeps its entry, or pull would start its lease again.
		case c.hasTombstone(id), inst != nil && !inst.isBehind(), inst == nil && (isLate || len(c.byName[l.name]) > 0):
			delete(c.behind, id)
		case !isLate:
			misses = true
		}
	}
	return misses
}

// handleQuery answers a new query, or postpones it (rule 10).
func (c *core) handleQuery(now time.Time, in input) { c.tryAnswer(now, postponed{in, now}) }

// tryAnswer answers a query or postpones it. Live actors with the name are reported at once. It answers that there
// is no such actor only if the registry is settled (see isUnsettled) and no suspect instance has one. Otherwise the
// answer is answerDoubtful: at once if the registry is settled, and else after postponeTimeout.
func (c *core) tryAnswer(now time.Time, q postponed) {
	m := &message{Kind: kindAnswer, Has: c.isExpected(now, q.Name)}
	// A newer actor may be on a node that has not been heard yet, so the client must not cache the answer as fresh.
	if now.Before(c.warmAt) {
		m.State = answerPartial
	}
	switch live := c.slotsOn(StateUp, q.Name); {
	case len(live) > 0 && q.Diff != nil:
		m.Found, m.Diff = c.diff(live, q.Node, q.Diff)
	case len(live) > 0:
		m.Found = c.newest(live)
	default: // No live actor has the name. Decide whether it is safe to say so.
		isUnsettled := c.isUnsettled(now, q.Name)
		if m.Found = c.newest(c.slotsOn(StateSuspect, q.Name)); isUnsettled || len(m.Found) > 0 {
			if isUnsettled && now.Sub(q.since) < postponeTimeout {
				if len(c.postponed) < maxPostponed {
					c.postponed = append(c.postponed, q)
				}
				return
			}
			m.State = answerDoubtful
		}
	}
	c.publish(q.reply, "", m)
}

// answerPostponed retries all postponed queries. Those that still cannot be answered are postponed again.
func (c *core) answerPostponed(now time.Time) {
	waiting := c.postponed
	c.postponed = nil
	for _, q := range waiting {
		c.tryAnswer(now, q)
	}
}

// A lag records since when the replica of an instance has been incomplete or missing.
type lag struct {
	name  string // name of the node
	since time.Time
}

// markBehind records that the replica of an instance is incomplete or missing, unless that is already known.
func (c *core) markBehind(now time.Time, node identity.NodeID) {
	if _, known := c.behind[node.UUID]; !known {
		c.behind[node.UUID] = lag{node.Name, now}
	}
}
