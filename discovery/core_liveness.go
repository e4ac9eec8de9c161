package discovery

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
)

// Timeouts and limits of rules 6, 7 and 11 (see doc.go). A registrar usually learns of a dead
// node from the broker, when its connection ends. Missed heartbeats are the fallback.
const (
	// An instance that misses more heartbeats than this is probed.
	missedBeats = 3
	// minProbeInterval is the shortest time between two probes of an instance that answers.
	minProbeInterval = 100 * time.Millisecond
	// inconclusiveRetry is the delay before a probe is repeated whose failure may be this registrar's fault.
	inconclusiveRetry = 600 * time.Millisecond
	// secondRoundDelay is the time from the first failed probe to the one that may evict.
	secondRoundDelay = 600 * time.Millisecond
	// A probe that took longer than maxProbeAge is ignored, because this process must have been paused.
	maxProbeAge = 2 * time.Second
	// lastSeenTTL is how long a registrar trusts another's report that it heard an instance.
	lastSeenTTL = time.Minute
	// reconnectGrace is the extra time that nodes get to reconnect after the bus is back.
	reconnectGrace = 2 * time.Second
	// A registrar whose memberlist health score reaches maxHealth is too overloaded to trust its probes.
	maxHealth = 3
)

// probeBackoff lists the delays between failed probes of a suspect instance. The last one repeats.
var probeBackoff = []time.Duration{500 * time.Millisecond, time.Second, 2 * time.Second, 4 * time.Second}

// A liveness is a registrar's evidence on whether an instance is alive. It is not replicated: each registrar
// relies on its own observations.
type liveness struct {
	since      time.Time // when the instance was first seen, or got its tombstone
	lastHeard  time.Time // last heartbeat or answer; zero if this registrar never heard the instance
	lastLate   time.Time // when a heartbeat last arrived late; zero if none did
	lastSeen   time.Time // when another registrar last heard the instance
	needsProbe bool      // there is evidence of a failure that no probe has settled yet
	refuted    bool      // the instance refuted its tombstone, but has not been heard here since
	replaced   bool      // a newer instance has the same name or its server is gone, and this one has been silent since
	probing    bool      // a probe is in flight
	probedAt   time.Time // when the last probe began
	retryAt    time.Time // earliest time of the next probe

	suspectSince time.Time // when its actors were hidden; zero if they are visible
	noResponders bool      // its probe subject had no subscriber when it fell silent
	reason       string    // why the instance is suspect
	failed       int       // number of consecutive probes without an answer
	presentSince time.Time // since when it fails probes while a broker or the ring sees it, or zero
	absentSince  time.Time // since when it fails probes and neither of them sees it, or zero
	poll         *poll     // the open request to other registrars to confirm the death, or nil

	heldFrom     time.Duration // core.soundTime at suspectSince
	mayReconnect bool          // its connection may end while it lives (rule 21)

	pace           *pace     // from its last heartbeat, or nil (rule 22)
	excusedUntil   time.Time // see silentSince; zero unless it is paced
	reportedSilent time.Time // since when another registrar misses it, or zero
	isReportedLost bool      // a broker or the ring has reported its end, and it has not answered since
	isSeenByBroker bool      // a broker, and not the ring, saw it at its last failed probe
}

// isSuspect reports whether the instance is hidden because it does not answer.
func (l *liveness) isSuspect() bool { return !l.suspectSince.IsZero() }

// hasStalled reports whether the instance is suspect, still had its connection when it fell silent, and was not
// restarted.
func (l *liveness) hasStalled() bool { return l.isSuspect() && !l.noResponders && !l.replaced }

// clearSuspicion discards the results of failed probes, and ends an open poll.
func (l *liveness) clearSuspicion() {
	l.refuted = false
	l.suspectSince = time.Time{}
	l.reason = ""
	l.failed = 0
	l.presentSince = time.Time{}
	l.absentSince = time.Time{}
	l.isSeenByBroker = false
	l.poll = nil
}

// isHeard reports whether this registrar has itself heard inst, and misses at most missedBeats heartbeats.
func (r *registry) isHeard(now time.Time, inst *instance) bool {
	return !inst.lastHeard.IsZero() && now.Sub(inst.silentSince()) <= missedBeats*r.beat
}

// recordAlive records a message from the instance itself, and restores the instance if it was suspect. An evicted
// instance is not restored here: it must refute its tombstone first.
func (r *registry) recordAlive(now time.Time, inst *instance) {
	restored := inst.isSuspect() && !r.hasTombstone(inst.head.Node.UUID)
	// A gap in the heartbeats of a live instance is a sign of a poor network (rule 16), unless a proxy explains it.
	isLate := !inst.lastHeard.IsZero() && now.Sub(inst.silentSince()) > r.beat+lateBy
	if isLate && !inst.isReconnecting() {
		inst.lastLate = now
	}
	// The time of the next turn is unknown now. Any other message leaves it as it is, or a node that freezes after
	// writing to all registrars would be missed by none for a whole cycle.
	if inst.isPaced() && (isLate || inst.isSuspect()) {
		r.excuse(now, inst, inst.pace.Cycle)
	}
	inst.reportedSilent = time.Time{}
	if !inst.needsProbe { // Otherwise the message may be older than the report.
		inst.isReportedLost = false
	}
	inst.lastHeard, inst.replaced = now, false
	inst.clearSuspicion()
	if restored {
		r.restoredAt = now
		r.emit(now, Event{Type: EventNodeRestored, Node: inst.head.Node, Reason: "it answers again", isMinor: true})
	}
}

// evictionBlocked returns why this registrar must not suspect or evict any instance now, or "" if it may. In each
// of these cases, a failed probe could be the registrar's own fault (rule 11).
func (c *core) evictionBlocked(now time.Time) string { return c.evictionBlocker(now).Text }

// evictionBlocker is evictionBlocked as a finding.
func (c *core) evictionBlocker(now time.Time) (f finding.Finding) {
	known, alive := c.registrars.count()
	switch {
	case c.draining:
		f.Text = "draining: others judge"
	case c.busError != "":
		f.Text = "bus down: " + c.busError
	case now.Before(c.pausedUntil):
		f.Text = "bus down: until a moment ago"
	// Five ticks are missing, so this process was paused or its loop was blocked.
	case now.Sub(c.lastTick) > c.beat:
		f.Text = "stopped: it has not looked around lately"
	case now.Before(c.warmAt):
		f.Text = "starting: it may not have heard all nodes yet"
	// Exactly half is enough, so that one of two registrars can go on alone.
	case 2*alive < known:
		f.Code = finding.Isolated
		f.Text = fmt.Sprintf("isolated: it sees %d of %d registrars", alive, known)
	// The health score improves only by probing other members, so it is ignored when there are none.
	case c.health >= maxHealth && alive > 1:
		f.Text = fmt.Sprintf("overloaded: the gossip has a health score of %d", c.health)
	}
	return f
}

// requestProbe makes inst due for a probe. That has no effect if this registrar has never heard inst (rule 7). A
// suspect instance keeps its backoff. For any other, the wait shrinks to minProbeInterval after its last probe.
func (c *core) requestProbe(inst *instance) {
	inst.needsProbe = true
	if soon := inst.probedAt.Add(minProbeInterval); !inst.isSuspect() && inst.retryAt.After(soon) {
		inst.retryAt = soon
	}
}

// pauseProbes suspends probes and evictions because this registrar's own bus is down. The pause lasts until nodes
// have had time to reconnect and send heartbeats.
func (c *core) pauseProbes(now time.Time) {
	c.pausedUntil = now.Add(missedBeats*c.beat + reconnectGrace)
}

// probeDue probes the instances that are due, up to maxProbes at a time. If it reaches that limit, the next call
// resumes at the same position, so that no instance starves.
func (c *core) probeDue(now time.Time) {
	if now.Before(c.pausedUntil) {
		return
	}
	first := c.nextProbe
	for i := range c.list {
		at := (first + i) % len(c.list)
		if c.probes >= maxProbes {
			c.nextProbe = at
			return
		}
		if c.isCongested && c.limitedProbes < maxCongestedProbes {
			c.nextProbe = at + 1
		}
		c.probeIfDue(now, c.list[at])
	}
}

// probeSoon requests a probe of inst, and starts it if it is due. A large cluster leaves all other instances to the
// next tick, because thousands of reports may come at once.
func (c *core) probeSoon(now time.Time, inst *instance) {
	c.requestProbe(inst)
	switch {
	case len(c.list) < largeCluster:
		c.probeDue(now)
	case c.probes < maxProbes && !now.Before(c.pausedUntil):
		c.probeIfDue(now, inst)
	}
}

// probeIfDue probes inst if there is a reason. It does not while a probe or a poll about inst is open, during its
// backoff, and once it is evicted.
func (c *core) probeIfDue(now time.Time, inst *instance) {
	if c.limitedProbes >= maxCongestedProbes && c.isProbeLimited(inst) {
		return
	}
	isDue := !inst.probing && inst.poll == nil && !now.Before(inst.retryAt)
	if isDue && c.isSuspicious(now, inst) && !c.hasTombstone(inst.head.Node.UUID) {
		c.probe(now, inst)
	}
}

// probe starts a probe of inst. Each earlier failure adds a try, because the node may only be slow.
func (c *core) probe(now time.Time, inst *instance) {
	c.probes++
	inst.probing, inst.probedAt = true, now
	tries := min(probeTries+inst.failed, maxProbeTries)
	p := probe{node: inst.head.Node, guestAddr: inst.guestAddr, tries: tries, isLimited: c.isProbeLimited(inst)}
	p.hasFailed = inst.isSuspect() || inst.isReportedLost
	if p.isLimited {
		c.limitedProbes++
	}
	c.addOutput(output{action: actProbe, probe: p})
}

// isProbeLimited reports whether congestion may explain the silence of inst (rule 24).
func (c *core) isProbeLimited(inst *instance) bool {
	isUrgent := inst.isReportedLost || inst.replaced || inst.isSuspect()
	return c.isCongested && !isUrgent
}

// isSuspicious reports whether there is a reason to probe inst.
func (c *core) isSuspicious(now time.Time, inst *instance) bool {
	if inst.isSuspect() {
		return true
	}
	// The instance is known only by gossip. The registrars that hear it probe it, unless none has reported it for
	// lastSeenTTL.
	if inst.lastHeard.IsZero() {
		return now.Sub(laterOf(inst.since, inst.lastSeen)) > lastSeenTTL
	}
	return inst.needsProbe || !c.isHeard(now, inst)
}

// A probe is a request to check whether an instance is alive.
type probe struct {
	node         identity.NodeID
	guestAddr    string // see instance
	tries        int
	isLimited    bool   // it counts toward maxCongestedProbes
	hasFailed    bool   // the instance has failed a probe here or at the asker, or its end was reported
	asker        string // registrar that asked for a vote; empty if the probe is this registrar's own
	round        uint64 // round of the asker's poll
	leaseExpired bool   // the asker has waited out the lease, so only an answer proves life
}

// A probeResult is the outcome of a probe. If answer is nil and dead is false, the probe was inconclusive.
type probeResult struct {
	probe
	answer       *update // the instance's head; nil if it did not answer
	dead         bool    // the probe timed out, or its subject has no subscriber
	noResponders bool    // its subject has no subscriber
	seenBy       string  // source that still sees the instance (a broker or the ring), or ""
	reason       string  // why the probe failed
}

// handleProbeResult applies the result of a probe, or passes it to the registrar that asked for it.
func (c *core) handleProbeResult(now time.Time, res probeResult) {
	c.probes--
	if res.isLimited {
		c.limitedProbes--
	}
	inst := c.instances[res.node.UUID]
	if res.asker != "" {
		c.sendVote(now, res)
		return
	}
	if inst == nil { // The instance left during the probe.
		c.finishEvictions(now, nil, res)
		return
	}
	inst.probing = false
	// The answer carries the instance's head, so it counts as a heartbeat and ends a suspicion.
	if res.answer != nil {
		inst.needsProbe, inst.retryAt = false, now.Add(minProbeInterval)
		if inst.isPaced() && !c.isHeard(now, inst) { // The node may have taken this registrar for dead.
			c.sendOffer(now, inst)
		}
		c.merge(now, *res.answer, true)
	}
	c.finishEvictions(now, inst, res)
	if res.answer != nil || c.hasTombstone(res.node.UUID) { // It is alive, or evicted already.
		return
	}
	switch {
	case !res.dead, inst.lastHeard.After(inst.probedAt), now.Sub(inst.probedAt) > maxProbeAge, c.evictionBlocked(now) != "":
		// The failure proves nothing: it may be this registrar's fault, or the instance has been heard since the
		// probe began.
		inst.retryAt = now.Add(inconclusiveRetry)
	default:
		c.probeFailed(now, inst, res)
	}
}

// probeFailed marks an instance that did not answer as suspect and schedules its next probe. It starts the
// eviction if rules 6, 13, 16 and 21 allow that.
func (c *core) probeFailed(now time.Time, inst *instance, res probeResult) {
	inst.needsProbe, inst.reason = false, res.reason
	inst.isSeenByBroker = res.seenBy == sourceBrokers
	if !inst.isSuspect() {
		inst.suspectSince = now
		inst.noResponders = res.noResponders && !c.hasStalledInProbe(now, inst)
		inst.heldFrom = c.soundTime
		if inst.isPaced() {
			c.suspectPaced(now, inst)
		}
		c.emit(now, Event{Type: EventNodeSuspect, Node: res.node, Reason: res.reason, isMinor: true})
	}
	// The cases at the end of this function may move the next probe.
	inst.retryAt = now.Add(probeBackoff[min(inst.failed, len(probeBackoff)-1)])
	inst.failed++
	// An instance that a broker or the ring still sees may only be paused, so it gets a lease.
	if res.seenBy != "" {
		inst.absentSince = time.Time{}
		if inst.presentSince.IsZero() {
			inst.presentSince = now
		}
		inst.reason = fmt.Sprintf("%s, but %s sees it", res.reason, res.seenBy)
		if end := c.leaseEnd(inst, res.seenBy); now.Before(end) {
			if inst.isPaced() {
				inst.finishProbeAt(now, end)
			}
			return
		}
	} else {
		inst.presentSince = time.Time{}
		if inst.absentSince.IsZero() {
			inst.absentSince = now
		}
	}
	if inst.refuted && now.Sub(inst.lastSeen) < lastSeenTTL { // Other registrars hear it, so keep it.
		return
	}
	// No vote could evict it yet, and each would cost two more probes and several passes over all instances.
	if len(c.list) >= largeCluster && c.massFailure && !c.hasWaited(inst) {
		return
	}
	switch {
	// Wait for the second round, so that a connection that was reset has time to return.
	case res.seenBy == "" && now.Sub(inst.absentSince) < secondRoundDelay:
		inst.retryAt = inst.absentSince.Add(secondRoundDelay)
	case c.mayBePaused(now, inst):
		inst.retryAt = earlierOf(inst.retryAt, c.pacedDeadline(inst))
	case c.inGracePeriod(now, inst):
		// Probe when the grace period ends, so that the backoff does not delay the eviction further.
		if end := c.graceEnd(now, inst); end.Before(inst.retryAt) {
			inst.retryAt = end
		}
	case c.registrars.needsConfirmation():
		c.startPoll(now, inst)
	default:
		c.evictIfAllowed(now, inst)
	}
}

// evictIfAllowed evicts inst, unless evictions are blocked or a mass failure holds it back. In those cases inst
// stays suspect, and its next failed probe tries again.
func (c *core) evictIfAllowed(now time.Time, inst *instance) {
	if c.evictionBlocked(now) == "" && !c.isHeldBack(now, inst) {
		c.evictInstance(now, inst, inst.reason, "")
	}
}

// evictInstance writes a tombstone for inst and gossips it. by names who ordered the eviction; if it is empty, that
// is this registrar.
func (c *core) evictInstance(now time.Time, inst *instance, reason, by string) {
	ts := tombstone{
		Node: inst.head.Node, Inc: inst.head.Inc, Reason: clip(reason), By: clipName(cmp.Or(by, c.name)), At: now.UnixNano(),
	}
	if c.addTombstone(now, ts) {
		c.gossipTombstone(ts)
	}
}
