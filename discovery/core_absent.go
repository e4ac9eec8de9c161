package discovery

import (
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// absenceTime is how long a name that has gone with its node is expected back.
	absenceTime = time.Minute
	// maxAbsent is how many such names a registrar remembers. Further ones count as unknown.
	maxAbsent = 1 << 14

	// reasonUnlisted is why an actor has ended that a snapshot lacks.
	reasonUnlisted = "not in its node's log any more"
	// reasonStopping is why nodes cancel their actors when they close without a drain.
	reasonStopping = "the node is stopping"
)

// mayReturn reports whether a node may start the actor again after a restart. Entities are started by calls.
func (s *slot) mayReturn() bool { return !strings.HasPrefix(s.name, "entity:") }

// endsWithNode reports whether an actor of inst that was deregistered for why has ended because its node stops.
// Otherwise it has ended by itself, or was canceled or removed. A snapshot does not say which, and counts as a stop.
func (inst *instance) endsWithNode(why Why) bool {
	if why.Canceller != "" {
		return why.Reason == reasonStopping
	}
	return inst.head.Draining || why.Reason == reasonUnlisted
}

// noteEnd records whether the name of an actor that has ended is expected back (rule 20).
func (r *registry) noteEnd(now time.Time, s *slot, withNode bool) {
	if !s.mayReturn() {
		return
	}
	switch {
	case !withNode:
		delete(r.absent, s.name)
	case len(r.absent) < maxAbsent:
		r.absent[s.name] = now.Add(absenceTime)
	}
}

// noteLoss records which names are expected back after their instance has left or was evicted.
func (r *registry) noteLoss(now time.Time, inst *instance) {
	var lost []*slot
	for _, s := range inst.log.slots {
		if s.mayReturn() {
			lost = append(lost, s)
		}
	}
	if len(lost) > maxAbsent { // They would block the loop, and leave no room for others.
		return
	}
	slices.SortFunc(lost, compareSlots) // At the limit, the order decides.
	for _, s := range lost {
		r.noteEnd(now, s, true)
	}
}

// isExpected reports whether an actor of that name has just gone with its node, or is on a suspect one.
func (r *registry) isExpected(now time.Time, name string) bool {
	return now.Before(r.absent[name]) || slices.ContainsFunc(r.slotsOn(StateSuspect, name), (*slot).mayReturn)
}

// sweepAbsent forgets the names that are no longer expected.
func (r *registry) sweepAbsent(now time.Time) {
	maps.DeleteFunc(r.absent, func(_ string, until time.Time) bool { return !now.Before(until) })
}
