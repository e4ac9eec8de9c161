package discovery

import (
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// countTime is how long after its start a registrar may know too few instances to judge the size of the cluster.
const countTime = time.Minute

// A rotation is a registrar's view of which registrars take turns to get heartbeats (rule 22).
type rotation struct {
	takesTurns map[string]bool // what other registrars have said of themselves, by id
	members    []identity.UUID // the live registrars that take turns; offers share the slice
	sum        uint64          // their hash
	isRefused  bool            // a live registrar needs every heartbeat
	isUnknown  bool            // a registrar has not said yet whether it does
}

// updateRotation derives the rotation from the registrars that are alive.
func (c *core) updateRotation() {
	r := rotation{takesTurns: c.rotation.takesTurns, members: []identity.UUID{c.id}, isRefused: !c.hasAdvisories, isUnknown: c.isAlone}
	var alive []string
	for _, k := range c.registrars.others {
		if !k.alive || k.left {
			continue
		}
		id := k.ID.String()
		alive = append(alive, id)
		switch takesTurns, isKnown := r.takesTurns[id]; {
		case !isKnown:
			r.isUnknown = true
		case takesTurns && len(r.members) < maxTurns:
			r.members = append(r.members, k.ID)
		default:
			r.isRefused = true
		}
	}
	// A registrar may speak before gossip reports it, so entries are removed only when there are many.
	if len(r.takesTurns) > maxRegistrars {
		maps.DeleteFunc(r.takesTurns, func(id string, _ bool) bool { return !slices.Contains(alive, id) })
	}
	r.sum = hashRegistrars(r.members)
	c.rotation = r
}

// strideFor returns the stride for a node that now has the current one. It rises by one for every nodesPerStride
// instances, and falls only at half of that size, so that registrars with slightly different counts agree.
func (c *core) strideFor(now time.Time, current uint8) uint8 {
	if c.rotation.isRefused || current == 0 && c.rotation.isUnknown {
		return 0
	}
	stride := max(int(current), c.live/c.nodesPerStride)
	if now.Sub(c.started) >= countTime {
		stride = min(stride, 2*c.live/c.nodesPerStride)
	}
	return uint8(min(stride, maxStride))
}

// handlePace records when the next heartbeat of inst is due, and makes an offer if the node should change its pace.
// p is from a heartbeat that has just arrived, and may be nil.
func (c *core) handlePace(now time.Time, inst *instance, p *pace) {
	isFirst := inst.pace == nil
	inst.pace = p
	switch {
	case !inst.isPaced():
		inst.excusedUntil = time.Time{}
	case p.isTurn():
		c.excuse(now, inst, p.Next)
	case inst.excusedUntil.IsZero():
		c.excuse(now, inst, p.Cycle)
	}
	if p == nil {
		return
	}
	// Nodes start unpaced, so this one has been up for a while without being heard here. Others may follow.
	if isFirst && inst.isPaced() {
		c.incompleteUntil = now.Add(2 * c.beat)
		if !p.isTurn() && now.Sub(c.lastRollCall) > nodeLease { // They may not know this registrar.
			c.rollCall(now)
		}
	}
	if stride := c.strideFor(now, p.Stride); stride != p.Stride || stride > 0 && p.Sum != c.rotation.sum {
		c.sendOffer(now, inst)
	}
}

// sendOffer tells inst, which must have a pace, how this registrar wants its heartbeats.
func (c *core) sendOffer(now time.Time, inst *instance) {
	o := &offer{Stride: c.strideFor(now, inst.pace.Stride), Registrars: c.rotation.members}
	c.publish(c.subjects.Ack(inst.head.Node.UUID), "", &message{Kind: kindOffer, Offer: o})
}

// excuse records that the next heartbeat of inst is due in that many beats.
func (r *registry) excuse(now time.Time, inst *instance, beats uint8) {
	inst.excusedUntil = now.Add(time.Duration(beats-1) * r.beat)
}

// isPaced reports whether the instance sends its heartbeats to the registrars in turn.
func (l *liveness) isPaced() bool { return l.pace != nil && l.pace.Cycle > 0 }

// silentSince returns the time from which the silence of the instance counts: one beat before its next heartbeat is
// due. Between the turns of a paced instance, that is in the future.
func (l *liveness) silentSince() time.Time { return laterOf(l.lastHeard, l.excusedUntil) }

// pacedDeadline returns when the vote on a silent instance of a paced cluster must begin, so that it ends within
// nodeLease of the node's last heartbeat to any registrar. A registrar that has noticed the silence late still probes
// for about half of that time.
func (r *registry) pacedDeadline(inst *instance) time.Time {
	lastBeat := inst.silentSince()
	if inst.isPaced() && !inst.mayReconnect { // Otherwise the node skips no beat.
		lastBeat = laterOf(inst.lastHeard, lastBeat.Add(r.beat-time.Duration(inst.pace.Stride)*r.beat))
	}
	return laterOf(lastBeat, inst.suspectSince.Add(-nodeLease/2)).Add(nodeLease - pollTimeout)
}

// mayBePaused reports whether a paced instance has stalled and still has time to resume. A broker may drop it after a
// pause of only 4 seconds, which must not be enough for an eviction.
func (r *registry) mayBePaused(now time.Time, inst *instance) bool {
	return inst.isPaced() && inst.hasStalled() && now.Before(r.pacedDeadline(inst))
}

// hasStalledInProbe reports whether the probe that ends now confirms a stall that another registrar has reported:
// heartbeats were missing before it began, and its first try timed out. A later try may still have been refused.
func (r *registry) hasStalledInProbe(now time.Time, inst *instance) bool {
	wasSilent := !inst.reportedSilent.IsZero() && inst.probedAt.Sub(inst.reportedSilent) > missedBeats*r.beat
	return wasSilent && now.Sub(inst.probedAt) >= probeWait
}

// leaseEnd returns until when inst may fail its probes while a source sees it. A node that answers in the ring is not
// frozen, so pacing does not change its lease.
func (r *registry) leaseEnd(inst *instance, seenBy string) time.Time {
	if inst.isPaced() && seenBy == sourceBrokers {
		return r.pacedDeadline(inst)
	}
	return inst.presentSince.Add(nodeLease)
}

// finishProbeAt moves the next probe, if necessary, so that one times out at end.
func (l *liveness) finishProbeAt(now, end time.Time) {
	const longest = maxProbeTries * probeWait
	switch start := end.Add(-longest); {
	case !now.Before(start): // That probe has failed without a timeout.
		l.retryAt = end
	case l.retryAt.Add(longest + probeWait).After(start): // There is no time for another before it.
		l.retryAt = start
	}
}

// suspectPaced handles a paced instance that has just become suspect. Its silence counts from now at the latest. The
// other registrars are told, because their turns may be seconds away.
func (c *core) suspectPaced(now time.Time, inst *instance) {
	inst.excusedUntil = earlierOf(inst.excusedUntil, now)
	switch {
	case !inst.reportedSilent.IsZero():
		inst.excusedUntil = earlierOf(inst.excusedUntil, inst.reportedSilent)
	case len(c.newSuspects) < stateHeads:
		c.newSuspects = append(c.newSuspects, sighting{Head: inst.replicaHead(), Silent: now.Sub(inst.silentSince())})
	}
}

// sendSuspects tells the other registrars of the new suspects. If that is lost, each notices at its own turn.
func (c *core) sendSuspects() {
	for _, k := range c.registrars.others {
		if k.alive && len(c.newSuspects) > 0 {
			c.send(k.ID.String(), &message{Kind: kindSuspects, Heads: c.newSuspects})
		}
	}
	c.newSuspects = nil
}

// handleSuspects probes the instances that another registrar suspects. That registrar may be cut off, so its report
// counts only if the probe fails, too.
func (c *core) handleSuspects(now time.Time, suspects []sighting) {
	for _, v := range suspects {
		if inst := c.instances[v.Head.Node.UUID]; inst != nil && !inst.isSuspect() {
			inst.reportedSilent = now.Add(-max(0, v.Silent))
			c.requestProbe(inst)
		}
	}
	c.probeDue(now)
}

// mayHaveLostBroker reports whether an instance has vanished from the brokers together with several others, and without
// a report of its end (rule 23). A registrar notices paced instances one by one, and so cannot tell in time that they are
// a mass failure. The unpaced instances among them lose that protection too.
func (c *core) mayHaveLostBroker(inst *instance) bool {
	hasVanished := !inst.isReportedLost && !inst.isSeenByBroker
	return c.hasPaced && hasVanished && c.severalFailedAt.After(inst.lastHeard)
}
