package discovery

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// handle dispatches a message from a node or, through handleGossip, from another registrar.
func (c *core) handle(now time.Time, in input) {
	if in.via != "" {
		c.handleGossip(now, in)
		return
	}
	switch in.Kind {
	case kindUpdate, kindLeave:
		if !c.mayWrite(in) {
			c.malformed++
			return
		}
		if in.Kind == kindLeave {
			c.handleLeave(now, in)
		} else {
			c.handleUpdate(now, in)
		}
	case kindEvidence:
		if inst := c.instances[in.Node]; inst != nil {
			c.handleEvidence(now, inst, in)
		}
	case kindQuery:
		// A draining registrar leaves queries to the others, which the node reaches when it asks again.
		if !c.draining {
			c.handleQuery(now, in)
		}
	case kindAck, kindProbe, kindAlive, kindAnswer, kindName, kindNode,
		kindPull, kindTombstone, kindState, kindVoteRequest, kindVote, kindBye,
		kindOffer, kindSuspects, kindIncompatible:
		// These kinds are meant for nodes, or are valid only in gossip.
	}
}

// mayWrite reports whether a message about a log comes from the instance that owns the log. The subject proves
// that: only the instance may publish on its log subject and, for snapshots and turns, on its inbox subject.
func (c *core) mayWrite(in input) bool {
	node := in.Update.Head.Node.UUID
	isForOne := in.Kind == kindUpdate && (in.Update.Parts > 0 || in.Pace.isTurn())
	return isNodeSubject(in.subject, c.logPrefix, node) || isForOne && isNodeSubject(in.subject, c.inboxPrefix, node)
}

// handleGossip dispatches a message from another registrar.
func (c *core) handleGossip(now time.Time, in input) {
	switch in.Kind {
	case kindUpdate:
		c.handleUpdate(now, in)
	case kindPull:
		c.handlePull(now, in)
	case kindSuspects:
		c.handleSuspects(now, in.Heads)
	case kindTombstone, kindState:
		if in.Kind == kindState {
			c.rotation.takesTurns[in.via] = in.Has
		}
		for _, v := range in.Heads {
			c.handleSighting(now, v, in.via)
		}
		for _, ts := range in.Tombstones {
			c.handleTombstone(now, ts, in.via)
		}
	case kindVoteRequest:
		c.handleVoteRequest(now, in)
	case kindVote:
		c.handleVote(now, in)
	case kindBye:
		if in.Node.String() == in.via { // A registrar may announce only its own shutdown.
			c.registrars.leave(in.Node)
		}
	// These kinds pass between nodes and registrars, and are not valid in gossip.
	case kindLeave, kindEvidence, kindQuery, kindAck, kindProbe, kindAlive,
		kindAnswer, kindName, kindNode, kindOffer, kindIncompatible:
	}
}

// handleUpdate merges a heartbeat, operations or a part of a snapshot, from a node or another registrar. It
// acknowledges only a complete replica, and pulls a snapshot otherwise. If the instance has a tombstone that the
// update has not refuted, the sender gets that instead.
func (c *core) handleUpdate(now time.Time, in input) {
	heard := in.via == ""
	inst := c.merge(now, *in.Update, heard)
	if ts, isDead := c.tombstones[in.Update.Head.Node.UUID]; isDead {
		c.sendTombstone(ts, in.via)
		return
	}
	if inst == nil { // The head was rejected; see observe.
		return
	}
	if !heard {
		inst.source = in.via // That registrar has this head, so it can supply a snapshot.
	} else if in.GuestAddr != "" {
		inst.guestAddr = in.GuestAddr
	}
	if heard && in.Update.Parts == 0 { // Snapshots do not say it.
		inst.mayReconnect = in.MayReconnect
		if len(in.Update.Ops) == 0 {
			c.handlePace(now, inst, in.Pace)
		}
	}
	if in.Pace.isTurn() { // Its reply subject is only for the broker.
		in.reply = ""
	}
	if heard && inst.isLarge() && inst.hasApplied(in.Update) {
		inst.pulledAt = now // Gossip often overtakes the operations of a busy node, which cost far less than a snapshot.
	}
	if inst.isBehind() {
		c.pull(now, inst)
	} else if in.reply != "" {
		c.ack(in.reply, inst.replicaHead())
	}
	c.gossipHead(now, inst)
}

// ack tells a node how much of its log this registrar has. It includes the number of live registrars, because the
// node waits for an acknowledgment from each.
func (c *core) ack(reply string, h head) {
	_, alive := c.registrars.count()
	c.publish(reply, "", &message{Kind: kindAck, Node: c.id, Update: &update{Head: h}, State: uint8(min(alive, maxAckers))})
}

// headGossipInterval is the shortest time between two broadcasts of one instance's head.
const headGossipInterval = 100 * time.Millisecond

// gossipHead broadcasts the head of inst's replica if it has changed. Within headGossipInterval of the last
// broadcast, it leaves that to a later tick.
func (c *core) gossipHead(now time.Time, inst *instance) {
	v := inst.replicaHead()
	// A diverged replica has a wrong hash, which must not spread to other registrars.
	if v == inst.gossiped || inst.diverged {
		return
	}
	if now.Sub(inst.gossipedAt) < headGossipInterval {
		if !inst.gossipPending {
			inst.gossipPending = true
			c.pendingHeads = append(c.pendingHeads, inst)
		}
		return
	}
	inst.gossiped, inst.gossipedAt = v, now
	c.broadcast("h/", v.Node, &message{Kind: kindUpdate, Update: &update{Head: v}})
}

// gossipPendingHeads broadcasts the heads that gossipHead postponed. It skips instances that have been forgotten
// meanwhile. A head that is still too early is postponed again.
func (c *core) gossipPendingHeads(now time.Time) {
	late := c.pendingHeads
	c.pendingHeads = nil
	for _, inst := range late {
		inst.gossipPending = false
		if c.instances[inst.head.Node.UUID] == inst {
			c.gossipHead(now, inst)
		}
	}
}

// handleLeave handles an instance's announcement that it shuts down. The tombstone cannot be refuted. A repeated
// leave is acknowledged too, because the first acknowledgment may have been lost.
func (c *core) handleLeave(now time.Time, in input) {
	h := in.Update.Head
	ts := tombstone{Node: h.Node, Inc: finalIncarnation, Reason: "it said so", By: c.name, At: now.UnixNano()}
	if c.addTombstone(now, ts) {
		c.gossipTombstone(ts)
	}
	if in.reply != "" {
		c.ack(in.reply, h)
	}
}

// handleEvidence handles a report from a client, the broker or the ring that an instance may have failed. The
// instance is probed at once.
//
// A report that names an actor means that the instance denied having it. The replica is then behind or wrong, so
// a snapshot is pulled. The replica is not marked as diverged: that would stop all acknowledgments until it is
// replaced, and while the instance keeps writing, every snapshot might arrive too late.
func (c *core) handleEvidence(now time.Time, inst *instance, in input) {
	if in.Actor == (identity.UUID{}) {
		if in.subject == "" { // The report is not from a client.
			inst.isReportedLost = true
		}
		c.probeSoon(now, inst)
		return
	}
	if _, ok := inst.log.slots[in.Actor]; ok {
		c.pull(now, inst)
	}
}

// handleSighting merges one head from another registrar's state, and pulls a snapshot if the replica is behind. via
// is that registrar. It gets the tombstone if the instance is dead here.
func (c *core) handleSighting(now time.Time, v sighting, via string) {
	inst := c.observe(now, v.Head, false)
	if ts, isDead := c.tombstones[v.Head.Node.UUID]; isDead {
		c.sendTombstone(ts, via)
		return
	}
	if inst == nil {
		return
	}
	// Silent is a duration, so the clocks of the two registrars need not agree.
	inst.lastSeen = laterOf(inst.lastSeen, now.Add(-max(0, v.Silent)))
	// Prefer a source that has more than this replica.
	if v.Head.Seq > inst.log.Seq || inst.source == "" {
		inst.source = via
	}
	if inst.isBehind() {
		c.pull(now, inst)
	}
}

// handleTombstone handles another registrar's report that an instance is dead (rule 7). via is that registrar. A
// tombstone is passed on only if it is new here, which ends its spread.
func (c *core) handleTombstone(now time.Time, ts tombstone, via string) {
	if c.isExpired(now, ts) { // Storing it again would keep it circulating among the registrars.
		return
	}
	inst := c.instances[ts.Node.UUID]
	switch {
	case inst != nil && inst.head.Inc > ts.Inc:
		// The instance has already refuted the tombstone. Correct the sender.
		c.send(via, &message{Kind: kindUpdate, Update: &update{Head: inst.replicaHead()}})
	case inst != nil && !ts.IsFinal() && c.isHeard(now, inst):
		// This registrar still hears the instance, so it checks for itself.
		c.probeSoon(now, inst)
		c.sendTombstone(ts, "") // A live instance will refute it.
	case c.addTombstone(now, ts):
		c.gossipTombstone(ts)
	}
}

// gossipTombstone sends ts to all registrars and to the instance itself.
func (c *core) gossipTombstone(ts tombstone) {
	c.broadcast("o/", ts.Node, &message{Kind: kindTombstone, Tombstones: []tombstone{ts}})
	c.sendTombstone(ts, "")
}

// sendTombstone sends ts to the registrar via. If via is empty, it sends ts to the instance, so that the instance
// can refute it. A final tombstone cannot be refuted, and is not sent there.
func (c *core) sendTombstone(ts tombstone, via string) {
	m := &message{Kind: kindTombstone, Tombstones: []tombstone{ts}}
	if via != "" {
		c.send(via, m)
	} else if !ts.IsFinal() {
		c.publish(c.subjects.Probe(ts.Node.UUID), "", m)
	}
}

// servePause is the time between two snapshots of a large replica, for each of its actors. A snapshot blocks the loop,
// and the other registrar repeats its pull meanwhile.
const servePause = 5 * time.Microsecond

// handlePull answers another registrar's pull with a snapshot or a tombstone. It never sends a diverged replica.
func (c *core) handlePull(now time.Time, in input) {
	if ts, isDead := c.tombstones[in.Node]; isDead {
		c.sendTombstone(ts, in.via)
	} else if inst := c.instances[in.Node]; inst != nil && !inst.diverged {
		if inst.isLarge() && now.Sub(inst.servedAt) < time.Duration(len(inst.log.slots))*servePause {
			return
		}
		inst.servedAt = now
		c.send(in.via, updateMessages(inst.log.snapshot(inst.head))...)
	}
}

// pull requests a snapshot of inst, at most once per pullEvery. It asks the instance if this registrar hears it or
// knows no other source, and otherwise the registrar that reported it (rule 9). It does not pull an evicted instance.
// A replica that is behind also holds back negative answers (rule 10).
func (c *core) pull(now time.Time, inst *instance) {
	id := inst.head.Node.UUID
	if c.hasTombstone(id) {
		return
	}
	if inst.isBehind() {
		c.markBehind(now, inst.head.Node)
	}
	if !c.isPullDue(now, inst) {
		return
	}
	inst.pulledAt = now
	m := &message{Kind: kindPull, Node: id}
	if inst.source == "" || c.isHeard(now, inst) {
		c.publish(c.subjects.Probe(id), c.inboxPrefix+id.String(), m)
	} else {
		c.send(inst.source, m)
	}
}

// isPullDue reports whether a snapshot of inst may be requested now. If many replicas are behind, the snapshots are
// probably late and not lost, so the pause grows with their number. Gossip then also overtakes the operations of nodes,
// which get that pause to arrive.
func (c *core) isPullDue(now time.Time, inst *instance) bool {
	last := inst.pulledAt
	isHearsay := inst.isBehind() && !inst.diverged && inst.heardSeq <= inst.log.Seq
	if isHearsay && len(c.list) >= largeCluster {
		last = laterOf(last, c.behind[inst.head.Node.UUID].since)
	}
	return now.Sub(last) >= min(pullEvery*time.Duration(1+len(c.behind)/pullsPerPause), nodeLease/2)
}

// Limits of one state exchange. A larger registry sends different heads each time, and only the newest
// tombstones.
const (
	stateHeads      = 4096
	stateTombstones = 512
)

// state returns the message for the next state exchange with another registrar. It leaves out the heads of diverged
// replicas, whose hash is wrong, and those of instances with a tombstone.
func (c *core) state(now time.Time) *message {
	m := &message{Kind: kindState, Has: c.hasAdvisories}
	for range c.list {
		c.stateCursor++
		inst := c.list[c.stateCursor%len(c.list)]
		// An instance that has been silent this long is not reported: other registrars may soon expire its
		// tombstone, and the head would then revive it (rule 5).
		isOld := now.Sub(laterOf(inst.lastHeard, laterOf(inst.lastSeen, inst.since))) >= replicaTTL
		if !inst.diverged && !c.hasTombstone(inst.head.Node.UUID) && !isOld {
			silent := max(0, now.Sub(laterOf(inst.lastHeard, inst.lastSeen)))
			m.Heads = append(m.Heads, sighting{Head: inst.replicaHead(), Silent: silent})
		}
		if len(m.Heads) >= stateHeads {
			break
		}
	}
	m.Tombstones = c.newestTombstones(stateTombstones)
	return m
}
