package entity

import (
	"context"
	"fmt"
	"maps"
	"time"
)

// This file shares the Max of a kind among owners. One owner may fill it, but gives way to owners that have fewer. All
// entities of a kind without PerOwner count as those of one owner.

const (
	// Limit (go): Wait for room while another owner keeps the entities of a kind busy: {}. One of these entities ends,
	// and its calls get {yieldGrace} to finish.
	yieldAfter = 10 * time.Second // Until then, the router may find room on another node.
	yieldGrace = 20 * time.Second

	// demandLife is how long a refused start is remembered. A router asks again much sooner.
	demandLife = 5 * time.Second
	// maxDemands is how many owners' refused starts a kind remembers. The wait of further owners begins to count later.
	maxDemands = 4096
)

// A demand is a start that has been refused again and again.
type demand struct {
	name        string // Of the entity.
	first, last time.Duration
}

// owner returns whose entity e is, or "" if its kind has shared keys.
func (e *entity) owner() string {
	if e.whole == nil {
		return ""
	}
	return e.whole.Owner
}

// giveSlot lets e count for Max. The mutex of the host is held.
func (k *hosted) giveSlot(e *entity) {
	if k.owned == nil {
		k.owned = make(map[string]int)
	}
	e.hasSlot = true
	k.slots++
	k.owned[e.owner()]++
}

// freeSlot undoes giveSlot, if e has a slot. The mutex of the host is held.
func (k *hosted) freeSlot(e *entity) {
	if !e.hasSlot {
		return
	}
	e.hasSlot = false
	k.slots--
	k.owned[e.owner()]--
	if k.owned[e.owner()] == 0 {
		delete(k.owned, e.owner())
	}
}

// mayReplace reports whether a start of owner may end e while that is idle. The mutex of the host is held.
func (k *hosted) mayReplace(owner string, e *entity) bool {
	return e.hasSlot && (e.owner() == owner || k.owned[e.owner()] > k.owned[owner])
}

// overShare returns a busy entity that must give way to e, or nil. That is one of the owner who has most, if that owner
// would still have as many as the owner of e. The mutex of the host is held.
func (k *hosted) overShare(e *entity) (victim *entity) {
	if !k.PerOwner || !k.hasWaited(e) {
		return nil
	}
	most := k.owned[e.owner()] + 2
	for _, other := range k.host.entities {
		if other.kind != k || !other.hasSlot || !other.isUp() {
			continue
		}
		has := k.owned[other.owner()]
		if has > most || has == most && (victim == nil || other.lastUsed() < victim.lastUsed()) {
			victim, most = other, has
		}
	}
	return victim
}

// hasWaited records that e has found no room, and reports whether that has been so for yieldAfter. It counts for one
// entity of each owner at a time. The mutex of the host is held.
func (k *hosted) hasWaited(e *entity) bool {
	now := k.host.now()
	isOld := func(_ string, d demand) bool { return now-d.last > demandLife }
	d, ok := k.demands[e.owner()]
	if !ok && len(k.demands) >= maxDemands {
		maps.DeleteFunc(k.demands, isOld)
	}
	switch {
	case !ok && len(k.demands) >= maxDemands:
		return false
	case !ok || isOld(e.owner(), d):
		d = demand{name: e.actor.ID.Name, first: now}
	case d.name != e.actor.ID.Name:
		return false
	}
	if k.demands == nil {
		k.demands = make(map[string]demand)
	}
	d.last = now
	k.demands[e.owner()] = d
	return now-d.first >= yieldAfter
}

// yield ends a busy entity when its calls have finished, or after yieldGrace. It waits for that.
func (e *entity) yield() {
	n := e.kind.host.node
	why := fmt.Errorf("its node has room for %d of its kind, and its owner had more than another one who waits", e.kind.Max)
	e.term.EndAfterCalls(func() { e.cancelFor(why) })
	ctx, stop := context.WithTimeout(n.Closing, yieldGrace)
	defer stop()
	_ = n.Wait(ctx, e.actor.ID) // It says why e has ended, or that it has not.
	if ctx.Err() != nil {
		e.cancelFor(why)
		_ = n.Wait(n.Closing, e.actor.ID) // It says why e has ended.
	}
}
