package entity

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// This file keeps a kind within its Max. A call costs nothing for that: the entities are sorted only when one has to go,
// and that list serves for many starts.

// A candidate is an entity that was idle when the list was made.
type candidate struct {
	*entity
	used  time.Duration
	owned int // The slots of its owner.
}

// A replacedError says that an idle entity has given way to a new one.
type replacedError struct{ room int }

func (e replacedError) Error() string {
	return fmt.Sprintf("it was idle, and its node has room for %d of its kind", e.room)
}

// makeRoom gives e a slot. If there is none, it ends an idle entity that must give way, and waits for that. It fails if there
// is no such entity.
func (k *hosted) makeRoom(e *entity) error {
	if k.Max == 0 {
		return nil
	}
	h := k.host
	switch idle, ok := k.takeSlot(e); {
	case !ok && k.PerOwner:
		return fmt.Errorf("node %v has %d entities of kind %q, which is its limit, and none is idle that this owner may replace", h.node.ID, k.Max, k.Name)
	case !ok:
		return fmt.Errorf("node %v has %d entities of kind %q, which is its limit, and none is idle", h.node.ID, k.Max, k.Name)
	case idle != nil:
		idle.cancelFor(replacedError{k.Max})
		_ = h.node.Wait(h.node.Closing, idle.actor.ID) // It says why the entity has ended.
	}
	return nil
}

// takeSlot gives e a free slot, or that of an idle entity, which the caller must end.
func (k *hosted) takeSlot(e *entity) (idle *entity, ok bool) {
	k.host.mu.Lock()
	defer k.host.mu.Unlock()
	if k.slots >= k.Max {
		if idle = k.shutLongestIdle(e.owner()); idle == nil {
			return nil, false
		}
		k.freeSlot(idle)
	}
	k.giveSlot(e)
	return idle, true
}

// shutLongestIdle shuts an idle entity that owner may replace and returns it, or nil. Of the owners who have most, it is
// the entity that has been idle for the longest time. The mutex of the host is held.
func (k *hosted) shutLongestIdle(owner string) *entity {
	key := k.listOf(owner)
	list := k.longest[key]
	defer func() { k.longest[key] = list }()
	for isFresh := false; ; {
		if len(list) == 0 {
			if isFresh {
				return nil
			}
			list, isFresh = k.listLongestIdle(owner), true
			continue
		}
		last := len(list) - 1
		c := list[last]
		list[last], list = candidate{}, list[:last]
		// An entity that has been used is no longer among the longest idle.
		if c.lastUsed() == c.used && k.mayReplace(owner, c.entity) && c.term.ShutIfIdle() {
			return c.entity
		}
	}
}

// listLongestIdle returns the idle entities that owner may replace, but only the eighth that must give way first. The
// very first is at the end. The mutex of the host is held.
func (k *hosted) listLongestIdle(owner string) (idle []candidate) {
	now := k.host.now()
	for _, e := range k.host.entities {
		used := e.lastUsed()
		if e.kind != k || !e.isUp() {
			continue
		}
		if used <= now && k.mayReplace(owner, e) && e.term.IsIdle() {
			idle = append(idle, candidate{e, used, k.owned[e.owner()]})
		}
	}
	slices.SortFunc(idle, func(a, b candidate) int { return cmp.Or(cmp.Compare(a.owned, b.owned), cmp.Compare(b.used, a.used)) })
	return slices.Clone(idle[len(idle)*7/8:])
}
