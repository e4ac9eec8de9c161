package discovery

import "time"

// Timeouts for poor networks (rule 16).
const (
	// A heartbeat is late if it is delayed by more than lateBy. TCP needs longer than that to retransmit a packet
	// twice.
	lateBy = 500 * time.Millisecond
	// lateFor is how long a late heartbeat counts as a sign of a poor network.
	lateFor = time.Minute

	// gracePeriod is how long an instance may be silent on a poor network. A node takes up to 6 seconds to give
	// up a stalled connection, and each failed attempt to reconnect takes 1 to 3 more.
	// Limit (failures): Silence of a node on a poor network: {}. Registrars evict the node; on a good network they do
	// so much sooner.
	gracePeriod = 20 * time.Second
)

// wasLate reports whether a heartbeat of the instance has come late recently.
func (l *liveness) wasLate(now time.Time) bool { return now.Sub(l.lastLate) < lateFor }

// isReconnecting reports whether the instance is suspect because a connection has ended that it may outlive (rule 21).
func (l *liveness) isReconnecting() bool { return l.mayReconnect && l.isSuspect() && l.noResponders }

// inGracePeriod reports whether an instance that does not answer gets more time.
func (c *core) inGracePeriod(now time.Time, inst *instance) bool {
	return now.Before(c.graceEnd(now, inst))
}

// graceEnd returns until when the network (rule 16), a proxy (rule 21) or a broker (rule 23) may be at fault for the
// silence of inst, or zero. An instance that was replaced gets no time, because the restart explains its silence.
func (c *core) graceEnd(now time.Time, inst *instance) time.Time {
	var end time.Time
	switch {
	case inst.replaced, now.Sub(inst.silentSince()) >= gracePeriod:
		return time.Time{}
	case inst.wasLate(now), c.areManyLate(now):
		return inst.silentSince().Add(gracePeriod)
	case inst.mayReconnect: // Its connection may have lasted until just before the next heartbeat.
		end = inst.silentSince().Add(c.beat + nodeLease)
	}
	if c.mayHaveLostBroker(inst) {
		// Thousands of nodes take a while to reconnect, so the rest get more time while some are still returning.
		whileReturning := earlierOf(c.restoredAt.Add(nodeLease/2), inst.silentSince().Add(gracePeriod))
		end = laterOf(end, laterOf(c.pacedDeadline(inst), whileReturning))
	}
	return end
}

// areManyLate reports whether more than 30 % of the live instances had a late heartbeat recently. The threshold
// keeps one slow node from delaying all evictions in a large cluster.
func (c *core) areManyLate(now time.Time) bool {
	late, live := 0, 0
	for _, inst := range c.list {
		if c.hasTombstone(inst.head.Node.UUID) {
			continue
		}
		live++
		if inst.wasLate(now) {
			late++
		}
	}
	return late > live*3/10
}
