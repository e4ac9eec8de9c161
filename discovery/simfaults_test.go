package discovery

import (
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// planFaults decides what goes wrong, and when.
func (w *simWorld) planFaults() {
	kinds := []func() string{
		w.faultCrash, w.faultCrash, w.faultLeave, w.faultFreeze, w.faultMass, w.faultPartition, w.faultPartition, w.faultIsolate,
		w.faultOneWay, w.faultRestart, w.faultBusDown, w.faultBusSilent, w.faultClock, w.faultForce, w.faultEvict, w.faultEvidence,
		w.faultForgery, w.faultLossyNetwork, w.faultHealth, w.faultStale, w.faultPause, w.faultCorrupt,
	}
	for range 1 + w.rng.IntN(12) {
		kind := kinds[w.rng.IntN(len(kinds))]
		w.after(2*time.Second+w.upTo(simChaos-6*time.Second), func() {
			w.markTrouble()
			w.log("fault: %s", kind())
			w.markTrouble()
		})
	}
}

// undoLater undoes a fault after a random time, unless heal has done so by then.
func (w *simWorld) undoLater(longest time.Duration, undo func()) {
	w.after(200*time.Millisecond+w.upTo(longest), func() {
		if !w.calm {
			w.markTrouble()
			undo()
		}
	})
}

func (w *simWorld) anyNode() *simNode           { return w.nodes[w.rng.IntN(simNodes)] }
func (w *simWorld) anyRegistrar() *simRegistrar { return w.registrars[w.rng.IntN(simRegistrars)] }

// maybeRestart may start a new instance of the node after a while.
func (w *simWorld) maybeRestart(slot int) {
	if w.chance(0.6) {
		w.after(w.upTo(8*time.Second), func() {
			if w.nodes[slot] == nil && !w.calm {
				w.startNode(slot)
			}
		})
	}
}

func (w *simWorld) faultCrash() string {
	o := w.anyNode()
	if o != nil {
		o.die(false)
		w.maybeRestart(o.slot)
	}
	return fmt.Sprint("crash of ", o)
}

func (w *simWorld) faultLeave() string {
	o := w.anyNode()
	if o != nil {
		o.die(true)
		w.maybeRestart(o.slot)
	}
	return fmt.Sprint("leave of ", o)
}

func (w *simWorld) faultFreeze() string {
	o := w.anyNode()
	if o != nil {
		o.frozen = true
		w.undoLater(15*time.Second, o.thaw)
	}
	return fmt.Sprint("freeze of ", o)
}

// faultMass crashes most nodes at once, or cuts all registrars off from them.
func (w *simWorld) faultMass() string {
	if w.chance(0.5) {
		for _, o := range w.nodes {
			if o != nil && w.chance(0.9) {
				o.die(false)
				w.maybeRestart(o.slot)
			}
		}
		return "mass crash"
	}
	for i := range simRegistrars {
		w.bus.group[i] = 7
	}
	w.undoLater(15*time.Second, func() { w.bus = simNet{} })
	return "all registrars off the nodes' bus"
}

func (w *simWorld) faultPartition() string {
	net, name := &w.bus, "bus"
	if w.chance(0.4) {
		net, name = &w.ring, "gossip"
	}
	for i := range net.group {
		net.group[i] = w.rng.IntN(2)
	}
	w.undoLater(15*time.Second, func() { *net = simNet{} })
	return fmt.Sprint("partition of ", name, " ", net.group)
}

func (w *simWorld) faultIsolate() string {
	r := w.anyRegistrar()
	w.ring.group[r.slot] = 9
	if w.chance(0.7) {
		w.bus.group[r.slot] = 9
	}
	w.undoLater(20*time.Second, func() { w.bus, w.ring = simNet{}, simNet{} })
	return fmt.Sprint("isolation of ", r)
}

func (w *simWorld) faultOneWay() string {
	net, name := &w.bus, "bus"
	if w.chance(0.4) {
		net, name = &w.ring, "gossip"
	}
	from, to := w.rng.IntN(len(net.group)), w.rng.IntN(len(net.group))
	net.cut[from][to] = true
	w.undoLater(15*time.Second, func() { net.cut[from][to] = false })
	return fmt.Sprintf("one-way cut of %s from %d to %d", name, from, to)
}

func (w *simWorld) faultRestart() string {
	r := w.anyRegistrar()
	if !r.up() {
		return "none"
	}
	r.stop(w.chance(0.5))
	w.undoLater(8*time.Second, func() {
		if !r.up() {
			r.start()
		}
	})
	return fmt.Sprint("restart of ", r)
}

func (w *simWorld) faultBusDown() string {
	r := w.anyRegistrar()
	r.busDown, r.busSince = true, w.now
	w.undoLater(10*time.Second, func() { r.busDown = false })
	return fmt.Sprint("bus down at ", r)
}

func (w *simWorld) faultBusSilent() string {
	r := w.anyRegistrar()
	r.busSilent = true
	w.undoLater(10*time.Second, func() { r.busSilent = false })
	return fmt.Sprint("bus silent at ", r)
}

// faultClock makes a registrar's clock jump. After a jump back, the core's time stands still until the clock has
// caught up.
func (w *simWorld) faultClock() string {
	r := w.anyRegistrar()
	jump := w.upTo(time.Minute)
	if w.chance(0.2) {
		jump = -w.upTo(2 * time.Second)
	}
	r.skew += jump
	r.started = w.now // Its view is out of date at once.
	for o := range simNodes {
		w.recordTrouble(r.slot, o, w.now-min(0, jump))
	}
	return fmt.Sprint("clock jump of ", r, " by ", jump)
}

// faultForce has an operator evict a live instance.
func (w *simWorld) faultForce() string {
	r, o := w.anyRegistrar(), w.anyNode()
	if o != nil && r.up() {
		for i := range w.registrars {
			w.recordTrouble(i, o.slot, w.now)
		}
		r.step(input{command: &command{evict: &EvictTarget{Node: o.head.Node.UUID, Force: true}, finish: func(EvictResult, error) {}}})
	}
	return fmt.Sprint("forced eviction of ", o, " at ", r)
}

// faultEvict has an operator evict an instance if it does not answer.
func (w *simWorld) faultEvict() string {
	r, o := w.anyRegistrar(), w.anyNode()
	if o != nil && r.up() {
		r.step(input{command: &command{evict: &EvictTarget{Node: o.head.Node.UUID}, finish: func(EvictResult, error) {}}})
	}
	return fmt.Sprint("eviction of ", o, " at ", r)
}

// faultEvidence has a client report a live node or actor as gone.
func (w *simWorld) faultEvidence() string {
	o := w.anyNode()
	if o == nil {
		return "none"
	}
	var actor identity.UUID
	if len(o.actors) > 0 && w.chance(0.5) {
		actor = o.actors[0]
	}
	for _, r := range w.registrars {
		r.evidence(o.head.Node.UUID, actor)
	}
	return fmt.Sprint("false evidence against ", o)
}

// faultForgery has a node send an operation and a leave for another node.
func (w *simWorld) faultForgery() string {
	o, forger := w.anyNode(), w.anyNode()
	if o == nil || forger == nil || o == forger {
		return "none"
	}
	h := o.log.Stamp(o.head)
	h.Seq++
	forged := op{Seq: h.Seq, Actor: w.uuid('f'), Name: "forged"}
	w.toRegistrars(forger, forger.logSubject, "", &message{Kind: kindUpdate, Update: &update{Head: h, Ops: []op{forged}}})
	w.toRegistrars(forger, forger.logSubject, "", &message{Kind: kindLeave, Update: &update{Head: o.log.Stamp(o.head)}})
	return fmt.Sprint("forgery by ", forger, " for ", o)
}

func (w *simWorld) faultLossyNetwork() string {
	w.drop = 0.3 * w.rng.Float64()
	w.dup = 0.2 * w.rng.Float64()
	w.delay = 0.2 * w.rng.Float64()
	w.undoLater(20*time.Second, func() {
		w.drop = 0
		w.dup = 0
		w.delay = 0
	})
	return fmt.Sprintf("lossy network: drop %.2f dup %.2f delay %.2f", w.drop, w.dup, w.delay)
}

func (w *simWorld) faultHealth() string {
	r := w.anyRegistrar()
	r.health, r.healthSince = maxHealth+1, w.now
	w.undoLater(10*time.Second, func() { r.health = 0 })
	return fmt.Sprint("bad health at ", r)
}

// faultPause stops a registrar's process for a while.
func (w *simWorld) faultPause() string {
	r := w.anyRegistrar()
	if r.up() {
		r.paused = true
		w.undoLater(15*time.Second, r.resume)
	}
	return fmt.Sprint("pause of ", r)
}

// faultCorrupt drops an actor from a replica. The hash must reveal that.
func (w *simWorld) faultCorrupt() string {
	r := w.anyRegistrar()
	if !r.up() || r.paused || len(r.core.list) == 0 {
		return "none"
	}
	o := r.core.list[w.rng.IntN(len(r.core.list))]
	truth := w.instances[o.head.Node.UUID]
	if slots := o.sorted(); len(slots) > 0 && truth.lives {
		truth.corrupted = true
		r.core.drop(r.core.now, o, slots[0].actor, Why{})
		r.tick() // The step passes the event to watchers.
	}
	return fmt.Sprint("corruption of ", truth, " at ", r)
}

// faultStale delivers a registrar's present state to another much later.
func (w *simWorld) faultStale() string {
	from, to := w.anyRegistrar(), w.anyRegistrar()
	if !from.up() || from == to {
		return "none"
	}
	via, m := from.id.String(), from.core.state(from.clock())
	for _, o := range from.core.list {
		old := updateMessages(o.log.snapshot(o.head))
		w.after(w.upTo(20*time.Second), func() {
			for _, part := range old {
				if to.up() {
					to.step(input{message: part, via: via})
				}
			}
		})
	}
	w.after(w.upTo(20*time.Second), func() {
		if to.up() {
			to.step(input{message: m, via: via})
		}
	})
	return fmt.Sprint("stale state of ", from, " for ", to)
}

// heal ends all faults.
func (w *simWorld) heal() {
	w.log("heal")
	w.markTrouble()
	w.calm = true
	w.bus, w.ring = simNet{}, simNet{}
	w.drop = 0
	w.dup = 0
	w.delay = 0
	for _, r := range w.registrars {
		r.busDown = false
		r.busSilent = false
		r.health = 0
		r.resume()
		if !r.up() {
			r.start()
		}
	}
	for _, o := range slices.Clone(w.nodes[:]) {
		if o != nil && o.frozen {
			o.thaw()
		}
	}
}
