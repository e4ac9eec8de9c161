package discovery

import (
	"slices"
	"time"
)

// What the simulator checks, by invariant, and where the rest is checked:
//
//	I1  no lost live entry     checkLive, each second; checkConvergence
//	I2  bounded staleness      checkDead, each second; checkConvergence
//	I3  no resurrection        checkStep, after each step; replay (a false leave)
//	I4  convergence            checkConvergence
//	I5  epoch fencing          checkStep: each replica has the hash that its instance had there
//	I6  no false eviction      checkTombstone
//	I7  refutation             checkLive: an instance that is heard again is up again
//	I8  read your writes       checkAck
//	I9  watch completeness     checkWatch, each second
//	I10 bounds                 checkBounds, each second; Registrar has bounded channels
//	I11 order of messages      the tests of package transport
//	I12 mass failure           checkTombstone
const (
	simHealed = 4 * time.Second           // a registrar that has heard an instance for this long lists it as up
	simKnown  = 2 * time.Second           // a registrar that hears an instance has its operations after this long
	simStale  = 6 * time.Second           // an instance that has been silent for this long is no longer up
	simLease  = nodeLease + 4*time.Second // the longest time from a fault to the eviction that it causes
	simAgreed = 1500 * time.Millisecond   // the oldest that a confirming vote may be
)

// checkStep checks the invariants that hold after each step.
func (r *simRegistrar) checkStep() {
	c := r.core
	for _, o := range c.list {
		id := o.head.Node.UUID
		truth, before := r.w.instances[id], r.seen[id]
		switch {
		case truth == nil:
			r.w.fail("I3: %v knows an instance that was never started", r)
		case o.head.Inc > truth.head.Inc || o.head.Seq > truth.log.Seq:
			r.w.fail("I3: %v has %v at inc %d, seq %d; it is at %d, %d", r, truth, o.head.Inc, o.head.Seq, truth.head.Inc, truth.log.Seq)
		case o.log.Seq < before.seq:
			r.w.fail("I3: %v had %v at %d and has it at %d", r, truth, before.seq, o.log.Seq)
		case !o.diverged && !truth.corrupted && o.log.Hash != truth.hashes[o.log.Seq]:
			r.w.fail("I5: %v has %v at %d with what it had not there", r, truth, o.log.Seq)
		}
		r.seen[id] = simSeen{o.log.Seq, before.inc, before.final}
	}
	for id, before := range r.seen {
		ts, isDead := c.tombstones[id]
		if before.final && !isDead {
			r.w.fail("I3: %v forgot that %v left", r, r.w.instances[id])
		}
		if before.inc > 0 && !isDead {
			if o := c.instances[id]; o == nil || o.head.Inc < before.inc {
				r.w.fail("I3: %v has %v back, which did not refute", r, r.w.instances[id])
			}
		}
		now := simSeen{seq: before.seq}
		if c.instances[id] == nil {
			now.seq = 0 // It may get a new, empty replica.
		}
		if isDead {
			now.inc, now.final = ts.Inc+1, ts.IsFinal()
		}
		r.seen[id] = now
	}
	if c.evictionBlocked(r.core.now) != "" || r.busSilent {
		r.openSince = r.w.now
	}
}

// checkTombstone checks a tombstone that r has written by its own decision (I6, I12).
func (r *simRegistrar) checkTombstone(ts tombstone) {
	w, truth := r.w, r.w.instances[ts.Node.UUID]
	truth.forced = truth.forced || r.forced
	if ts.IsFinal() || r.forced || r.taking {
		return
	}
	r.checkSight("evicts", truth)
	known, _ := r.core.registrars.count()
	if inst := r.core.instances[ts.Node.UUID]; r.core.now.Sub(inst.suspectSince) < secondRoundDelay {
		w.fail("I6: %v evicts %v after one round", r, truth)
	}
	if truth.lives {
		if w.now-w.trouble[r.slot][truth.slot] > simLease {
			w.fail("I6: %v evicts %v, which it could hear", r, truth)
		}
		others := 0
		for i, other := range w.registrars {
			if other != r && (other.up() || w.now-other.stopped <= simAgreed) && w.now-w.trouble[i][truth.slot] <= simAgreed {
				others++
			}
		}
		if known >= confirmFrom && others == 0 {
			w.fail("I6: %v evicts %v, which all others could hear", r, truth)
		}
	}
	if r.core.instances[ts.Node.UUID].replaced { // It does not count toward a mass failure.
		if truth.lives {
			w.fail("I12: %v takes %v for restarted", r, truth)
		}
		return
	}
	failing, live := r.failing(massFailureWindow)
	hasWaited := r.core.now.Sub(r.core.instances[ts.Node.UUID].suspectSince) >= massFailureHold-r.core.beat
	if failing > max(massFailureMin, live*3/10) && !hasWaited {
		w.fail("I12: %v evicts %v while %d of %d fall", r, truth, failing, live)
	}
}

// checkSight checks that r may suspect or evict an instance, because r itself is healthy (I6).
func (r *simRegistrar) checkSight(verb string, truth *simNode) {
	known, alive := r.core.registrars.count()
	switch {
	case 2*alive < known:
		r.w.fail("I6: %v %s %v and sees %d of %d registrars", r, verb, truth, alive, known)
	case r.busDown && r.w.now-r.busSince > simBeat:
		r.w.fail("I6: %v %s %v without a bus", r, verb, truth)
	case r.health >= maxHealth && alive > 1 && r.w.now-r.healthSince > simBeat:
		r.w.fail("I6: %v %s %v with a health of %d", r, verb, truth, r.health)
	}
}

// failing returns how many instances are suspect or were evicted within since, and how many there are. Instances
// that were restarted do not count.
func (r *simRegistrar) failing(since time.Duration) (failing, live int) {
	for _, o := range r.core.list {
		isDead := r.core.hasTombstone(o.head.Node.UUID)
		if o.replaced || isDead && r.core.now.Sub(o.since) > since {
			continue
		}
		live++
		if isDead || o.isSuspect() {
			failing++
		}
	}
	return failing, live
}

// checkEvicted checks that r does not accept the eviction of an instance that it hears (I6).
func (r *simRegistrar) checkEvicted(truth *simNode) {
	if truth.lives && !truth.forced && !r.forced && r.w.now-r.hearsSince(truth) > simLease {
		r.w.fail("I6: %v has %v evicted, which it hears", r, truth)
	}
}

// checkAck checks that a registrar that acknowledges a write has it (I8).
func (r *simRegistrar) checkAck(o *simNode, m *message) {
	seq := m.Update.Head.Seq
	inst := r.core.instances[o.head.Node.UUID]
	if o.left {
		return
	}
	if inst == nil || inst.log.Seq < seq || inst.isBehind() || r.core.registry.state(inst) == StateEvicted {
		r.w.fail("I8: %v acknowledges %v up to %d and has less", r, o, seq)
	}
}

// check checks the invariants that hold each second.
func (r *simRegistrar) check() {
	if !r.up() || r.paused {
		return
	}
	r.checkWatch()
	r.checkBounds()
	for _, o := range r.w.nodes {
		if o == nil {
			continue
		}
		if r.w.now-max(r.hearsSince(o), r.started) > simHealed {
			r.checkLive(o)
		}
	}
	if r.w.now-max(r.openSince, r.started) > simStale {
		for _, inst := range r.core.list {
			if o := r.w.instances[inst.head.Node.UUID]; !o.lives {
				r.checkDead(o, inst)
			}
		}
	}
}

// checkLive checks an instance that r has been able to hear for a while (I1, I7).
func (r *simRegistrar) checkLive(o *simNode) {
	inst := r.core.instances[o.head.Node.UUID]
	if inst == nil {
		r.w.fail("I1: %v does not know %v, which it hears", r, o)
	} else if got := r.core.registry.state(inst); got != StateUp {
		r.w.fail("I1: %v has %v %s, which it hears", r, o, got)
	} else if want := o.settled(); inst.log.Seq < want {
		r.w.fail("I1: %v has %v at %d, which was at %d a while ago", r, o, inst.log.Seq, want)
	}
}

// checkDead checks an instance that ended (I2).
func (r *simRegistrar) checkDead(o *simNode, inst *instance) {
	if !inst.lastHeard.IsZero() && r.core.now.Sub(inst.lastHeard) > simStale+r.w.longestCycle && r.core.registry.state(inst) == StateUp {
		r.w.fail("I2: %v has %v up, which ended at %v and was heard last %v ago", r, o, o.died, r.core.now.Sub(inst.lastHeard))
	}
}

// checkWatch checks that a watcher that applied all events has the same list as the registrar (I9).
func (r *simRegistrar) checkWatch() {
	want, got := 0, 0
	for _, inst := range r.core.list {
		if r.core.registry.state(inst) != StateUp {
			continue
		}
		want += len(inst.log.slots)
		for id := range inst.log.slots {
			if node, ok := r.actors[id]; !ok || node != inst.head.Node {
				r.w.fail("I9: %v lists an actor of %v that its events do not have", r, r.w.instances[inst.head.Node.UUID])
			}
		}
	}
	for _, node := range r.actors {
		if !r.hidden[node.UUID] {
			got++
		}
	}
	if got != want {
		r.w.fail("I9: %v lists %d actors, its events tell of %d", r, want, got)
	}
}

// checkBounds checks that all collections are bounded, and that the index matches the replicas (I10).
func (r *simRegistrar) checkBounds() {
	c := r.core
	slots, indexed := 0, 0
	for i, o := range c.list {
		slots += len(o.log.slots)
		if o.listIndex != i || c.instances[o.head.Node.UUID] != o || !slices.Contains(c.byName[o.head.Node.Name], o) {
			r.w.fail("I10: %v has an instance that it does not find", r)
		}
	}
	for name, s := range c.index.names {
		for ; s != nil; s = s.next {
			indexed++
			if s.name != name || s.instance.log.slots[s.actor] != s {
				r.w.fail("I10: %v indexes an actor that is not there", r)
			}
		}
	}
	if slots != indexed || len(c.instances) != len(c.list) || len(c.instances) > len(r.w.instances) {
		r.w.fail("I10: %v has %d actors and indexes %d, %d instances and lists %d", r, slots, indexed, len(c.instances), len(c.list))
	}
	if len(c.postponed) > maxPostponed || len(c.pendingHeads) > len(r.w.instances) || c.probes > maxProbes {
		r.w.fail("I10: %v has %d queries, %d heads and %d probes waiting", r, len(c.postponed), len(c.pendingHeads), c.probes)
	}
}

// checkConvergence checks that all registrars agree once the faults are long over (I4).
func (w *simWorld) checkConvergence() {
	// A registrar confirms no eviction during a mass failure, nor afterwards until the next probe.
	massFailure := slices.ContainsFunc(w.registrars[:], func(r *simRegistrar) bool {
		failing, live := r.failing(massFailureWindow + 2*probeBackoff[len(probeBackoff)-1])
		return failing > max(massFailureMin, live*3/10)
	})
	for _, r := range w.registrars {
		known, alive := r.core.registrars.count()
		if why := r.core.evictionBlocked(r.core.now); why != "" || known != simRegistrars || alive != known {
			w.fail("I4: %v sees %d of %d registrars and is %q", r, alive, known, why)
		}
		for _, o := range w.nodes {
			if o == nil {
				continue
			}
			inst := r.core.instances[o.head.Node.UUID]
			switch {
			case inst == nil || r.core.registry.state(inst) != StateUp || inst.isBehind():
				w.fail("I4: %v does not have %v", r, o)
			case !o.sendsTo(r):
				w.fail("I4: %v gets no heartbeats of %v", r, o)
			case inst.log.Seq != o.log.Seq || inst.log.Hash != o.log.Hash || len(inst.log.slots) != len(o.log.Entries):
				w.fail("I4: %v has %v at %d of %d", r, o, inst.log.Seq, o.log.Seq)
			}
		}
		for _, inst := range r.core.list {
			o := w.instances[inst.head.Node.UUID]
			if got := r.core.registry.state(inst); o.lives || got == StateEvicted || got == StateSuspect && massFailure {
				continue
			}
			leftToOthers := inst.lastHeard.IsZero() || inst.refuted // Rule 7.
			if !leftToOthers || r.core.now.Sub(laterOf(inst.since, inst.lastSeen)) > lastSeenTTL+simStale {
				w.fail("I4: %v has %v %s, which ended at %v", r, o, r.core.registry.state(inst), o.died)
			}
		}
		r.checkWatch()
	}
}
