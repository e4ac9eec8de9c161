package discovery

import (
	"fmt"
	"time"
)

// Limits of a mass failure (rule 12).
const (
	// An instance that misses more heartbeats than this counts toward a mass failure.
	massFailureBeats = 2
	// massFailureWindow is how long an eviction counts toward a mass failure.
	massFailureWindow = 10 * time.Second
	// Up to massFailureMin instances may always be evicted together, however small the cluster.
	massFailureMin = 3

	// massFailureHold is how long a mass failure delays the eviction of one instance.
	// Limit (failures): Delay of a node's eviction when many nodes fail at once: {}. Registrars evict the node.
	massFailureHold = time.Minute
)

// isHeldBack reports whether a mass failure delays the eviction of inst, which may be nil. Each instance has its own
// deadline, so further failures neither extend it nor get less time themselves.
func (c *core) isHeldBack(now time.Time, inst *instance) bool {
	return !c.hasWaited(inst) && c.isMassFailure(now)
}

// hasWaited reports whether inst, which may be nil, has been suspect for as long as a mass failure delays its eviction.
func (c *core) hasWaited(inst *instance) bool {
	return inst != nil && inst.isSuspect() && c.soundTime-inst.heldFrom >= massFailureHold
}

// countSoundTime adds the time since the last tick to c.soundTime, unless the registrar's own view may have been wrong.
// The count stops and does not restart, so a registrar that stalls now and then still comes to an end.
func (c *core) countSoundTime(now time.Time) {
	if c.evictionBlocked(now) == "" {
		c.soundTime += now.Sub(c.lastTick)
	}
}

// massFailureReason returns the text of Status.Degraded during a mass failure. live includes the failing nodes.
func massFailureReason(failing, live int) string {
	return fmt.Sprintf("mass failure: %d of %d nodes do not answer, so their eviction waits for a minute", failing, live)
}

// isMassFailure reports whether more instances are failing than may be evicted together (rule 12). It stores the
// result and the counts in c.
//
// A mass failure ends when enough instances answer again or are evicted. It does not wait for all of them, because
// one node that really died would then delay all other evictions. Instances that were restarted do not count.
func (c *core) isMassFailure(now time.Time) bool {
	c.live, c.failing = 0, 0
	c.hasPaced = false
	suspects, late := 0, 0
	recently := now.Add(-massFailureWindow)
	for _, inst := range c.list {
		// An instance is failing if it was evicted recently, is suspect, or is about to be probed.
		switch {
		case inst.replaced:
			continue
		case c.hasTombstone(inst.head.Node.UUID):
			if now.Sub(inst.since) > massFailureWindow {
				continue
			}
			c.failing++
		case inst.isSuspect():
			suspects++
			c.failing++
		case !inst.lastHeard.IsZero() && (inst.needsProbe || now.Sub(inst.silentSince()) > massFailureBeats*c.beat):
			c.failing++
		}
		c.live++
		c.hasPaced = c.hasPaced || inst.isPaced()
		if inst.lastLate.After(recently) {
			late++
		}
	}
	c.isCongested = c.live >= largeCluster && late > c.live/10
	if c.failing > massFailureMin {
		c.severalFailedAt = now
	}
	// Without a suspect there is no eviction to hold back, so recent evictions alone are no mass failure.
	c.massFailure = suspects > 0 && c.failing > max(massFailureMin, c.live*3/10)
	return c.massFailure
}
